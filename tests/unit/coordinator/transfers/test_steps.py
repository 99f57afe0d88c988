"""The steps that transfers share."""

import asyncio
from types import SimpleNamespace

from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.transfers.steps import Steps


async def test_a_hold_ends_only_after_the_scheduler_has_dropped_its_reason() -> None:
    row = SimpleNamespace(pending_reason="")
    cluster = SimpleNamespace(holds={}, workloads={"db": row}, mark_dirty=list, latest=lambda _: {})

    def plan() -> None:
        row.pending_reason = cluster.holds.get("db", "")

    def wake() -> None:
        asyncio.get_running_loop().call_soon(plan)

    steps = Steps(cluster, None, None, None, None, SimpleNamespace(boot=float), wake)
    async with steps.holding(Job("1", "the restore"), [("db", 0)], "its data is being restored"):
        await asyncio.sleep(0)
        assert row.pending_reason == "its data is being restored"
    assert row.pending_reason == ""
