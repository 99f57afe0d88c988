"""Tracks on the event loop which coordinator leads, as the writer's thread reports it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence

from swarmlet.coordinator.store.replicated_writer import Listener, Role
from swarmlet.errors import SwarmletError


class Leadership:
    """The role of this coordinator in the group.

    Create it on the event loop; the writer's thread uses :meth:`listener`.
    """

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._changed = asyncio.Event()
        self.role = Role()
        #: The role for other threads: :attr:`role` follows it once the event loop runs.
        self.latest = Role()
        self.voters: frozenset[int] = frozenset()
        self.standbys: frozenset[int] = frozenset()
        self.failure: SwarmletError | None = None
        #: Called with messages for others, on the writer's thread, and with members that lack data.
        self.on_send: Callable[[Sequence[tuple[int, bytes]]], None] = _ignore
        self.on_lacking: Callable[[Sequence[int]], None] = _ignore
        #: Called on the writer's thread to hand the lead over; returns whether another coordinator takes it.
        self.on_full: Callable[[], bool] = lambda: False

    def begin(self, voters: Sequence[int], standbys: Sequence[int]) -> None:
        """Set the members of the group at the start."""
        self.voters, self.standbys = frozenset(voters), frozenset(standbys)

    def listener(self) -> Listener:
        """Return the listener that passes events of the writer to this object."""
        return Listener(
            role=self._pass_role,
            send=self._send,
            lacking=self._on_loop(self._report_lacking),
            members=self._on_loop(self._set_members),
            failed=self._on_loop(self._set_failure),
            full=self._give_way,
        )

    async def until(self, wanted: Callable[[Role], bool]) -> Role:
        """Wait until ``wanted`` accepts the role.

        Raises:
            SwarmletError: This member has failed.
        """
        while not wanted(self.role):
            if self.failure is not None:
                raise self.failure
            self._changed.clear()
            await self._changed.wait()
        return self.role

    def _on_loop(self, method: Callable[..., None]) -> Callable[..., None]:
        def call(*args: object) -> None:
            if not self._loop.is_closed():
                self._loop.call_soon_threadsafe(method, *args)

        return call

    def _send(self, messages: Sequence[tuple[int, bytes]]) -> None:
        self.on_send(messages)

    def _give_way(self) -> bool:
        return self.on_full()

    def _pass_role(self, role: Role) -> None:
        self.latest = role
        self._on_loop(self._set_role)(role)

    def _report_lacking(self, numbers: Sequence[int]) -> None:
        self.on_lacking(numbers)

    def _set_role(self, role: Role) -> None:
        self.role = role
        self._changed.set()

    def _set_members(self, voters: Sequence[int], standbys: Sequence[int]) -> None:
        self.voters, self.standbys = frozenset(voters), frozenset(standbys)
        self._changed.set()

    def _set_failure(self, failure: SwarmletError) -> None:
        self.failure = failure
        self.role = self.latest = Role()
        self._changed.set()


def _ignore(_told: object) -> None:
    """Drop the event, because no handler is set yet."""
