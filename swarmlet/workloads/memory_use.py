"""Measures the memory of process workloads that have no control group, from /proc (proc(5)). Blocks.

A process belongs to a workload when it has the workload's mark (``native/host/src/mark.rs``), which stays
in a new session too, or else when it is in the workload's session. Pages of files do not count: the kernel
can drop them.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from swarmlet.workloads.measuring import read_text

_MARK: Final = re.compile(r"^Max file locks +(\d+ +\d+)", re.MULTILINE)
_RESIDENT: Final = re.compile(r"^Rss(?:Anon|Shmem):\s+(\d+)", re.MULTILINE)
_PROPORTIONAL: Final = re.compile(r"^Pss_(?:Anon|Shmem):\s+(\d+)", re.MULTILINE)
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
    used = dict.fromkeys(leaders, 0.0)
    for pid, member in members.items():
        used[member.workload] += _own_part(pid, members) if exact else member.resident_mb
    return used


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
            members[pid] = _Member(workload, parent, _sum(_RESIDENT, f"/proc/{pid}/status") or 0.0)
    return members


def _own_part(pid: int, members: Mapping[int, _Member]) -> float:
    """Return the megabytes of a process with its part of the shared pages.

    Root without ``CAP_SYS_PTRACE`` may not read that of other users. Then a forked process counts with what
    it has more than its parent, so that no workload ends for pages that exist once.
    """
    proportional = _sum(_PROPORTIONAL, f"/proc/{pid}/smaps_rollup")
    if proportional is not None:
        return proportional
    resident = _sum(_RESIDENT, f"/proc/{pid}/status") or 0.0  # read again: it may have ended
    parent = members.get(members[pid].forked_from)
    return resident if parent is None else max(0.0, resident - parent.resident_mb)


def _mark(pid: int) -> str:
    found = _MARK.search(read_text(f"/proc/{pid}/limits"))
    return found[1] if found else ""


def _sum(lines: re.Pattern[str], path: str) -> float | None:
    """Return the sum of a file's ``lines`` in megabytes; ``None`` when it has none."""
    kibibytes = lines.findall(read_text(path))
    return sum(map(int, kibibytes)) * 1024 / 1_000_000 if kibibytes else None
