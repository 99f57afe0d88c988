"""Runs ``true`` in the agent's sandbox without a cluster or any record: the floor of tasks and of submits.

Its argument is a data directory. For each number on its input it runs so many tasks, and prints a line. For
the word ``start`` it runs one, and prints the seconds of its start.
"""

from __future__ import annotations

import asyncio
import sys
import time
import uuid
from collections.abc import Iterator
from pathlib import Path

from swarmlet import _native
from swarmlet.model.workload import Resources
from swarmlet.workloads.driver_protocol import Job, Node
from swarmlet.workloads.guard import group_of
from swarmlet.workloads.limits import Limits
from swarmlet.workloads.logs.output import LogBuffer
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.processes.driver import AT_ONCE, ProcessDriver
from swarmlet.workloads.processes.readable_paths import Readable
from swarmlet.workloads.processes.workdirs import WorkDirs
from tests.unit.workloads.samples import assignment


async def _task(driver: ProcessDriver, number: int) -> float:
    """Run one task; return the seconds of its start."""
    job, began = Job(assignment(f"task.{number}.1"), Resources()), time.perf_counter()
    run = await driver.start(job, LogBuffer())
    took = time.perf_counter() - began
    assert (await run.wait()).success
    await driver.remove(job.assignment)
    return took


async def _work(driver: ProcessDriver, numbers: Iterator[int]) -> None:
    for number in numbers:
        await _task(driver, number)


async def _serve(directory: str) -> None:
    node = Node("cluster", str(uuid.uuid4()), "node")
    readable, contents = Readable(directory, (), (), time.monotonic), Contents(Path(directory), lambda: None)
    driver = ProcessDriver(WorkDirs(f"{directory}/work"), readable, node, Limits(), contents)
    for line in sys.stdin:
        if line == "start\n":
            print(await _task(driver, 0), flush=True)
            continue
        numbers = iter(range(int(line)))
        await asyncio.gather(*(_work(driver, numbers) for _ in range(AT_ONCE)))
        print("done", flush=True)
    await driver.close()
    _native.sweep(group_of(node))


if __name__ == "__main__":
    asyncio.run(_serve(sys.argv[1]))
