"""Reads a process' memory, processor time and written bytes from the kernel, and talks to one by lines."""

from __future__ import annotations

import contextlib
import os
import resource
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

MB = 1e6
#: The kind of clock that counts what a process ran (``CPUCLOCK_SCHED``, linux/posix-timers.h).
_CPUCLOCK_SCHED = 2
_TICKS = os.sysconf("SC_CLK_TCK")


def resident(pid: int) -> int:
    """Return the resident memory of a process, in bytes."""
    return _kilobytes(pid, "VmRSS") * 1024


def private(pid: int) -> int:
    """Return the resident bytes of a process that are no pages of files, which the kernel may drop."""
    return _kilobytes(pid, "RssAnon") * 1024


def resident_peak(pid: int) -> int:
    """Return the most resident memory a process ever had, in bytes."""
    return _kilobytes(pid, "VmHWM") * 1024


def cpu_seconds(pid: int) -> float:
    """Return the processor time a process used so far, all threads, user and system.

    It is the clock of clock_getcpuclockid(3), which counts nanoseconds where /proc counts ticks.
    """
    return time.clock_gettime((~pid << 3) | _CPUCLOCK_SCHED)


def thread_seconds(pid: int, name: str) -> float:
    """Return the processor time of a process' threads of one name."""
    threads = (
        comm.parent for comm in Path(f"/proc/{pid}/task").glob("*/comm") if comm.read_text() == f"{name}\n"
    )
    return sum(int((thread / "schedstat").read_text().split()[0]) for thread in threads) / 1e9


def wanted_seconds(pid: int, but: str) -> float:
    """Return for how long the threads of a process, ``but`` those of one name, ran or waited for a processor.

    Where others have the processors, one that has much to do is told from an idle one by this alone.
    """
    names = (comm for comm in Path(f"/proc/{pid}/task").glob("*/comm") if comm.read_text() != f"{but}\n")
    spans = (comm.with_name("schedstat").read_text().split() for comm in names)
    return sum(int(ran) + int(waited) for ran, waited, _ in spans) / 1e9


def family_cpu_seconds(pid: int) -> float:
    """Return the processor time of a process and of all that it started, ended and waited for or running.

    Counted in ticks of 10 ms: for what takes seconds.
    """
    used: dict[int, float] = {}
    children: dict[int, list[int]] = {}
    for stat in Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = stat.read_text().rpartition(")")[2].split()
        except OSError:
            continue  # it ended meanwhile
        child = int(stat.parent.name)
        children.setdefault(int(fields[1]), []).append(child)
        # utime, stime, cutime and cstime of proc(5)
        used[child] = sum(map(int, fields[11:15])) / _TICKS
    total, family = 0.0, [pid]
    while family:
        one = family.pop()
        total += used.get(one, 0.0)
        family += children.get(one, [])
    return total


def written(pid: int) -> int:
    """Return the bytes a process caused to be written to storage so far (``write_bytes``, proc(5))."""
    lines = Path(f"/proc/{pid}/io").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("write_bytes:"))


def raise_limits() -> None:
    """Let this process and its children open as many files as the system allows."""
    _soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


def most_connections(wanted: int) -> int:
    """Return how many connections one process may have, at most ``wanted``; each end is in another one."""
    _soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    return wanted if hard == resource.RLIM_INFINITY else min(wanted, hard - 512)


@contextlib.contextmanager
def dialogue(words: Sequence[str], errors: int | None = None) -> Iterator[Callable[[object], str]]:
    """Start a program that ends with its input; yield what writes a line to it and returns its answer."""
    pipe = subprocess.PIPE
    with subprocess.Popen(words, stdin=pipe, stdout=pipe, stderr=errors, text=True) as process:

        def ask(question: object) -> str:
            print(question, file=process.stdin, flush=True)
            if not (answer := process.stdout.readline()):
                raise RuntimeError(f"{words} has ended")
            return answer

        yield ask


class Meter:
    """Processor time of a process over a stretch of time."""

    def __init__(self, pid: int) -> None:
        self._pid = pid
        self._began = time.perf_counter()
        self._cpu = cpu_seconds(pid)

    def read(self) -> tuple[float, float]:
        """Return seconds passed and processor seconds used since the beginning."""
        return time.perf_counter() - self._began, cpu_seconds(self._pid) - self._cpu


def _kilobytes(pid: int, field: str) -> int:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(f"{field}:"))
