"""What nodes observe reaches the disk, however slow that is."""

from __future__ import annotations

import asyncio

from swarmlet.coordinator.nodes import reports
from swarmlet.coordinator.nodes.connections import MOST_WAITING
from swarmlet.coordinator.store.work_commands import ReportObserved, SubmitWorkload
from swarmlet.errors import error
from swarmlet.link import messages as m
from swarmlet.model.membership import NodeState
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Observation
from tests.fakes.records import spec
from tests.unit.coordinator.nodes.test_members import cluster


def slow_disk(one, monkeypatch, gate: asyncio.Event) -> list[ReportObserved]:
    """Let reports wait at ``gate``; return those that came there."""
    apply, came = one.parts.store.apply, []

    async def slow(command, *rest):
        if isinstance(command, ReportObserved):
            came.append(command)
            await gate.wait()
        return await apply(command, *rest)

    monkeypatch.setattr(one.parts.store, "apply", slow)
    return came


def seen(sequence: int, replica: int = 0) -> Observation:
    return Observation(f"w.{replica}.1", 1, sequence, AssignmentState.RUNNING, 5, f"step {sequence}")


async def test_a_busy_node_is_not_cut_while_the_disk_is_slow(tmp_path, monkeypatch) -> None:
    async with cluster(tmp_path) as one:
        conn = await one.connect(await one.parts.join("pi", state=NodeState.JOINED))
        await one.parts.apply(SubmitWorkload, workload_id="w", spec=spec(replicas=2))
        await one.hears(conn, m.Desired, 2)
        gate = asyncio.Event()
        came = slow_disk(one, monkeypatch, gate)
        for sequence in range(1, 2 * MOST_WAITING):
            one.say(conn, m.Observed((seen(sequence, sequence % 2),)))
            await asyncio.sleep(0)
        assert conn not in one.wire.closed
        gate.set()
        await one.parts.until(lambda: one.parts.cluster.assignments["w.1.1"].sequence == 2 * MOST_WAITING - 1)
        assert len(came) == 2, "what came meanwhile is recorded together"
        await one.hears(
            conn, m.ObservedAck, 2
        )  # said after the record, which the cluster state shows already
        taken = [row for ack in one.said(conn, m.ObservedAck) for row in ack.taken]
        assert taken[-2:] == [("w.0.1", 1, 2 * MOST_WAITING - 2), ("w.1.1", 1, 2 * MOST_WAITING - 1)]


async def test_what_a_full_disk_did_not_take_is_said_to_be_sent_again(tmp_path, monkeypatch) -> None:
    async with cluster(tmp_path) as one:
        conn = await one.connect(await one.parts.join("pi"))

        async def full(*_given):
            raise error("SWL-302", path="x")

        monkeypatch.setattr(one.parts.store, "apply", full)
        for number in (1, 2):
            one.say(conn, m.Observed((seen(number),)))
            assert (await one.hears(conn, m.Problem, number)) == m.Problem("SWL-302", "Observed")


async def test_a_node_that_invents_replicas_without_end_is_cut(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(reports, "MOST_WAITING", 10_000)
    async with cluster(tmp_path) as one:
        conn = await one.connect(await one.parts.join("pi"))
        gate = asyncio.Event()
        slow_disk(one, monkeypatch, gate)
        for number in range(40):
            one.say(conn, m.Observed((seen(1, number),)))
            await asyncio.sleep(0)
        await one.parts.until(lambda: conn in one.wire.closed)
        gate.set()
