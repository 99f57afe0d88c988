"""Keeps workloads within their memory where the kernel does not. Loaded with the first memory limit.

Without control groups, as in most containers, the kernel limits each process alone. With them it limits all
processes together and the engine limits all containers, but neither knows the other. In both cases the agent
measures, and kills a replica as the kernel would.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Mapping
from typing import Final

from swarmlet.errors import SwarmletError
from swarmlet.workloads.driver_protocol import Run
from swarmlet.workloads.limits import Limits, MemoryUse, memory_left, out_of_memory
from swarmlet.workloads.processes.run import ProcessRun
from swarmlet.workloads.usage.memory_use import megabytes

#: Most megabytes a second that workloads are assumed to take.
_FASTEST: Final = 500.0
#: The shortest and the longest pause between two measurements, in seconds.
_PAUSES_S: Final = (0.5, 5.0)
#: A pause is this many times as long as the measurement before it, up to the longest pause.
_REST: Final = 100

#: Running replicas by assignment, each with the megabytes that it asked for.
Running = Mapping[str, tuple[Run, int | None]]


async def watch(running: Callable[[], Running], limits: Limits, kill: Callable[[Run, str], None]) -> None:
    """Kill replicas that use too much memory, with the reason; return when the kernel alone is enough."""
    clock = asyncio.get_running_loop().time
    before: Mapping[str, MemoryUse] = {}
    while runs := _watched(running(), limits):
        began = clock()
        uses = await _measure(runs, exact=False)
        if ending := out_of_memory(uses, before, limits):
            uses = await _measure(runs, exact=True)
            ending = out_of_memory(uses, before, limits)
        for name, reason in ending.items():
            kill(runs[name][0], reason)
        before = {name: use for name, use in uses.items() if name not in ending}
        pause_s = max(memory_left(uses, limits) / _FASTEST, (clock() - began) * _REST, _PAUSES_S[0])
        await asyncio.sleep(min(pause_s, _PAUSES_S[1]))


def _watched(runs: Running, limits: Limits) -> Running:
    """Return the replicas to measure; none when the kernel enforces all limits."""
    processes = {name: run for name, (run, _) in runs.items() if isinstance(run, ProcessRun)}
    ungrouped = [name for name, run in processes.items() if run.process.applied["memory"] == "rlimit"]
    if limits.memory_mb is None:
        return {name: runs[name] for name in ungrouped}
    return runs if ungrouped or 0 < len(processes) < len(runs) else {}


async def _measure(runs: Running, *, exact: bool) -> dict[str, MemoryUse]:
    leaders = {name: run.process.pid for name, (run, _) in runs.items() if isinstance(run, ProcessRun)}
    used = await asyncio.to_thread(megabytes, leaders, exact=exact)
    uses = {name: MemoryUse(used[name], runs[name][1]) for name in leaders}

    async def ask_engine(name: str) -> None:
        run, requested = runs[name]
        with contextlib.suppress(SwarmletError, TimeoutError):  # processes are watched without the engine too
            async with asyncio.timeout(_PAUSES_S[1]):
                if measure := await run.used(lambda _: None):
                    # The engine enforces the request; its measure has some cached files in it.
                    uses[name] = MemoryUse(min(measure.memory_mb, requested or measure.memory_mb), requested)

    await asyncio.gather(*(ask_engine(name) for name in runs if name not in leaders))
    return uses
