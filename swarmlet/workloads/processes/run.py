"""A running process, leader of its session: its output, its end and the commands beside it."""

from __future__ import annotations

import asyncio
import math
import os
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING

from swarmlet import _native
from swarmlet.model.spec import HealthCheck
from swarmlet.workloads.driver_protocol import ExecSession, Measure
from swarmlet.workloads.exit_reasons import Exit, Hint
from swarmlet.workloads.hints import what_lacks
from swarmlet.workloads.lifecycle.replica import Sight
from swarmlet.workloads.logs.output import STDERR, STDOUT, LogBuffer
from swarmlet.workloads.logs.output_rate import Pace

if TYPE_CHECKING:
    from swarmlet.model.exec_frames import Size

SIGTERM = 15
SIGKILL = 9
SIGCONT = 18
SIGSTOP = 19
#: Bytes read of a pipe at once.
_READ_BYTES = 64 * 1024
#: Most bytes to read from the pipes of an ended process; the buffer holds no more.
_REST_BYTES = 1024 * 1024
#: Bytes at the end of its output that are searched for the reason of a failure.
_LAST_BYTES = 4096
_TERMINALS = "/dev/pts"

#: Processes and threads that a workload may have.
MOST_PROCESSES = 256
TOO_MANY = f"the workload reached the limit of {MOST_PROCESSES} processes and threads"

#: Explains why a process may have failed; reads the disk.
FindHint = Callable[[], str]
Beside = Callable[..., Awaitable[_native.Process]]


class _Pipe:
    """Copies one pipe of a process into a buffer at a limited speed."""

    def __init__(self, fd: int, stream: int, buffer: LogBuffer) -> None:
        self._fd = fd
        self._stream = stream
        self._buffer = buffer
        self._pace = Pace()
        self._loop = asyncio.get_running_loop()
        self._resume: asyncio.TimerHandle | None = None
        self._open = True
        self._listens = False

    def listen(self) -> None:
        """Copy all further output."""
        self._listens = True
        self._loop.add_reader(self._fd, self._on_readable)

    def _on_readable(self) -> None:
        size = self._read()
        if size is None:
            return
        now = self._loop.time()
        pause = self._pace.spend(size, now) or self._buffer.pause(now)
        if pause > 0:
            # The pipe fills and the workload waits, which is intended.
            self._loop.remove_reader(self._fd)
            self._resume = self._loop.call_later(pause, self._go_on)

    def _go_on(self) -> None:
        if pause := self._buffer.pause(self._loop.time()):
            self._resume = self._loop.call_later(pause, self._go_on)
        else:
            self.listen()

    def _read(self) -> int | None:
        """Read once; return the number of bytes, ``None`` when there are none now or at the end."""
        try:
            data = os.read(self._fd, _READ_BYTES)
        except BlockingIOError:
            return None
        except OSError:
            data = b""
        if not data:
            self.close()
            return None
        self._buffer.append(self._stream, data)
        return len(data)

    def finish(self) -> None:
        """Read the rest and close the pipe, even if another process holds the other end."""
        left = _REST_BYTES
        while self._open and left > 0:
            size = self._read()
            if size is None:
                break
            left -= size
        self.close()

    def close(self) -> None:
        """Stop reading; idempotent."""
        if not self._open:
            return
        self._open = False
        if self._resume is not None:
            self._resume.cancel()
        if self._listens:
            self._loop.remove_reader(self._fd)
        os.close(self._fd)


class ProcessRun:
    """A running process, leader of its session."""

    def __init__(  # noqa: PLR0913 - its properties
        self,
        process: _native.Process,
        buffer: LogBuffer,
        note: str,
        *,
        limited: bool,
        hint: FindHint | None = None,
        port: int | None = None,
        beside: Beside | None = None,
    ) -> None:
        """Watch ``process``; ``limited`` says that its memory has a limit, which may cause a SIGKILL.

        ``hint`` explains a failure of the process; it runs on a thread when no other reason is known.
        ``beside`` starts a command within the same limits.
        """
        self.note, self.is_warning = note, False
        self.port = port
        self.paused_until = 0.0
        self.sight = Sight.WATCHED
        self.on_sight: Callable[[], None] = lambda: None
        self.image_check: HealthCheck | None = None
        self._beside = beside
        self._buffer = buffer
        self._began = buffer.end
        self._hint = hint
        self._limited = limited
        self.process = process
        self._loop = asyncio.get_running_loop()
        self.ended: asyncio.Future[Exit] = self._loop.create_future()
        self._pipes = (_Pipe(process.stdout_fd, STDOUT, buffer), _Pipe(process.stderr_fd, STDERR, buffer))
        status = process.poll()
        if status is not None:  # short tasks end before the agent listens
            self._end(status)
            return
        for pipe in self._pipes:
            pipe.listen()
        self._loop.add_reader(process.exit_fd, self._on_exit)

    async def wait(self) -> Exit:
        """Return how the process ended, once its output was read."""
        return self.ended.result() if self.ended.done() else await asyncio.shield(self.ended)

    async def address(self, port: int, *, udp: bool = False) -> tuple[str, int]:  # noqa: ARG002 - all alike
        """Return the port at the loopback address, at which this machine reaches its processes."""
        return "127.0.0.1", port

    async def try_inside(self, command: tuple[str, ...], buffer: LogBuffer) -> Exit:
        """Run a command as the same user, in the same control group and directories, under the same rules."""
        if self._beside is None:
            raise RuntimeError("it was started without a way to be joined")
        guest = ProcessRun(await self._beside(list(command)), buffer, "", limited=False)
        try:
            return await guest.wait()
        finally:
            await guest.kill()  # does nothing after the command's end

    async def used(self, measure: Callable[[int], Measure | None]) -> Measure | None:
        """Return the usage of the process, with all others in its control group."""
        return measure(self.process.pid)

    async def exec_session(self, command: tuple[str, ...], terminal: Size | None) -> ExecSession:
        """Run an interactive command, as :meth:`try_inside`."""
        from swarmlet.workloads.processes import exec_session  # noqa: PLC0415 - rarely needed

        if self._beside is None:
            raise RuntimeError("it was started without a way to be joined")
        start = partial(self._beside, list(command), by_itself=True)
        own = f"/proc/{self.process.pid}/root{_TERMINALS}" if _TERMINALS in self.process.places else None
        return await exec_session.begin(start, terminal, own)

    async def watch_dns(self, seen: Callable[[tuple[str, ...]], None]) -> None:
        """Do nothing: a process reads the node's own list of DNS servers."""

    async def pause(self) -> None:
        """Stop the whole session of the process."""
        self.paused_until = math.inf
        self.process.signal(SIGSTOP)

    async def resume(self) -> None:
        """Continue the session of the process, if it was stopped."""
        if self.paused_until == math.inf:
            self.process.signal(SIGCONT)
            self.paused_until = self._loop.time()

    async def terminate(self) -> None:
        """Send SIGTERM to the whole session of the process."""
        self.process.signal(SIGTERM)
        await self.resume()

    async def kill(self) -> None:
        """Send SIGKILL to the whole session of the process."""
        self.process.signal(SIGKILL)

    def _on_exit(self) -> None:
        status = self.process.poll()
        if status is not None:
            self._loop.remove_reader(self.process.exit_fd)
            self._end(status)

    def _end(self, status: tuple[int | None, int | None]) -> None:
        for pipe in self._pipes:
            pipe.finish()
        code, signal = status
        detail = "the process exited with an unknown status" if code is None and signal is None else ""
        out_of_memory = self.process.out_of_memory if self._limited else bool(self.process.out_of_memory)
        outcome = Exit(code, signal, out_of_memory, detail)
        if self.process.out_of_processes:
            self._tell(outcome, Hint(TOO_MANY))
        elif code and (lacks := what_lacks(self._last_output())).text:
            self._tell(outcome, lacks)
        elif code and self._hint is not None:
            looking = self._loop.run_in_executor(None, self._hint)
            looking.add_done_callback(lambda finished: self._tell(outcome, Hint(_result(finished))))
        else:
            self._tell(outcome, Hint())

    def _last_output(self) -> bytes:
        return self._buffer.data(max(self._began, self._buffer.end - _LAST_BYTES))

    def _tell(self, outcome: Exit, hint: Hint) -> None:
        if not self.ended.done():
            self.ended.set_result(outcome._replace(hint=hint))


def _result(hint: asyncio.Future[str]) -> str:
    """Return a hint, or an empty text when the search for it failed."""
    return "" if hint.cancelled() or hint.exception() else hint.result()
