"""Serves devices that request to join without a token, and administrators who approve them.

``pairings.py`` has the rules and the table. An approval mints an ordinary token with one use, for the key
that the device sent. With it the device joins like any other, through the same enrollment.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

from swarmlet.clock import Clock
from swarmlet.coordinator.host.limiter import source_of
from swarmlet.coordinator.joining.pairings import Approval, Came, Pairing, Pairings, State
from swarmlet.coordinator.joining.token_claims import permission
from swarmlet.coordinator.nodes.connections import Handler, Peer
from swarmlet.coordinator.store.commands import AnyCommand, SetPairing
from swarmlet.coordinator.store.results import Result
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.link import messages as m
from swarmlet.model.pairing import RANDOM
from swarmlet.model.requests import MintRequest
from swarmlet.model.views import MintedView
from swarmlet.tokens.check import JoinRefusal, portless

logger = logging.getLogger("swarmlet.coordinator.pairing")

#: Milliseconds between two requests of a waiting device; each is a new connection, so that none stays open.
AGAIN_MS: Final = 2000
#: Life of the token of an approved device, in seconds; the device uses it at once.
_TOKEN_S: Final = 600


#: Signs and records a token. Parameters: the request, the actor, the idempotency key.
Mint = Callable[[MintRequest, str, str], Awaitable[MintedView]]


class PairingService:
    """Handles pairing requests of devices, and the decisions of administrators.

    Args:
        table: The table of pairings.
        key: Returns the SHA-256 of the cluster's public key, which devices pin.
        mint: Signs tokens.
        clock: The clock for lives and limits.
        tasks: The group that owns the approvals.
    """

    def __init__(
        self,
        table: Pairings,
        key: Callable[[], bytes],
        mint: Mint,
        clock: Clock,
        tasks: asyncio.TaskGroup,
    ) -> None:
        self._table = table
        self._key = key
        self._mint = mint
        self._clock = clock
        self._tasks = tasks
        #: Allows one decision at a time; a concurrent one gets the outcome of the first.
        self._deciding = asyncio.Lock()
        self._minted_jtis: set[str] = set()

    # ---- devices

    @property
    def handlers(self) -> Mapping[type, Handler]:
        """Return the handler of each message that ``session.py`` allows."""
        return {m.PairRequest: self._request, m.PairReveal: self._reveal, m.PairCollect: self._collect}

    async def _request(self, peer: Peer, request: m.PairRequest) -> None:
        origin = Came(
            source=source_of(peer.seen),
            seen=portless(peer.seen),
            exporter=peer.exporter,
            pairing_id=os.urandom(16).hex(),
            ours=os.urandom(RANDOM),
        )
        pairing = self._table.begin(request, origin, self._clock.boot())
        if isinstance(pairing, JoinRefusal):
            self._send_refusal(peer, pairing)
            return
        peer.send(m.PairOffer(pairing.pairing_id, pairing.ours))

    async def _reveal(self, peer: Peer, message: m.PairReveal) -> None:
        now = self._clock.boot()
        pairing = self._table.reveal(message.pairing, message.random, peer.exporter, self._key(), now)
        if isinstance(pairing, Pairing):
            logger.info(
                "a device is waiting for approval", extra={"device": pairing.asking.name, "peer": peer.seen}
            )
        self._send_state(peer, pairing, now)

    async def _collect(self, peer: Peer, request: m.PairCollect) -> None:
        now = self._clock.boot()
        self._send_state(peer, self._table.collect(request.pairing, now), now)

    def _send_state(self, peer: Peer, pairing: Pairing | JoinRefusal, now: float) -> None:
        if isinstance(pairing, JoinRefusal):
            self._send_refusal(peer, pairing)
            return
        if pairing.state is State.APPROVED:
            peer.send(m.PairApproved(pairing.signed))
        else:
            peer.send(m.PairPending(pairing.left_ms(now), AGAIN_MS))
        peer.hang_up("closed")

    def _send_refusal(self, peer: Peer, refusal: JoinRefusal) -> None:
        # Log at debug level, so that unknown devices cannot fill the log.
        logger.debug("a pairing was refused", extra={"code": refusal.code, "peer": peer.seen})
        peer.send(m.Refused(refusal.code, refusal.fields, self._clock.wall_ms(), portless(peer.seen)))
        peer.hang_up("closed")

    # ---- administrators

    @property
    def on(self) -> bool:
        """Return whether devices may request to join without a token."""
        return self._table.on

    def pending(self) -> Sequence[Pairing]:
        """Return the devices that wait for approval, oldest first."""
        return self._table.pending(self._clock.boot())

    def find(self, reference: str) -> Pairing:
        """Return the waiting device with a code, an id or the beginning of an id.

        Raises:
            SwarmletError: ``SWL-618`` if no device matches, ``SWL-606`` if several do.
        """
        return self._table.find(reference, self._clock.boot())

    async def approve(self, pairing: Pairing, allow: tuple[str, ...], actor: str) -> None:
        """Mint a token for a waiting device; do nothing if it was approved with the same ``allow`` before.

        Raises:
            SwarmletError: ``SWL-608`` if ``allow`` has an unknown capability, or the device was denied, or
                approved with another ``allow``, or pairing was turned off. ``SWL-618`` if the pairing has
                expired. Any error of the minter.
        """
        capabilities = _capabilities(allow)
        # Finish even if the caller is cancelled: otherwise a minted token could be left without its device.
        refused = await asyncio.shield(
            self._tasks.create_task(self._approve_locked(pairing, capabilities, actor))
        )
        if refused is not None:
            raise refused

    async def _approve_locked(
        self, pairing: Pairing, allow: frozenset[str], actor: str
    ) -> SwarmletError | None:
        """Approve a device; return a failure instead of raising it, which would end the task group."""
        try:
            async with self._deciding:
                refusal = self._table.over(pairing, allow)
                if refusal is not None:
                    return refusal.to_error()
                if pairing.state is not State.APPROVED:
                    await self._approve(pairing, allow, actor)
        except SwarmletError as refused:
            return refused
        except Exception as bug:
            logger.exception("an approval failed")
            return error(Code.INTERNAL, detail=f"an approval failed: {type(bug).__name__}")
        return None

    async def _approve(self, pairing: Pairing, allow: frozenset[str], actor: str) -> None:
        asking = pairing.asking
        mint_request = MintRequest(
            public_key=asking.public_key,
            expires_s=_TOKEN_S,
            max_uses=1,
            node_classes=(asking.node_class,),
            allow=tuple(sorted(allow)),
            name_pattern=asking.name,
        )
        minted = await self._mint(mint_request, actor, f"pairing:{pairing.pairing_id}")
        approval = Approval(minted.signed, minted.jti, allow)
        self._minted_jtis.add(minted.jti)
        if not self._table.approve(pairing, approval, self._clock.boot()):
            # The minted token stays unused: only the device could use it, and the device does not get it.
            refusal = self._table.over(pairing, allow)
            raise (
                refusal.to_error()
                if refusal is not None
                else error(Code.PAIRING_NOT_FOUND, name=pairing.code)
            )
        logger.info("a device was approved", extra={"device": asking.name, "actor": actor})

    def made(self, jti: str) -> bool:
        """Return whether a token was minted here for one device, whose name may get a number appended."""
        return jti in self._minted_jtis

    async def deny(self, pairing: Pairing) -> None:
        """Refuse a device that waits.

        Raises:
            SwarmletError: ``SWL-608`` if the device was approved already.
        """
        async with self._deciding:
            refusal = self._table.deny(pairing)
        if refusal is not None:
            raise refusal.to_error()

    def changed(self, command: AnyCommand, _result: Result) -> None:
        """Turn pairing on or off as the log says."""
        if isinstance(command, SetPairing):
            self._table.turn(on=command.on)


def _capabilities(allow: tuple[str, ...]) -> frozenset[str]:
    try:
        return frozenset(permission(word) for word in allow)
    except ValueError as bad:
        raise invalid_request(str(bad), "stratoswarm nodes approve --help") from bad
