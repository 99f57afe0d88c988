"""Runs interactive commands inside a container. Loaded with the first command."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.exec_frames import Size
from swarmlet.workloads.containers.commands import POLL_S, exit_of
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.stream import EngineStreamError, open_both_ways, read_output
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.logs.output import STDOUT

_READ_BYTES = 32 * 1024


async def begin(
    engine: Engine, container_id: str, command: Sequence[str], terminal: Size | None
) -> ContainerExecSession:
    """Start a command with a terminal of this size, or with pipes.

    Raises:
        SwarmletError: ``SWL-507``: the engine cannot run the command; ``SWL-503``: the engine went away.
    """
    is_terminal = terminal is not None
    command_id = await engine.command(container_id, command, stdin=True, tty=is_terminal)
    body = b'{"Detach":false,"Tty":true}' if is_terminal else b'{"Detach":false,"Tty":false}'
    reader, writer = await connect(engine, f"/exec/{command_id}/start", body)
    exec_session = ContainerExecSession(
        engine, container_id, command_id, reader, writer, is_terminal=is_terminal
    )
    if terminal is not None:
        await exec_session.resize(terminal)
    return exec_session


async def connect(
    engine: Engine, target: str, body: bytes = b""
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Open a connection to the streams of a program; raises as :func:`begin`."""
    try:
        return await open_both_ways(*engine.place(target), body)
    except EngineStreamError as failure:
        code = Code.ENGINE_REFUSED if failure.status else Code.ENGINE_MISSING
        raise error(code, detail=str(failure)) from failure


class Attached:
    """An engine's connection to the input and output of a program."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, *, is_terminal: bool
    ) -> None:
        self._reader = reader
        self._writer = writer
        self._is_terminal = is_terminal

    async def _copy_output(self, on_output: Callable[[int, bytes], Awaitable[None]]) -> None:
        with contextlib.suppress(OSError):
            if self._is_terminal:
                while data := await self._reader.read(_READ_BYTES):
                    await on_output(STDOUT, data)
            else:
                async for stream, data in read_output(self._reader):
                    await on_output(stream, data)

    async def write(self, data: bytes) -> None:
        """Send input to the command; empty ``data`` closes its input."""
        with contextlib.suppress(OSError):
            if data:
                self._writer.write(data)
                await self._writer.drain()
            elif not self._writer.is_closing():
                self._writer.write_eof()

    def kill(self) -> None:
        """Close the connection, so that the command can be ended."""
        self._writer.transport.abort()


class ContainerExecSession(Attached):
    """An interactive command inside a container."""

    def __init__(  # noqa: PLR0913 - its properties
        self,
        engine: Engine,
        container_id: str,
        command_id: str,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        *,
        is_terminal: bool,
    ) -> None:
        """Connect to the command with the id ``command_id``."""
        self._engine = engine
        self._container_id = container_id
        self._number = command_id
        super().__init__(reader, writer, is_terminal=is_terminal)

    async def stream_output(self, on_output: Callable[[int, bytes], Awaitable[None]]) -> Exit:
        """Pass all output to ``on_output``, by stream, and return how the command ended."""
        await self._copy_output(on_output)
        while True:
            state = await self._engine.command_state(self._number)
            if state is None:
                return Exit(detail="the container exited")
            if (outcome := exit_of(state)) is not None:
                return outcome
            if self._writer.is_closing():
                return Exit(signal=signal.SIGKILL)
            await asyncio.sleep(POLL_S)

    async def resize(self, size: Size) -> None:
        """Change the size of the command's terminal, unless the command has just ended."""
        if self._is_terminal:
            with contextlib.suppress(SwarmletError):
                await self._engine.resize(self._number, size.rows, size.columns)

    async def close(self) -> None:
        """Kill the command if it runs: engines have no call for that, but most agents see its process."""
        self.kill()
        with contextlib.suppress(SwarmletError):
            state = await self._engine.command_state(self._number)
            if state is not None and state.get("Running") and state.get("Pid"):
                _end(int(state["Pid"]), self._container_id)


def _end(pid: int, container_id: str) -> None:
    """Kill a process if it belongs to the container; for this agent its id may mean another process."""
    with contextlib.suppress(OSError):
        if not hasattr(os, "pidfd_open"):  # conda's Python lacks it
            if _is_in_container(pid, container_id):
                os.kill(pid, signal.SIGKILL)
            return
        process_fd = os.pidfd_open(pid)
        try:
            if _is_in_container(pid, container_id):
                signal.pidfd_send_signal(process_fd, signal.SIGKILL)
        finally:
            os.close(process_fd)


def _is_in_container(pid: int, container_id: str) -> bool:
    return container_id in Path(f"/proc/{pid}/cgroup").read_text(encoding="utf-8", errors="replace")
