"""Runs interactive commands beside a process. Loaded with the first command."""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import os
import struct
import termios
from collections.abc import Awaitable, Callable
from typing import Any, Protocol

from swarmlet.model.exec_frames import Size
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.logs.output import STDERR, STDOUT

_SIGKILL = 9
_READ_BYTES = 32 * 1024
#: Seconds to wait for more output after a command's end, while its child processes keep the output open.
_QUIET_S = 0.5
#: Requests that unlock a new terminal and open its other end (ioctl_tty(2)); ``termios`` may lack them.
_TIOCSPTLCK, _TIOCGPTPEER = 0x40045431, 0x5441


class Started(Protocol):
    """A command that was started, such as a ``_native.Process``."""

    @property
    def exit_fd(self) -> int:
        """A descriptor that becomes readable when the command has ended."""
        ...

    def poll(self) -> tuple[int | None, int | None] | None:
        """Return its exit code or the signal that ended it; ``None`` while it runs."""
        ...

    def signal(self, number: int, /) -> object:
        """End the command with this signal."""
        ...


class Start(Protocol):
    """Starts a command beside a process."""

    def __call__(self, *, streams: tuple[int, int, int], terminal: bool) -> Awaitable[Started]:
        """Start the command with these descriptors."""
        ...


async def begin(start: Start, terminal: Size | None, terminals: str | None = None) -> ProcessExecSession:
    """Start a command with a terminal of this size, or with pipes.

    ``terminals`` is the path at which this agent finds the workload's own ``/dev/pts``, if it has one.

    Raises:
        SwarmletError: The command cannot be started.
        OSError: There are no descriptors left.
    """
    with contextlib.ExitStack() as command_ends, contextlib.ExitStack() as agent_ends:

        def pair(descriptors: tuple[int, int]) -> tuple[int, int]:
            """Register the agent's descriptor and the command's for closing."""
            for stack, descriptor in zip((agent_ends, command_ends), descriptors, strict=True):
                stack.callback(os.close, descriptor)
            os.set_blocking(descriptors[0], False)
            return descriptors

        if terminal is not None:
            agent_end, command_end = pair(_open_terminal(terminals))
            _resize(agent_end, terminal)
            process = await start(streams=(command_end, command_end, command_end), terminal=True)
            exec_session = ProcessExecSession(process, agent_end, {agent_end: STDOUT}, is_terminal=True)
        else:
            input_end, stdin = pair(os.pipe()[::-1])
            output_end, stdout = pair(os.pipe())
            errors_end, stderr = pair(os.pipe())
            process = await start(streams=(stdin, stdout, stderr), terminal=False)
            exec_session = ProcessExecSession(
                process, input_end, {output_end: STDOUT, errors_end: STDERR}, is_terminal=False
            )
        agent_ends.pop_all()
    return exec_session


def _open_terminal(terminals: str | None) -> tuple[int, int]:
    """Return both ends of a new terminal; only one among the workload's own has a name there."""
    flags = os.O_RDWR | os.O_NOCTTY | os.O_CLOEXEC
    if terminals is not None:
        with contextlib.suppress(OSError), contextlib.ExitStack() as opened:
            agent_end = os.open(f"{terminals}/ptmx", flags | os.O_NOFOLLOW)
            opened.callback(os.close, agent_end)
            fcntl.ioctl(agent_end, _TIOCSPTLCK, struct.pack("i", 0))
            command_end = fcntl.ioctl(agent_end, _TIOCGPTPEER, flags)
            opened.pop_all()
            return agent_end, command_end
    return os.openpty()


class ProcessExecSession:
    """An interactive command beside a process."""

    def __init__(
        self, process: Started, input_end: int, outputs: dict[int, int], *, is_terminal: bool
    ) -> None:
        """Watch ``process``, which reads from ``input_end``; ``outputs`` maps descriptors to its streams."""
        self._process = process
        self._input: int | None = input_end
        self._outputs = outputs
        self._is_terminal = is_terminal
        self._loop = asyncio.get_running_loop()
        self._ended: asyncio.Future[Exit] = self._loop.create_future()
        self._loop.add_reader(process.exit_fd, self._on_exit)

    async def stream_output(self, on_output: Callable[[int, bytes], Awaitable[None]]) -> Exit:
        """Pass all output to ``on_output``, by stream, and return how the command ended."""
        copies = (self._copy(descriptor, stream, on_output) for descriptor, stream in self._outputs.items())
        await asyncio.gather(*copies)
        return await asyncio.shield(self._ended)

    async def _copy(
        self, descriptor: int, stream: int, on_output: Callable[[int, bytes], Awaitable[None]]
    ) -> None:
        while True:
            try:
                data = os.read(descriptor, _READ_BYTES)
            except BlockingIOError:
                if not await self._has_more(descriptor):
                    return
                continue
            except OSError:  # the other end of the terminal is closed
                return
            if not data:
                return
            await on_output(stream, data)

    async def _has_more(self, descriptor: int) -> bool:
        """Wait for data; return false after the command's end, even if another process holds the pipe."""
        readable: asyncio.Future[None] = self._loop.create_future()
        self._loop.add_reader(descriptor, _settle, readable)
        try:
            either: tuple[asyncio.Future[Any], ...] = (readable, self._ended)
            await asyncio.wait(either, return_when=asyncio.FIRST_COMPLETED)
            if not readable.done():
                await asyncio.wait([readable], timeout=_QUIET_S)
            return readable.done()
        finally:
            self._loop.remove_reader(descriptor)

    async def write(self, data: bytes) -> None:
        """Send input to the command; empty ``data`` closes its input."""
        if self._input is None:
            return
        if not data:
            if self._is_terminal:
                data = termios.tcgetattr(self._input)[6][termios.VEOF]
            else:
                self._close_input()
                return
        rest = memoryview(data)
        while rest and self._input is not None:
            try:
                rest = rest[os.write(self._input, rest) :]
            except BlockingIOError:
                await self._until_writable(self._input)
            except OSError:  # the command has closed its input
                return

    async def _until_writable(self, descriptor: int) -> None:
        writable: asyncio.Future[None] = self._loop.create_future()
        self._loop.add_writer(descriptor, _settle, writable)
        try:
            await writable
        finally:
            self._loop.remove_writer(descriptor)

    async def resize(self, size: Size) -> None:
        """Change the size of the command's terminal."""
        if self._is_terminal and self._input is not None:
            _resize(self._input, size)

    def kill(self) -> None:
        """Kill the command with all processes of its session."""
        self._process.signal(_SIGKILL)

    async def close(self) -> None:
        """Kill the command if it still runs, and close its descriptors."""
        self.kill()
        await asyncio.shield(self._ended)
        if not self._is_terminal:
            self._close_input()
        for descriptor in self._outputs:
            os.close(descriptor)
        self._input, self._outputs = None, {}

    def _close_input(self) -> None:
        if self._input is not None:
            os.close(self._input)
            self._input = None

    def _on_exit(self) -> None:
        status = self._process.poll()
        if status is not None:
            self._loop.remove_reader(self._process.exit_fd)
            self._ended.set_result(Exit(*status))


def _settle(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


def _resize(terminal: int, size: Size) -> None:
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", size.rows, size.columns, 0, 0))
