"""Measures the usage of replicas and volumes on request only. Loaded with the first request."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator, Mapping
from typing import NamedTuple

import msgspec

from swarmlet.clock import SystemClock
from swarmlet.errors import SwarmletError
from swarmlet.link.fixed_text import memory_source
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.link.stream_targets import VolumesTarget
from swarmlet.model.usage import NodeUsage, Used
from swarmlet.model.volumes import NodeVolumes
from swarmlet.workloads.driver_protocol import Measure, Run
from swarmlet.workloads.resources.volumes import Volumes

_TICKS = os.sysconf("SC_CLK_TCK")
_PAGE_MB = os.sysconf("SC_PAGE_SIZE") / 1_000_000


class _Process(NamedTuple):
    group: str
    session: int
    cpu_s: float
    memory_mb: float
    parent: int


class Machine:
    """The usage of all processes of this machine, read once."""

    def __init__(self) -> None:
        self._own = read_text("/proc/self/cgroup")
        names = (entry.name for entry in os.scandir("/proc") if entry.name.isdigit())
        self._all = {int(name): process for name in names if (process := _look(name))}
        self._in_group, self._in_session = dict[str, list[int]](), dict[int, list[int]]()
        for pid, process in self._all.items():
            self._in_group.setdefault(process.group, []).append(pid)
            self._in_session.setdefault(process.session, []).append(pid)

    def __call__(self, leader: int) -> Measure | None:
        """Return the usage of a process with all others in its control group, or else in its session."""
        process = self._all.get(leader)
        if process is None:
            return None
        has_group = process.group != self._own
        pids = self._in_group[process.group] if has_group else self._in_session[process.session]
        family = [
            member for pid in pids
            # Of the agent's children, only the init of a workload's process numbers leads no session.
            if (member := self._all[pid]).parent != process.parent or member.session in {pid, process.session}
        ]  # fmt: skip
        return Measure(
            sum(member.cpu_s for member in family), sum(member.memory_mb for member in family), len(family)
        )


def _look(name: str) -> _Process | None:
    """Return the usage of a process (proc(5)); ``None`` when it has just ended."""
    stat = read_text(f"/proc/{name}/stat").rpartition(")")[2].split()
    pages = read_text(f"/proc/{name}/statm").split()
    if len(stat) < 15 or len(pages) < 3:
        return None
    # The time of the process, and of children that it has waited for. Pages of files do not count: they are
    # shared, or can be dropped.
    cpu_s = sum(map(int, stat[11:15])) / _TICKS
    memory_mb = max(0, int(pages[1]) - int(pages[2])) * _PAGE_MB
    return _Process(read_text(f"/proc/{name}/cgroup"), int(stat[3]), cpu_s, memory_mb, int(stat[1]))


def read_text(path: str) -> str:
    """Return a file of /proc; empty when its process has ended or may not be read."""
    try:
        with open(path, encoding="utf-8", errors="replace") as file:  # noqa: PTH123 - for each process
            return file.read()
    except OSError:
        return ""


@contextlib.asynccontextmanager
async def send_usage(runs: Mapping[str, Run]) -> AsyncIterator[StreamDescriptors]:
    """Send the usage of ``runs``, by assignment, as a :class:`NodeUsage`."""
    leaders: dict[str, int] = {}

    async def measure(name: str, run: Run) -> Used | None:
        try:
            measured = await run.used(lambda leader: leaders.update({name: leader}))
        except SwarmletError:  # its engine is unavailable
            return None
        return None if measured is None else Used(name, *measured)

    usages = await asyncio.gather(*(measure(name, run) for name, run in runs.items()))
    if leaders:  # a node that runs only containers need not read all of its processes
        machine = await asyncio.to_thread(Machine)
        usages += (Used(name, *measured) for name, pid in leaders.items() if (measured := machine(pid)))
    usage = NodeUsage(SystemClock().boot(), tuple(filter(None, usages)))
    async with memory_source(msgspec.msgpack.encode(usage)) as descriptors:
        yield descriptors


@contextlib.asynccontextmanager
async def volumes(node_volumes: Volumes, target: VolumesTarget) -> AsyncIterator[StreamDescriptors]:
    """Send the list of volumes with their sizes as :class:`NodeVolumes`, after the changes in ``target``.

    Raises:
        SwarmletError: A volume cannot be removed, or taken over.
    """
    if target.remove is not None:
        await node_volumes.remove(target.remove)
    if target.inherit:
        await node_volumes.inherit(target.inherit, target.earlier)
    await node_volumes.measure()
    kept = node_volumes.kept()
    used = tuple((volume.key, user) for volume in kept for user in node_volumes.users(volume.key))
    async with memory_source(msgspec.msgpack.encode(NodeVolumes(kept, used))) as descriptors:
        yield descriptors
