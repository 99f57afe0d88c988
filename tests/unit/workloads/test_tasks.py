"""Tasks of the workloads."""

from __future__ import annotations

import asyncio
import gc

from swarmlet.workloads.tasks import begun


async def test_work_that_is_called_off_before_it_began_is_not_told_as_forgotten() -> None:
    done: list[bool] = []

    async def work() -> None:
        done.append(True)

    async with asyncio.TaskGroup() as group:
        begun(group, work()).cancel()
    gc.collect()  # a warning would fail the test
    assert done == []


async def test_work_that_comes_after_the_end_of_its_group_is_cancelled() -> None:
    done: list[bool] = []

    async def work() -> None:
        done.append(True)

    async with asyncio.TaskGroup() as group:
        pass
    task = begun(group, work())
    await asyncio.wait([task])
    gc.collect()  # a warning would fail the test
    assert (task.cancelled(), done) == (True, [])
