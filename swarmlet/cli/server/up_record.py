"""Records the processes that ``up`` keeps running, so that ``down`` and the next ``up`` find them.

A process is identified by pid, start and boot, so that a pid that another process has by now is never
mistaken for one of these. The children also end by themselves when ``up`` is killed
(:func:`end_with_parent`); the record is for children that end slowly, or that the kernel cannot signal.
"""

from __future__ import annotations

import contextlib
import errno
import os
import signal
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple

from swarmlet.client.admin_socket import check_directory
from swarmlet.clock import boot_id
from swarmlet.errors import Code, error, unfinished

#: Seconds for a process to end after a signal.
STOP_TIMEOUT_S: Final = 12.0
_KEEPER: Final = "up"
_PR_SET_PDEATHSIG: Final = 1
_START_FIELD: Final = 19  # of those behind the command's name in /proc/PID/stat; proc(5) counts it as 22


class ProcessRecord(NamedTuple):
    """One process: its role, and its identity."""

    name: str
    pid: int
    started: str  # clock ticks since boot, as the kernel says it

    @property
    def alive(self) -> bool:
        """Whether this very process still runs."""
        return started(self.pid) == self.started


def started(pid: int) -> str:
    """Return when a process was started, in the kernel's ticks; empty when it is gone or a zombie."""
    try:
        with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as file:  # noqa: PTH123
            fields = file.read().rpartition(")")[2].split()
    except OSError:
        return ""
    return "" if len(fields) <= _START_FIELD or fields[0] in "ZX" else fields[_START_FIELD]


class Record:
    """The file ``up.pid`` of a cluster's directory."""

    def __init__(self, directory: str) -> None:
        self.directory = directory
        self.path = f"{directory}/up.pid"

    def check(self) -> None:
        """Refuse a cluster that another process keeps running.

        Raises:
            SwarmletError: ``SWL-306``; ``SWL-301`` when this is no directory.
        """
        check_directory(self.directory)
        if (pid := self.keeper()) is not None:
            raise error(Code.ALREADY_RUNNING, program="stratoswarm up", path=self.directory, pid=str(pid))

    def keeper(self) -> int | None:
        """Return the process that keeps the cluster running, if one does."""
        return next((entry.pid for entry in self._read() if entry.name == _KEEPER and entry.alive), None)

    def write(self, children: Iterable[tuple[str, int]]) -> None:
        """Record this process as the one that keeps the cluster running, and its children by name and pid.

        Raises:
            SwarmletError: ``SWL-301``, ``SWL-302``.
        """
        processes = [(_KEEPER, os.getpid()), *children]
        lines = [_boot(), *(f"{name} {pid} {started(pid)}" for name, pid in processes)]
        draft = f"{self.path}.new"
        with writing(self.directory):
            with contextlib.suppress(FileNotFoundError):
                os.unlink(draft)  # noqa: PTH108
            handle = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW, 0o600)
            with os.fdopen(handle, "w") as file:
                file.write("\n".join(lines) + "\n")
            os.rename(draft, self.path)  # noqa: PTH104

    def remove(self) -> None:
        """Remove the record; one that cannot be removed names processes that are gone, and is ignored."""
        with contextlib.suppress(OSError):
            os.unlink(self.path)  # noqa: PTH108

    def stop(self) -> None:
        """End the process that keeps the cluster running, or each child when that process is gone.

        Raises:
            SwarmletError: ``SWL-700`` when nothing is up, ``SWL-205`` when it does not end, ``SWL-301`` when
                this is no directory.
        """
        check_directory(self.directory)
        entries = self._read()
        keeper = next((entry for entry in entries if entry.name == _KEEPER and entry.alive), None)
        if keeper is None:
            if not self.end_leftovers():
                raise error(Code.COORDINATOR_NOT_RUNNING, path=self.path, detail="no cluster is running")
            return
        _signal(keeper, signal.SIGTERM)
        most_s = (len(entries) - 1) * STOP_TIMEOUT_S + 2
        if not _gone(keeper, most_s):
            raise unfinished("stopping", most_s)

    def end_leftovers(self) -> list[str]:
        """End the processes that a killed ``up`` left running; return their names, last started first."""
        leftovers = [entry for entry in reversed(self._read()) if entry.name != _KEEPER and entry.alive]
        for entry in leftovers:
            _signal(entry, signal.SIGTERM)
            if not _gone(entry, STOP_TIMEOUT_S):
                _signal(entry, signal.SIGKILL)
                _gone(entry, STOP_TIMEOUT_S)
        self.remove()
        return [f"{entry.name} (process {entry.pid})" for entry in leftovers]

    def _read(self) -> list[ProcessRecord]:
        """Return the entries of the file; none of an earlier boot, or of a file with another content."""
        try:
            with open(self.path, encoding="utf-8", errors="replace") as file:  # noqa: PTH123
                boot, *lines = file.read(4096).splitlines() or [""]
        except OSError:
            return []
        if boot != _boot():
            return []
        rows = [line.split() for line in lines]
        return [
            ProcessRecord(row[0], int(row[1]), row[2])
            for row in rows
            if len(row) == 3 and row[1].isascii() and row[1].isdigit()
        ]


@contextlib.contextmanager
def writing(directory: str) -> Iterator[None]:
    """Turn a system error of a file in ``directory`` into an error of the catalogue."""
    try:
        yield
    except OSError as failure:
        if failure.errno in (errno.ENOSPC, errno.EDQUOT):
            raise error(Code.DISK_FULL, path=directory) from None
        raise error(Code.DATA_DIR_UNWRITABLE, path=directory, detail=failure.strerror or "?") from None


def end_with_parent() -> Callable[[], None] | None:
    """Return the function that makes a child end when this process is killed; the child calls it first.

    ``None`` where the interpreter cannot ask the kernel for that (prctl(2), ``PR_SET_PDEATHSIG``).
    """
    try:
        import ctypes  # noqa: PLC0415 - only where children are kept

        prctl = ctypes.CDLL(None, use_errno=True).prctl
    except (ImportError, OSError, AttributeError):
        return None
    parent = os.getpid()

    def tie() -> None:
        prctl(_PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGTERM), 0, 0, 0)
        if os.getppid() != parent:  # the parent was killed before the call
            os._exit(1)

    return tie


def _boot() -> str:
    return boot_id() or "unknown"


def _signal(entry: ProcessRecord, number: signal.Signals) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.kill(entry.pid, number)


def _gone(entry: ProcessRecord, within_s: float) -> bool:
    until = time.monotonic() + within_s
    while entry.alive:
        if time.monotonic() > until:
            return False
        time.sleep(0.05)
    return True
