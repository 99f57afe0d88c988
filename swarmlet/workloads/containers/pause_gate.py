"""Keeps a container from being paused while a command, such as a health check, starts in it.

The pause would freeze the process that starts the command. Docker 20.10 waits for that process in all later
calls for the container, so it could no longer be resumed, stopped or removed.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Mapping
from typing import Any, Final

from swarmlet.workloads.containers.engine import Engine

#: Seconds that a pause waits for commands to start.
WAIT_S: Final = 60.0
#: Seconds after which a command that Docker has not begun to start counts as abandoned by its client.
ABANDONED_S: Final = 2.0
_POLL_S: Final = 0.02


def is_starting(command: Mapping[str, Any], age_s: float) -> bool:
    """Return whether Docker's inspection of a command shows that its process is yet to come."""
    if command.get("Pid") or command.get("ExitCode") is not None:
        return False
    return bool(command.get("Running")) or age_s < ABANDONED_S


class PauseGate:
    """Lets commands start in one container, except from :meth:`close` until :meth:`open`."""

    def __init__(self, engine: Engine, container_id: str) -> None:
        self._engine = engine
        self._container_id = container_id
        self._is_open = asyncio.Event()
        self._is_open.set()
        self._requests = 0
        #: When each command was first listed. Docker lists an abandoned one until the container exits.
        self._first_seen: dict[str, float] = {}

    @contextlib.asynccontextmanager
    async def starting(self) -> AsyncIterator[None]:
        """Wait until the gate is open; the block then asks the engine to create and start a command."""
        while not self._is_open.is_set():
            await self._is_open.wait()
        self._requests += 1
        try:
            yield
        finally:
            self._requests -= 1

    def open(self) -> None:
        """Let commands start again."""
        self._is_open.set()

    async def close(self) -> bool:
        """Hold back new commands and wait for those that are starting; return whether a pause is safe now."""
        self._is_open.clear()
        try:
            async with asyncio.timeout(WAIT_S):
                await self._until_started()
        except TimeoutError:
            return False
        return True

    async def _until_started(self) -> None:
        while self._requests:  # noqa: ASYNC110 - the engine is polled next anyway
            await asyncio.sleep(_POLL_S)
        if self._engine.podman:  # it has started a command when it answers
            return
        # Docker answers a request before it starts the command, and other clients run commands too.
        while await self._is_any_starting():  # noqa: ASYNC110 - Docker has no event for it
            await asyncio.sleep(_POLL_S)

    async def _is_any_starting(self) -> bool:
        listed = (await self._engine.ask(f"/containers/{self._container_id}/json")).get("ExecIDs") or ()
        now = asyncio.get_running_loop().time()
        self._first_seen = {command_id: self._first_seen.get(command_id, now) for command_id in listed}
        for command_id, seen in self._first_seen.items():
            command = await self._engine.command_state(command_id)
            if command is not None and is_starting(command, now - seen):
                return True
        return False
