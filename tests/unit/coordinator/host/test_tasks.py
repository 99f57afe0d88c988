"""Tasks end also when they drop a cancellation."""

from __future__ import annotations

import asyncio
import contextlib

import pytest

from swarmlet.coordinator.host import tasks
from swarmlet.coordinator.host.tasks import EndingTaskGroup, wait_for_first


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tasks, "_AGAIN_S", 0.01)


async def drops_a_cancellation() -> None:
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.Event().wait()
    await asyncio.Event().wait()


async def test_the_first_failure_is_raised_once_the_others_have_ended() -> None:
    async def fails() -> None:
        raise ValueError("first")

    other = asyncio.create_task(drops_a_cancellation())
    with pytest.raises(ValueError, match="first"):
        await wait_for_first(other, fails())
    assert other.cancelled()


async def test_a_group_ends_its_late_tasks_and_names_them(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("INFO")
    async with EndingTaskGroup() as group:
        late, timely = group.create_task(drops_a_cancellation()), group.create_task(asyncio.sleep(0, "done"))
        await group.end(0.05)
    assert (late.cancelled(), timely.result()) == (True, "done")
    assert "drops_a_cancellation > Event.wait" in caplog.records[0].tasks
