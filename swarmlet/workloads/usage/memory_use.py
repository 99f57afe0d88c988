"""Measures the memory of process workloads that have no control group, from /proc (proc(5)). Blocks.

A process belongs to a workload when it has the workload's mark (``native/host/src/mark.rs``), which stays
in a new session too, or else when it is in the workload's session. Pages of files do not count: the kernel
can drop them. Shared memory counts also where no process has mapped it.
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from swarmlet.system.port_holders import holds
from swarmlet.workloads.usage.measurement import read_text

_MARK: Final = re.compile(r"^Max file locks +(\d+ +\d+)", re.MULTILINE)
#: Lines of ``status`` (resident) and of ``smaps_rollup`` (proportional), with and without shared memory.
_MAPPED: Final = re.compile(r"^(?:Rss|Pss_)(?:Anon|Shmem):\s+(\d+)", re.MULTILINE)
_PRIVATE: Final = re.compile(r"^(?:Rss|Pss_)Anon:\s+(\d+)", re.MULTILINE)
_SHARED: Final = "/dev/shm"  # noqa: S108 - measured, not used
#: The kernel's flag of a process that was forked and has run no other program since (``PF_FORKNOEXEC``).
_FORKED: Final = 0x40


class _Member(NamedTuple):
    workload: str
    #: The process with which it may share pages since a fork; 0 for none.
    forked_from: int
    resident_mb: float


def megabytes(leaders: Mapping[str, int], *, exact: bool = False) -> dict[str, float]:
    """Return the memory of each workload in 10^6 bytes.

    Args:
        leaders: The first process of each workload, by its name.
        exact: Count a page once that several processes share. The kernel then walks over all their pages.
    """
    members = _members(leaders)
    segments = [line.split() for line in read_text("/proc/sysvipc/shm").splitlines()[1:]]
    used = {}
    for name, leader in leaders.items():
        pids = [pid for pid, member in members.items() if member.workload == name]
        shared = _held_open(pids, "/memfd:") + _in_own_shm(leader)
        shared += sum(int(segment[14]) for segment in segments if int(segment[4]) in pids)  # rss, cpid
        if not exact:
            used[name] = sum(members[pid].resident_mb for pid in pids) + shared / 1e6
            continue
        # Mapped pages are in both sums, so the larger one counts.
        private = sum(_own_part(pid, members, _PRIVATE) for pid in pids) if shared else 0.0
        used[name] = max(sum(_own_part(pid, members) for pid in pids), private + shared / 1e6)
    return used


def unnamed_bytes(leaders: Mapping[str, int], disk: int) -> dict[str, int]:
    """Return the bytes of deleted files that each workload holds open on the device number ``disk``."""
    members = _members(leaders)
    return {
        name: _held_open((pid for pid, member in members.items() if member.workload == name), "/", disk)
        for name in leaders
    }


def holds_socket(leaders: Mapping[str, int], inode: int) -> bool:
    """Return whether a process of these workloads has a socket open."""
    links = {f"socket:[{inode}]"}
    is_of_leader = any(holds(str(pid), links) for pid in leaders.values())  # which saves the search
    return is_of_leader or any(holds(str(pid), links) for pid in _members(leaders))


def _held_open(pids: Iterable[int], beginning: str, disk: int | None = None) -> int:
    """Return the bytes of the open files without a name whose former path has this ``beginning``."""
    sizes = {}
    for pid in pids:
        with contextlib.suppress(OSError), os.scandir(f"/proc/{pid}/fd") as descriptors:
            for descriptor in descriptors:
                with contextlib.suppress(OSError):  # it was closed meanwhile
                    path = os.readlink(descriptor)  # noqa: PTH115 - for each descriptor
                    if path.startswith(beginning) and path.endswith(" (deleted)"):
                        file = descriptor.stat()
                        if not file.st_nlink and disk in {None, file.st_dev}:
                            sizes[file.st_ino] = file.st_blocks * 512
    return sum(sizes.values())


def _in_own_shm(leader: int) -> int:
    """Return the bytes in a workload's ``/dev/shm``; 0 when it has none of its own."""
    with contextlib.suppress(OSError):
        own = f"/proc/{leader}/root{_SHARED}"
        if not os.path.samefile(own, _SHARED):  # noqa: PTH121 - the paths are text
            status = os.statvfs(own)
            return (status.f_blocks - status.f_bfree) * status.f_frsize
    return 0


def _members(leaders: Mapping[str, int]) -> dict[int, _Member]:
    inherited = _mark(os.getpid())  # an agent that is a workload itself cannot mark its own
    by_mark = {mark: name for name, pid in leaders.items() if (mark := _mark(pid)) not in {"", inherited}}
    by_session = {pid: name for name, pid in leaders.items()}
    members = {}
    for pid in (int(name) for name in os.listdir("/proc") if name.isdigit()):  # noqa: PTH208 - names alone
        stat = read_text(f"/proc/{pid}/stat").rpartition(")")[2].split()
        if len(stat) < 7 or stat[3] == "0":  # it has just ended, or is a thread of the kernel
            continue
        if workload := by_session.get(int(stat[3])) or by_mark.get(_mark(pid)):
            parent = int(stat[1]) if int(stat[6]) & _FORKED else 0
            members[pid] = _Member(workload, parent, _sum(_MAPPED, f"/proc/{pid}/status") or 0.0)
    return members


def _own_part(pid: int, members: Mapping[int, _Member], lines: re.Pattern[str] = _MAPPED) -> float:
    """Return the megabytes of a process with its part of the shared pages.

    Root without ``CAP_SYS_PTRACE`` may not read that of other users. Then a forked process counts with what
    it has more than its parent, so that no workload ends for pages that exist once.
    """
    proportional = _sum(lines, f"/proc/{pid}/smaps_rollup")
    if proportional is not None:
        return proportional
    resident = _sum(lines, f"/proc/{pid}/status") or 0.0  # read again: it may have ended
    parent = members.get(members[pid].forked_from)
    return resident if parent is None else max(0.0, resident - parent.resident_mb)


def _mark(pid: int) -> str:
    found = _MARK.search(read_text(f"/proc/{pid}/limits"))
    return found[1] if found else ""


def _sum(lines: re.Pattern[str], path: str) -> float | None:
    """Return the sum of a file's ``lines`` in megabytes; ``None`` when it has none."""
    kibibytes = lines.findall(read_text(path))
    return sum(map(int, kibibytes)) * 1024 / 1_000_000 if kibibytes else None
