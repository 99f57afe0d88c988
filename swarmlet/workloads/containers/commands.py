"""Runs commands within a container, one at a time: an engine cannot end a command, only the container."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence

from swarmlet.errors import Code, error
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.pause_gate import PauseGate
from swarmlet.workloads.containers.stream import EngineStreamError, read_output
from swarmlet.workloads.exit_reasons import Exit, from_shell_code
from swarmlet.workloads.logs.output import LogBuffer

#: Seconds between two checks of an earlier command that still runs.
LOOK_S = 0.5

_START = b'{"Detach":false,"Tty":false}'


class Inside:
    """The commands that run in one container beside its program."""

    def __init__(self, engine: Engine, container_id: str, gate: PauseGate) -> None:
        """Run commands in a container of ``engine``."""
        self._engine = engine
        self._container_id = container_id
        self._gate = gate
        self._last = ""

    async def run(self, command: Sequence[str], buffer: LogBuffer) -> Exit:
        """Run a command as the container's user; return how it ended. Cancelling does not end the command.

        Raises:
            SwarmletError: ``SWL-507``: the engine cannot run the command; ``SWL-503``: the engine went away.
        """
        while self._last:
            previous = await self._engine.command_state(self._last)
            if previous is None or not previous.get("Running"):
                break
            await asyncio.sleep(LOOK_S)
        try:
            async with contextlib.AsyncExitStack() as connection:
                async with self._gate.starting():
                    self._last = await self._engine.command(self._container_id, command)
                    start = self._engine.stream(f"/exec/{self._last}/start", "POST", body=_START)
                    reader = await connection.enter_async_context(start)
                async for stream, part in read_output(reader):
                    buffer.append(stream, part)
        except EngineStreamError as failure:
            raise error(
                Code.ENGINE_REFUSED if failure.status else Code.ENGINE_MISSING, detail=str(failure)
            ) from failure
        state = await self._engine.command_state(self._last)
        if state is None:
            return Exit(code=255, detail="the container exited")
        return from_shell_code(int(state.get("ExitCode") or 0), out_of_memory=False)
