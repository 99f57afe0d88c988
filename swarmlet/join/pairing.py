"""Joining without a token: ask a cluster, show a code, wait for approval, and return a token.

Every connection pins the key of the cluster that was found, so that all connections reach the same one; the
person who compares the codes decides whether it is the right one. Only the public half of the device's key is
sent. ``model/pairing.py`` explains the exchange of the values.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
from collections.abc import AsyncIterator, Callable
from typing import Final, NamedTuple, TypeVar

import msgspec

from swarmlet._native import NativeError, Token, TokenSeed
from swarmlet.clock import Clock
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.join import steps as st
from swarmlet.join.events import Closed
from swarmlet.join.failures import failure_of, refusal, unexpected
from swarmlet.link import messages as m
from swarmlet.link.close_reasons import EARLIER_COORDINATOR
from swarmlet.link.engine import Connection, ConnectionClosedError
from swarmlet.model.compatibility import may_direct
from swarmlet.model.pairing import RANDOM, Transcript, code_of, commitment
from swarmlet.tokens.claims import Claims

_T = TypeVar("_T", bound=m.Message)

#: Seconds for a handshake, and for each response.
CONNECT_S: Final = 10.0
REPLY_S: Final = 10.0
#: Limits for a coordinator's values: seconds between two requests, and in total.
_AGAIN_S: Final = (0.5, 30.0)
_LEFT_S: Final = 3600.0
#: The codes with which a coordinator refuses a device that pairs.
_REFUSALS: Final = frozenset(
    {
        Code.JOIN_THROTTLED,
        Code.PAIRING_OFF,
        Code.PAIRING_DENIED,
        Code.PAIRING_OVER,
        Code.PAIRING_BUSY,
        Code.REQUEST_REFUSED,
    }
)
_HINT: Final = "set SWARM_NODE_NAME,  or update swarmlet"


class Asker(NamedTuple):
    """The device and the cluster of a pairing.

    Attributes:
        address: The address of the cluster, for people.
        key: SHA-256 of the cluster's public key as it was found, 32 bytes: pinned.
        name: The requested node name.
        node_class: The class that this device determined for itself.
        hardware: The description of this device, for people.
        version: The version of this program.
    """

    address: str
    key: bytes
    name: str
    node_class: str
    hardware: str
    version: str


class _Agreement(NamedTuple):
    """The values that both ends have after the exchange."""

    pairing: str
    code: str
    cluster: str
    cluster_id: str


class _Session(NamedTuple):
    connection: Connection
    exporter: bytes
    challenge: m.Challenge


async def pair(asker: Asker, dial: Callable[[float], Connection], clock: Clock, steps: st.Steps) -> Token:
    """Ask for approval and return the token that was made for this device.

    Args:
        asker: The device and the cluster.
        dial: Starts a connection to the cluster with its key pinned; gets the seconds that it may take.
        clock: Measures the waiting time.
        steps: Shows the code.

    Raises:
        SwarmletError: ``SWL-119`` the cluster requires tokens, ``SWL-120`` denied, ``SWL-121`` too late,
            ``SWL-122`` too many wait, ``SWL-124`` the approval is invalid; as for a join, when the cluster
            cannot be reached.
    """
    return await _Pairing(asker, dial, clock, steps).run()


class _Pairing:
    def __init__(
        self, asker: Asker, dial: Callable[[float], Connection], clock: Clock, steps: st.Steps
    ) -> None:
        self._asker = asker
        self._dial = dial
        self._clock = clock
        self._steps = steps
        self._seed = TokenSeed.generate()

    async def run(self) -> Token:
        try:
            agreement, pending = await self._exchange()
        except (NativeError, ConnectionClosedError, TimeoutError, msgspec.MsgspecError) as fault:
            raise self._failed(fault) from None
        until = self._clock.boot() + min(pending.left_ms / 1000, _LEFT_S)
        self._show(agreement, until - self._clock.boot())
        signed = await self._wait_for_approval(agreement, pending, until)
        token = self._checked(signed, agreement)
        self._steps.note(f"approved; joining {agreement.cluster}")
        return token

    # ---- the exchange

    async def _exchange(self) -> tuple[_Agreement, m.PairPending]:
        """Exchange random values over one connection; return the code."""
        asker, value = self._asker, os.urandom(RANDOM)
        async with self._session() as session:
            cluster_id, cluster = session.challenge.cluster_id, st.plain(session.challenge.cluster_name, 63)
            request = m.PairRequest(
                public_key=self._seed.public_key,
                commitment=commitment(value),
                name=asker.name,
                node_class=asker.node_class,
                hardware=asker.hardware,
                version=asker.version,
            )
            offer = await self._ask(session, request, m.PairOffer, cluster)
            if len(offer.random) != RANDOM:
                raise self._failed(ValueError("the server sent an invalid random value"))
            pending = await self._ask(session, m.PairReveal(offer.pairing, value), m.PairPending, cluster)
            code = code_of(
                Transcript(
                    cluster_id=cluster_id,
                    key=asker.key,
                    public_key=request.public_key,
                    name=asker.name,
                    node_class=asker.node_class,
                    hardware=asker.hardware,
                    exporter=session.exporter,
                    theirs=value,
                    ours=offer.random,
                )
            )
        return _Agreement(offer.pairing, code, cluster, cluster_id), pending

    def _show(self, agreement: _Agreement, left_s: float) -> None:
        key = f"SHA256:{self._asker.key.hex()[:16]}..."
        self._steps.note(f"sent a join request to {agreement.cluster} at {self._asker.address}, key {key}")
        self._steps.show(f"pairing code: {agreement.code}   good for {st.span(math.ceil(left_s))}")
        self._steps.show(
            "on the coordinator, check that  stratoswarm nodes pending  shows the same code, then run:"
            f"  stratoswarm nodes approve {agreement.code}"
        )

    async def _wait_for_approval(self, agreement: _Agreement, pending: m.PairPending, until: float) -> bytes:
        """Repeat the request until the approval; a coordinator may be unreachable meanwhile."""
        is_reported = False
        while True:
            low, high = _AGAIN_S
            await asyncio.sleep(min(max(pending.again_ms / 1000, low), high))
            # One more request after the deadline: the approval may have come since the last one.
            is_last = self._clock.boot() >= until
            try:
                answer = await self._collect(agreement)
                if isinstance(answer, m.PairApproved):
                    return answer.signed
                pending = answer
            except (NativeError, ConnectionClosedError, TimeoutError, msgspec.MsgspecError) as fault:
                if not is_reported and not is_last:
                    self._steps.note(f"{self._failed(fault, proven=True).what}; still waiting")
                is_reported = True
            if is_last:
                raise error(Code.PAIRING_OVER, shown=agreement.code)

    async def _collect(self, agreement: _Agreement) -> m.PairApproved | m.PairPending:
        async with self._session() as session:
            await session.connection.send(m.PairCollect(agreement.pairing), REPLY_S)
            answer = await session.connection.receive(REPLY_S)
        if isinstance(answer, m.Refused):
            raise self._refused(answer, agreement.cluster, agreement.code)
        if not isinstance(answer, m.PairApproved | m.PairPending):
            raise self._failed(ValueError(f"the server sent an unexpected {type(answer).__name__} message"))
        return answer

    def _checked(self, signed: bytes, agreement: _Agreement) -> Token:
        """Return the token of the approval, if it is for this key and cluster."""
        try:
            token = self._seed.token(signed)
        except NativeError as fault:
            raise error(
                Code.PAIRING_FORGED, address=self._asker.address, detail=str(fault.args[-1])
            ) from None
        claims = Claims.from_tuple(token.claims)
        if self._asker.key not in claims.ca_pins or claims.cluster_id.hex() != agreement.cluster_id:
            detail = "the approval is for a different cluster"
            raise error(Code.PAIRING_FORGED, address=self._asker.address, detail=detail)
        return token

    # ---- connections

    @contextlib.asynccontextmanager
    async def _session(self) -> AsyncIterator[_Session]:
        """Open a connection and receive its challenge."""
        connection = self._dial(CONNECT_S)
        try:
            opened = await connection.opened(2 * CONNECT_S)
            challenge = await connection.receive(REPLY_S)
            if not isinstance(challenge, m.Challenge):
                raise self._failed(
                    ValueError(f"the server sent an unexpected {type(challenge).__name__} message")
                )
            if not may_direct(challenge.newest):
                raise self._closed(Closed(EARLIER_COORDINATOR, challenge.version))
            yield _Session(connection, opened.exporter, challenge)
        finally:
            connection.close()

    async def _ask(self, session: _Session, message: m.AnyMessage, kind: type[_T], cluster: str) -> _T:
        await session.connection.send(message, REPLY_S)
        answer = await session.connection.receive(REPLY_S)
        if isinstance(answer, m.Refused):
            raise self._refused(answer, cluster, "-")
        if not isinstance(answer, kind):
            raise self._failed(ValueError(f"the server sent an unexpected {type(answer).__name__} message"))
        return answer

    def _refused(self, refused: m.Refused, cluster: str, code: str) -> SwarmletError:
        """Return a refusal in this program's own words: the peer's identity is not confirmed yet."""
        if refused.code not in _REFUSALS:
            theirs = st.plain(refused.code, 20)
            return error(Code.REFUSED_UNKNOWN, theirs=theirs, cluster=cluster, address=self._asker.address)
        _, fields = refusal(refused, 0, self._asker.name)
        own = {"cluster": cluster, "address": self._asker.address, "shown": code}
        return error(refused.code, **{**fields, **own, "hint": _HINT})

    def _failed(self, fault: Exception, *, proven: bool = False) -> SwarmletError:
        """Return the error for a failed connection, or for an invalid message of the peer."""
        if isinstance(fault, ConnectionClosedError):
            closed = Closed(fault.closed.reason, fault.closed.detail)
        elif isinstance(fault, NativeError):
            closed = Closed(fault.args[0], fault.args[-1])
        elif isinstance(fault, TimeoutError):
            closed = Closed("timed-out", "the connection timed out")
        else:
            closed = unexpected(str(fault))
        return self._closed(closed, proven=proven)

    def _closed(self, closed: Closed, *, proven: bool = False) -> SwarmletError:
        failure = failure_of(closed, self._asker.address, proven=proven)
        return error(failure.code, **failure.fields)
