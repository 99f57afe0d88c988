"""Counts what a real program does: its calls by ``counted.py``, its system calls by strace."""

from __future__ import annotations

import re
import signal
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

from tests.fakes.waiting import eventually
from tests.integration.harness import Running

#: System calls whose number depends on how threads and processes take turns, and on the allocator.
_UNSTEADY = (
    "futex,getpid,?epoll_wait,epoll_pwait,?poll,ppoll,sched_yield,clock_gettime,clock_nanosleep,restart_syscall,"
    "brk,?mmap,?mmap2,munmap,mremap,mprotect,madvise"
)
_CALL = re.compile(r"^\d+ +(\w+)\((.*)", re.MULTILINE)
_MAKING = frozenset({"mkdir", "mkdirat", "symlink", "symlinkat", "link", "linkat", "creat"})
#: Paths that depend on the machine and the test's place (control groups, mount points), our own file, and
#: SQLite's log, which each reading thread opens with O_CREAT at its first read.
_ASIDE = re.compile(r'"/sys/|"/proc/|/work/[^/]+/tmp/|\.calls"|\.db-wal"')
#: What the coordinator saves on timers: the measurements of nodes every 30 s, and the epoch of the mesh. On a
#: busy machine each try of a test is long enough to include one.
_ON_TIMERS = re.compile(r'/history(/hour)?(/[\d.]+)?"|/mesh-epoch\.new"')
_COUNTED = Path(__file__).with_name("counted.py")
_SYNCS = frozenset({"fsync", "fdatasync"})


class Counts(NamedTuple):
    """Calls of functions, system calls, files and directories made, syncs to disk, and modules imported."""

    calls: float = 0
    system_calls: float = 0
    files: float = 0
    syncs: float = 0
    modules: float = 0

    def each(self, many: int) -> Counts:
        """Return the share of one of ``many``."""
        return Counts(*(round(count / many, 2) for count in self))


def least(tries: Iterable[Counts]) -> Counts:
    """Return the least of each count: timers and a busy machine only add to them."""
    return Counts(*map(min, zip(*tries, strict=True)))


def _counts_as_file(system_call: str, arguments: str) -> bool:
    creates = system_call in _MAKING or "O_CREAT" in arguments
    return creates and not _ASIDE.search(arguments) and not _ON_TIMERS.search(arguments)


class Counter:
    """The counts of one program and of all that it starts; ``words`` start the program."""

    def __init__(
        self, directory: Path, name: str, program: str, python: Sequence[str] = (sys.executable,)
    ) -> None:
        self._calls, self._trace = directory / f"{name}.calls", directory / f"{name}.trace"
        self._calls.write_text("")
        self._before, self._offset = (0, 0), 0
        self.words = (
            "strace", "-D", "-f", "-qq", "-s", "0", "-e", f"trace=!{_UNSTEADY}", "-e", "signal=none",
            "-o", str(self._trace), *python, str(_COUNTED), str(self._calls), program,
        )  # fmt: skip

    def seen(self, system_call: str) -> int:
        """Return how often a system call has succeeded since the last :meth:`take`."""
        return len(re.findall(rf"^\d+ +(?:<\.\.\. )?{system_call}\b.* = 0$", self._traced(), re.MULTILINE))

    def take(self, running: Running | None = None) -> Counts:
        """Return the counts since the last call, of a program that is ``running`` or has ended."""
        traced = self._traced()
        if running is not None:
            told = self._calls.stat().st_size
            running.process.send_signal(signal.SIGURG)
            eventually(lambda: self._calls.stat().st_size > told, "the program telling its counts")
        calls, modules = map(int, self._calls.read_text().split()[-2:])
        made = _CALL.findall(traced)
        counts = Counts(
            calls - self._before[0],
            len(made),
            sum(_counts_as_file(*call) for call in made),
            sum(name in _SYNCS for name, _ in made),
            modules - self._before[1],
        )
        self._before, self._offset = (calls, modules), self._trace.stat().st_size
        return counts

    def _traced(self) -> str:
        with self._trace.open("rb") as file:
            file.seek(self._offset)
            return file.read().decode(errors="replace")
