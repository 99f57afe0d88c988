"""Runs the join machine: resolves, dials, signs, saves and keeps one timer. Has no rules.

The token's seed and the node's key stay in native code; data is sent only when the machine asks for it, after
the handshake has checked the pin (T3).
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable
from typing import NamedTuple, Protocol

import msgspec

from swarmlet._native import KeyPair, NativeError, Token
from swarmlet.clock import Clock
from swarmlet.errors import Code, SwarmletError, error, from_native
from swarmlet.join import events as ev
from swarmlet.join.machine import JoinMachine
from swarmlet.join.plan import Plan
from swarmlet.join.steps import LABELS, Steps
from swarmlet.link.engine import Connection, ConnectionClosedError
from swarmlet.link.messages import Admitted, JoinRequest
from swarmlet.model.profile import Profile

#: The machine's timer ends every wait; this is only the argument of the waits.
_LONG_S = 3_600.0


class Application(NamedTuple):
    """The data of a device that asks to be admitted."""

    token: Token
    name: str
    profile: Profile
    version: str
    capabilities: tuple[str, ...]
    boot_id: str = ""
    limits: dict[str, float] = {}  # noqa: RUF012 - never changed


class World(Protocol):
    """The operations that a join needs."""

    async def resolve(self, name: str) -> tuple[str, ...]:
        """Return the addresses of ``host:port`` as ``ip:port``, or raise :class:`SwarmletError`."""
        ...

    def dial(self, address: str, timeout_s: float, greeting_s: float) -> Connection:
        """Connect with the token's pins and without an identity; raises ``NativeError``.

        Args:
            address: ``ip:port``.
            timeout_s: Seconds that TCP may take.
            greeting_s: Seconds that the handshake may take after that.
        """
        ...

    async def key(self) -> KeyPair:
        """Return the key for the request, the same for this token in every run until it is removed.

        Raises:
            SwarmletError: The key could not be saved.
        """
        ...

    async def forget(self) -> None:
        """Remove that key from disk."""
        ...

    async def save(self, key: KeyPair, admitted: Admitted) -> int:
        """Save the identity to disk, synced; return the end of its certificate, in Unix milliseconds.

        Raises:
            SwarmletError: The identity could not be saved.
        """
        ...


async def join(plan: Plan, application: Application, world: World, clock: Clock, steps: Steps) -> Admitted:
    """Join a cluster; return once the identity is on disk.

    Raises:
        SwarmletError: The join failed.
    """
    return await _Joining(plan, application, world, clock, steps).run()


class _Joining:
    def __init__(
        self, plan: Plan, application: Application, world: World, clock: Clock, steps: Steps
    ) -> None:
        self._machine = JoinMachine(plan, random.Random())  # noqa: S311 - spreads connection attempts
        self._application = application
        self._world = world
        self._clock = clock
        self._steps = steps
        self._connection: Connection | None = None
        self._key: KeyPair | None = None
        self._deadline: float | None = None
        #: Returns the next event; the actions replace it.
        self._source: Callable[[], Awaitable[ev.Event]] = _never
        self._failure: SwarmletError | None = None
        self._admitted: Admitted | None = None

    async def run(self) -> Admitted:
        try:
            event: ev.Event = ev.Started(self._clock.wall_ms())
            while True:
                for action in self._machine.handle(event, self._clock.boot()):
                    failed = await self._do(action)
                    if failed is not None:
                        event = failed
                        break
                else:
                    if self._failure is not None:
                        raise self._failure
                    if self._admitted is not None:
                        return self._admitted
                    event = await self._next()
        finally:
            self._hang_up()

    async def _next(self) -> ev.Event:
        try:
            async with asyncio.timeout_at(self._deadline):
                return await self._source()
        except TimeoutError:
            return ev.TimedOut()

    # ---- actions

    async def _do(self, action: ev.Action) -> ev.Event | None:
        """Carry out one action. A returned event means that it failed, and the other actions are void."""
        match action:
            case ev.SetTimer(seconds):
                self._deadline = None if seconds is None else asyncio.get_running_loop().time() + seconds
            case ev.Resolve(name):
                self._source = lambda: self._resolve(name)
            case ev.Dial(address, timeout_s, greeting_s):
                self._source = lambda: self._dial(address, timeout_s, greeting_s)
            case ev.SendRequest(exporter):
                return await self._send_request(exporter)
            case ev.Forget():
                await self._world.forget()
            case ev.Save(admitted):
                self._source = lambda: self._save(admitted)
            case _:
                self._finish_or_report(action)
        return None

    def _finish_or_report(self, action: ev.Action) -> None:
        match action:
            case ev.Hangup():
                self._hang_up()
            case ev.Report(number, text):
                self._steps.step(number, LABELS[number - 1], text)
            case ev.Note(text):
                self._steps.note(text)
            case ev.Fail(code, fields):
                self._failure = error(code, **fields)
            case ev.Finish(admitted):
                self._admitted = admitted

    async def _send_request(self, exporter: bytes) -> ev.Event | None:
        application = self._application
        try:
            # Save the key before sending: whatever ends this process, the next one uses the same key (T5).
            self._key = self._key or await self._world.key()
            csr = self._key.csr(application.name)
            proof = application.token.proof(csr, exporter)
        except NativeError as fault:
            failure = from_native(*fault.args)
            return ev.LocalFailure(failure.code, failure.fields)
        except SwarmletError as failure:
            return ev.LocalFailure(failure.code, failure.fields)
        request = JoinRequest(
            claims=application.token.signed,
            csr=csr,
            proof=proof,
            name=application.name,
            profile=application.profile,
            version=application.version,
            capabilities=application.capabilities,
            boot_id=application.boot_id,
            limits=application.limits,
        )
        if self._connection is None:  # the machine sends only on an open connection
            return ev.Closed("reset", "there is no connection")
        try:
            await self._connection.send(request)
        except ConnectionClosedError as end:
            return ev.Closed(end.closed.reason, end.closed.detail)
        except TimeoutError:
            return ev.Closed("timed-out", "sending the request timed out")
        return None

    def _hang_up(self) -> None:
        self._source = _never
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    # ---- sources of events

    async def _resolve(self, name: str) -> ev.Event:
        self._source = _never
        try:
            return ev.Resolved(await self._world.resolve(name))
        except SwarmletError as failure:
            return ev.Unresolved(failure.fields.get("detail", failure.what))

    async def _dial(self, address: str, timeout_s: float, greeting_s: float) -> ev.Event:
        try:
            self._connection = self._world.dial(address, timeout_s, greeting_s)
            opened = await self._connection.opened(_LONG_S)
        except NativeError as fault:
            return ev.Closed(fault.args[0], fault.args[1])
        except ConnectionClosedError as end:
            return ev.Closed(end.closed.reason, end.closed.detail)
        self._source = self._receive
        return ev.Opened(opened.exporter)

    async def _receive(self) -> ev.Event:
        if self._connection is None:
            return await _never()
        try:
            message = await self._connection.receive(_LONG_S)
        except ConnectionClosedError as end:
            return ev.Closed(end.closed.reason, end.closed.detail)
        except msgspec.MsgspecError as fault:
            return ev.Garbled(str(fault))
        return ev.Received(message, self._clock.wall_ms())

    async def _save(self, admitted: Admitted) -> ev.Event:
        if self._key is None:  # the machine saves only after a request
            return ev.LocalFailure(Code.INTERNAL, {"detail": "admitted without having asked"})
        try:
            return ev.Saved(await self._world.save(self._key, admitted))
        except SwarmletError as failure:
            return ev.LocalFailure(failure.code, failure.fields)


async def _never() -> ev.Event:
    await asyncio.get_running_loop().create_future()
    raise AssertionError  # the future is never done
