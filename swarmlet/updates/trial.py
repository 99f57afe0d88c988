"""Runs a new version as a child of the installed one, until it has connected and gone on, or has failed.

So the way back needs nothing of the new version, and no service manager. After a trial that went well this
process gives way: systemd takes the child as the service's main process; anywhere else the launcher waits for
it, without an interpreter (``image/launcher/waiter.c``). The Python agent has ``system/waiter.py`` for that.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
import socket
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from types import FrameType
from typing import Final, NamedTuple, NoReturn

from swarmlet.config.notify import Notifier
from swarmlet.model.updates import SETTLE_S
from swarmlet.signals import asking_to_end
from swarmlet.system import installation
from swarmlet.updates.parent import CONNECTED, RELEASED
from swarmlet.updates.store import ending_of

#: Seconds between two looks at the child, and seconds in which it has to end when it is asked to.
_LOOK_S: Final = 0.1
_END_S: Final = 25.0


class Failure(NamedTuple):
    """Why a version is not kept. With an ``exit_code`` this process was asked to end, and does so too."""

    reason: str
    exit_code: int | None = None


class Child:
    """A version on trial."""

    def __init__(self, path: Path, program: str, arguments: Sequence[str]) -> None:
        """Start the file ``path`` of ``program``.

        Raises:
            OSError: It could not be started.
        """
        self._notifier = Notifier.of_this_process()
        self._is_asked_to_end = False
        self._code: int | None = None
        self._handlers = {number: signal.signal(number, self._on_signal) for number in asking_to_end()}
        self._line, theirs = socket.socketpair()
        with theirs:
            theirs.set_inheritable(True)
            environment = installation.environment_of_update(program, theirs.fileno())
            try:
                self._pid = os.posix_spawn(path, [str(path), *arguments], environment)
            except OSError:
                self.close()
                raise

    def close(self) -> None:
        """Undo what the start did to this process, once the child has ended."""
        self._line.close()
        for number, handler in self._handlers.items():
            signal.signal(number, handler)

    def judge(self, limit_s: float) -> Failure | None:
        """Wait for the end of the trial; return nothing if the version is good, else end it and say why."""
        self._notifier.ready("a new version is on probation")
        until, has_connected = time.monotonic() + limit_s, False
        while time.monotonic() < until:
            if self._pause() and not has_connected:
                until, has_connected = time.monotonic() + SETTLE_S, True
            if self._is_asked_to_end:
                code = self.end()
                return Failure(
                    "the new version was stopped during its test run", code if code >= 0 else 128 - code
                )
            if self._code is not None:
                when = "right after it connected" if has_connected else "before it connected"
                return Failure(f"{ending_of(self._code)} {when}")
        if has_connected:
            return None
        self.end()
        return Failure(f"the new version did not connect within {limit_s:g} s")

    def end(self) -> int:
        """End the child, by force if it takes too long; return its exit code."""
        until = time.monotonic() + _END_S
        if self._code is None:
            os.kill(self._pid, signal.SIGTERM)
        while self._code is None:
            if time.monotonic() > until:
                os.kill(self._pid, signal.SIGKILL)
            self._pause()
        return self._code

    def give_way(self, program: str, arguments: Sequence[str]) -> NoReturn:
        """Leave the child running, and end this interpreter."""
        # The waiter takes signals that come from now on.
        signal.pthread_sigmask(signal.SIG_BLOCK, asking_to_end())
        if self._is_asked_to_end:
            os.kill(self._pid, signal.SIGTERM)
        sys.stderr.flush()
        if self._notifier.hand_to(self._pid):
            with contextlib.suppress(OSError):
                self._line.send(RELEASED)
            os._exit(0)
        self._line.set_inheritable(True)
        installation.start_installed(program, arguments, wait_for=(self._pid, self._line.fileno()))

    def _pause(self) -> bool:
        """Wait a moment and reap children; return whether the child has said that it is connected."""
        self._notifier.alive()
        said = b""
        if select.select([self._line], [], [], _LOOK_S)[0]:
            with contextlib.suppress(OSError):
                said = self._line.recv(1)
            if not said:  # the child is ending
                time.sleep(_LOOK_S)
        with contextlib.suppress(ChildProcessError):  # process 1 of a container also gets orphans
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                if ended[0] == self._pid:
                    self._code = os.waitstatus_to_exitcode(ended[1])
        return said == CONNECTED

    def _on_signal(self, _number: int, _frame: FrameType | None) -> None:
        self._is_asked_to_end = True
