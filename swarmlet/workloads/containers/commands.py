"""Runs commands, such as health checks, within a container.

An engine cannot end a command, only the container. So a command waits for its own earlier run, or runs that
hang would pile up. It does not wait for other commands: a database dump must not delay a health check.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping
from typing import Any

from swarmlet.errors import Code, error
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.pause_gate import PauseGate
from swarmlet.workloads.containers.stream import EngineStreamError, read_output
from swarmlet.workloads.exit_reasons import Exit, from_shell_code
from swarmlet.workloads.logs.output import LogBuffer

#: Seconds between two checks of a command whose output has ended, and of an earlier one that still runs.
POLL_S, _EARLIER_POLL_S = 0.05, 0.5

_START = b'{"Detach":false,"Tty":false}'


def exit_of(state: Mapping[str, Any] | None) -> Exit | None:
    """Return how a command ended, by the engine's inspection of it; ``None`` while it runs."""
    if state is None:
        return Exit(code=255, detail="the container exited")
    if state.get("Running"):
        return None
    if state.get("ExitCode") is None:
        return Exit(code=255, detail="the container engine did not start the command")
    return from_shell_code(int(state["ExitCode"]), out_of_memory=False)


class Inside:
    """The commands that run in one container beside its program."""

    def __init__(self, engine: Engine, container_id: str, gate: PauseGate) -> None:
        """Run commands in a container of ``engine``."""
        self._engine = engine
        self._container_id = container_id
        self._gate = gate
        #: The id of the latest run of each command.
        self._latest: dict[tuple[str, ...], str] = {}

    async def run(
        self, command: tuple[str, ...], buffer: LogBuffer, settings: Mapping[str, Any] | None = None
    ) -> Exit:
        """Run a command; return how it ended. Cancelling does not end the command.

        It runs as the container's program does, unless ``settings`` has fields such as ``User``.

        Raises:
            SwarmletError: ``SWL-507``: the engine cannot run the command; ``SWL-503``: the engine went away.
        """
        if earlier := self._latest.get(command):
            await self._ending(earlier, _EARLIER_POLL_S)
        try:
            async with contextlib.AsyncExitStack() as connection:
                async with self._gate.starting():
                    command_id = await self._engine.command(self._container_id, command, settings=settings)
                    self._latest[command] = command_id
                    start = self._engine.stream(f"/exec/{command_id}/start", "POST", body=_START)
                    reader = await connection.enter_async_context(start)
                async for stream, part in read_output(reader):
                    buffer.append(stream, part)
        except EngineStreamError as failure:
            raise error(
                Code.ENGINE_REFUSED if failure.status else Code.ENGINE_MISSING, detail=str(failure)
            ) from failure
        return await self._ending(command_id, POLL_S)

    async def _ending(self, command_id: str, poll_s: float) -> Exit:
        while True:
            if (outcome := exit_of(await self._engine.command_state(command_id))) is not None:
                return outcome
            await asyncio.sleep(poll_s)
