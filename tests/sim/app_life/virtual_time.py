"""Virtual time for a program with sockets and threads: it passes only while all of them wait."""

from __future__ import annotations

import asyncio
import contextlib
import os
import selectors
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from typing import Any

import pytest

from tests.sim.clockwork import Clockwork
from tests.sim.supervised import VirtualLoop

#: A thread can be mistaken for one that waits. It is then late by this many seconds, as on a busy machine.
_LONGEST_JUMP_S = 1.0


class Killed(BaseException):
    """Ends a command at its next pause."""


class Time(Clockwork):
    """The clock of every machine. It begins at the real time, which certificates need."""

    def __init__(self) -> None:
        super().__init__(0)
        self._began_ms = time.time_ns() // 1_000_000

    def boot(self) -> float:
        return self.now

    def wall_ms(self) -> int:
        return self._began_ms + int(self.now * 1000)


class _PatientSelector(selectors.PollSelector):
    """Jumps to the next timer once no descriptor is ready and no thread works."""

    def __init__(self, clock: Time) -> None:
        super().__init__()
        self._clock = clock

    def select(self, timeout=None):
        quiet = 0
        while not (ready := super().select(0)) and timeout != 0:
            # One thread may wake another between two looks at them.
            if quiet == 2:
                self._clock.now += min(timeout, _LONGEST_JUMP_S)
                break
            quiet = quiet + 1 if _are_threads_asleep() else 0
            if not quiet:
                super().select(0.001)
        return ready


def _are_threads_asleep() -> bool:
    own = threading.current_thread()
    for thread in threading.enumerate():
        if thread is own or getattr(thread, "is_paused", False):
            continue
        try:
            file = os.open(f"/proc/self/task/{thread.native_id}/stat", os.O_RDONLY)
        except OSError:  # it is starting or ending
            return False
        try:
            if os.read(file, 512).rpartition(b") ")[2][:1] != b"S":
                return False
        except OSError:
            return False
        finally:
            os.close(file)
    return True


class ThreadedLoop(VirtualLoop):
    """A virtual loop that serves real descriptors, and waits for threads."""

    def __init__(self, clock: Time) -> None:
        asyncio.SelectorEventLoop.__init__(self, _PatientSelector(clock))
        self.time = clock.boot
        self._clock_resolution = 1e-6  # after some days, a nanosecond is lost in rounding

    async def _accept_connection2(self, factory, connection, extra, context=None, server=None, *rest) -> None:
        """Close a connection whose server has just ended, as the death of its process would."""
        if server.is_serving():
            await super()._accept_connection2(factory, connection, extra, context, server, *rest)
        else:
            connection.close()


class Command(threading.Thread):
    """Blocking code on a thread whose ``time.sleep``, ``time.monotonic`` and ``time.time`` are virtual."""

    #: Pauses are at least this long, so that a command asks less often.
    LEAST_PAUSE_S = 1.0

    def __init__(self, loop: ThreadedLoop, clock: Time, work: Callable[[], int]) -> None:
        super().__init__(daemon=True)
        self.loop, self.clock, self._work = loop, clock, work
        self.is_paused = self.is_killed = False
        self.output: list[str] = []
        #: Its exit code; ``None`` if it was killed.
        self.ended: Future[int | None] = Future()

    def run(self) -> None:
        try:
            self.ended.set_result(self._work())
        except Killed:
            self.ended.set_result(None)
        except BaseException as failure:  # noqa: BLE001 - the test raises it
            self.ended.set_exception(failure)

    def sleep(self, seconds: float) -> None:
        woken = threading.Event()

        def wake() -> None:
            self.is_paused = False
            woken.set()

        def pause() -> None:
            self.is_paused = True
            self.loop.call_later(max(seconds, self.LEAST_PAUSE_S), wake)

        if seconds and not self.is_killed:
            self.loop.call_soon_threadsafe(pause)
            woken.wait()
        if self.is_killed:
            raise Killed


class _Output:
    """Stands for a standard stream, and keeps what commands write to it."""

    def __init__(self, stream: Any) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        if isinstance(thread := threading.current_thread(), Command):
            thread.output.append(text)
            return len(text)
        return self._stream.write(text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


@contextlib.contextmanager
def redirect_commands(patch: pytest.MonkeyPatch) -> Iterator[None]:
    """Give each :class:`Command` its own time and output; other threads keep the real ones."""

    def redirect(name: str, virtual: Callable[..., Any]) -> None:
        real = getattr(time, name)

        def choose(*arguments: Any) -> Any:
            thread = threading.current_thread()
            return virtual(thread, *arguments) if isinstance(thread, Command) else real(*arguments)

        patch.setattr(time, name, choose)

    redirect("sleep", Command.sleep)
    redirect("monotonic", lambda command: command.clock.boot())
    redirect("time", lambda command: command.clock.wall_ms() / 1000)
    with contextlib.redirect_stdout(_Output(sys.stdout)), contextlib.redirect_stderr(_Output(sys.stderr)):
        yield
