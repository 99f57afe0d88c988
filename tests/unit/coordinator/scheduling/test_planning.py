from __future__ import annotations

import asyncio

import pytest

from swarmlet.coordinator.nodes.lease_grants import Terms
from swarmlet.coordinator.scheduling import scheduler_loop
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import NodeTransition, RemoveNode, SetAvailability
from swarmlet.coordinator.store.work_commands import StopWorkload, SubmitWorkload
from swarmlet.errors import error
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.states import AssignmentState
from swarmlet.model.update_policy import UpdatePolicy
from swarmlet.model.workload import OnPartition, Resources, RestartPolicy
from tests.fakes.coordinator import inside
from tests.fakes.records import spec


def placed(parts, workload: str = "w") -> list[str]:
    return [one.node_uid for one in parts.cluster.of_workload(workload)]


async def test_a_submitted_workload_is_placed_without_anybody_asking(tmp_path) -> None:
    async with inside(tmp_path) as parts:
        uid = await parts.join("pi")
        await parts.apply(SubmitWorkload, workload_id="w", spec=spec())
        await parts.until(lambda: placed(parts) == [uid])
        assert [view.node for view in parts.planning.placement("w")] == ["pi"]


async def test_what_waits_is_placed_when_a_node_comes(tmp_path) -> None:
    async with inside(tmp_path) as parts:
        await parts.apply(SubmitWorkload, workload_id="w", spec=spec())
        await parts.until(lambda: parts.cluster.workloads["w"].pending_reason != "")
        uid = await parts.join("pi")
        await parts.until(lambda: placed(parts) == [uid])
        await parts.until(lambda: parts.cluster.workloads["w"].pending_reason == "")


async def test_what_was_left_undone_is_done_after_a_restart(tmp_path) -> None:
    async with inside(tmp_path, planning=False) as parts:
        uid = await parts.join("pi")
        await parts.apply(SubmitWorkload, workload_id="w", spec=spec())
    async with inside(tmp_path) as parts:
        await parts.until(lambda: placed(parts) == [uid])


async def test_work_of_a_lost_node_moves_after_the_grace(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("swarmlet.coordinator.scheduling.replica_steps.GRACE_S", 0.2)
    async with inside(tmp_path) as parts:
        first = await parts.join("a")
        await parts.apply(SubmitWorkload, workload_id="w", spec=spec())
        await parts.until(lambda: placed(parts) == [first])
        second = await parts.join("b")
        parts.registry.lease(parts.cluster.nodes[first], "lost", 0, parts.clock.boot(), 0)
        await parts.apply(NodeTransition, node_uid=first, state=NodeState.DOWN, reason="test")
        await parts.until(lambda: second in placed(parts))
        states = {one.node_uid: one.state for one in parts.cluster.of_workload("w")}
        assert states == {first: AssignmentState.LOST, second: AssignmentState.ASSIGNED}


async def test_a_singleton_of_a_removed_node_waits_for_its_lease(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("swarmlet.coordinator.scheduling.replica_steps.GRACE_S", 0.1)
    async with inside(tmp_path) as parts:
        parts.registry.terms = Terms(lease_ms=300)
        parts.planning._began = float("-inf")
        first = await parts.join("a")
        await parts.apply(SubmitWorkload, workload_id="w", spec=spec(on_partition=OnPartition.STOP))
        await parts.until(lambda: placed(parts) == [first])
        second = await parts.join("b")
        began = parts.clock.boot()
        parts.registry.removed(first, began)
        await parts.apply(RemoveNode, node_uid=first)
        await parts.until(lambda: second in placed(parts))
        assert parts.clock.boot() - began >= 0.4


async def test_a_drained_node_is_emptied_and_its_work_begins_elsewhere(tmp_path) -> None:
    async with inside(tmp_path) as parts:
        first = await parts.join("a")
        await parts.apply(SubmitWorkload, workload_id="w", spec=spec())
        await parts.until(lambda: placed(parts) == [first])
        second = await parts.join("b")
        await parts.apply(SetAvailability, node_uid=first, availability=Availability.DRAINING)
        await parts.until(lambda: parts.cluster.assignments["w.0.1"].stop)
        await parts.observe("w.0.1", AssignmentState.STOPPED)
        await parts.until(lambda: second in placed(parts))


async def test_a_service_leaves_a_node_that_stays_hot_once_its_new_copy_runs(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(scheduler_loop, "LOOK_BACK_S", 0.01)
    monkeypatch.setattr(
        scheduler_loop.OverloadRelief, "due", lambda _, ailing, _now: [uid for uid in ailing if ailing[uid]]
    )
    async with inside(tmp_path) as parts:
        first = await parts.join("a")
        wanted = spec(restart=RestartPolicy.ALWAYS, update=UpdatePolicy(healthy_for_s=0.1))
        await parts.apply(SubmitWorkload, workload_id="w", spec=wanted)
        await parts.until(lambda: placed(parts) == [first])
        await parts.observe("w.0.1", AssignmentState.RUNNING)
        second = await parts.join("b")
        parts.cluster.put_ailments(first, ("hot",))
        looking = asyncio.create_task(parts.planning.send_back())
        await parts.until(lambda: second in placed(parts))
        assert not parts.cluster.assignments["w.0.1"].stop
        (new,) = (one for one in parts.cluster.assignments.values() if one.node_uid == second)
        await parts.observe(new.assignment_id, AssignmentState.RUNNING)
        await parts.until(lambda: parts.cluster.assignments["w.0.1"].stop)
        looking.cancel()


async def test_a_plan_that_is_refused_is_made_again(tmp_path, monkeypatch) -> None:
    async with inside(tmp_path) as parts:
        uid = await parts.join("pi")
        refusals = 0
        inner = parts.planning._state_writer.apply

        async def refuse_first(command):
            nonlocal refusals
            if type(command).__name__ == "PlanAssignments" and refusals < 4:
                refusals += 1
                raise error("SWL-302", path="/x")
            return await inner(command)

        monkeypatch.setattr(parts.planning._state_writer, "apply", refuse_first)
        await parts.apply(SubmitWorkload, workload_id="w", spec=spec())
        await parts.until(lambda: placed(parts) == [uid])
        assert refusals == 4


async def test_one_workload_that_cannot_be_planned_holds_up_no_other(tmp_path, monkeypatch) -> None:
    async with inside(tmp_path) as parts:
        uid = await parts.join("pi")
        inner = parts.planning._state_writer.apply

        async def refuse_bad(command):
            if any(place.workload_id == "bad" for place in getattr(command, "place", ())):
                raise error("SWL-608", detail="test", hint="")
            return await inner(command)

        monkeypatch.setattr(parts.planning._state_writer, "apply", refuse_bad)
        await parts.apply(SubmitWorkload, workload_id="bad", spec=spec("bad"))
        await parts.apply(SubmitWorkload, workload_id="w", spec=spec())
        await parts.until(lambda: placed(parts) == [uid])


async def test_room_goes_to_the_next_that_waits_when_the_first_cannot_be_planned(
    tmp_path, monkeypatch
) -> None:
    async with inside(tmp_path) as parts:
        inner = parts.planning._state_writer.apply

        async def refuse_first(command):
            if any(place.workload_id == "a" for place in getattr(command, "place", ())):
                raise error("SWL-608", detail="test", hint="")
            return await inner(command)

        monkeypatch.setattr(parts.planning._state_writer, "apply", refuse_first)
        for name in "ab":
            asked = spec(name, resources=Resources(memory_mb=5000))
            await parts.apply(SubmitWorkload, workload_id=name, spec=asked)
        await parts.until(lambda: set(parts.cluster.waiting) == {"a", "b"})
        uid = await parts.join("pi")
        await parts.until(lambda: placed(parts, "b") == [uid])


async def test_a_bug_in_a_plan_does_not_end_the_coordinator(tmp_path, monkeypatch, caplog) -> None:
    async with inside(tmp_path) as parts:
        uid = await parts.join("pi")
        real = scheduler_loop.plan
        broken = [True]

        def plan(*args, **options):
            if broken:
                broken.pop()
                raise ZeroDivisionError
            return real(*args, **options)

        monkeypatch.setattr(scheduler_loop, "plan", plan)
        await parts.apply(SubmitWorkload, workload_id="w", spec=spec())
        await parts.until(lambda: not broken)
        await parts.apply(SubmitWorkload, workload_id="v", spec=spec("v"))
        await parts.until(lambda: placed(parts, "v") == [uid])
        await parts.until(lambda: placed(parts) == [uid])
    assert "ZeroDivisionError" in caplog.text


async def test_much_to_decide_is_decided_in_slices_oldest_first(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(scheduler_loop, "JUDGEMENTS", 3)
    sizes: list[int] = []
    real = scheduler_loop.plan

    def plan(*given, **options):
        decided = real(*given, **options)
        sizes.append(len(decided.decided))
        return decided

    monkeypatch.setattr(scheduler_loop, "plan", plan)
    async with inside(tmp_path, planning=False) as parts:
        uid = await parts.join("pi")
        for number in range(10):
            await parts.apply(SubmitWorkload, workload_id=f"w{number}", spec=spec(f"w{number}"))
    async with inside(tmp_path) as parts:
        await parts.until(lambda: all(placed(parts, f"w{number}") == [uid] for number in range(10)))
    assert max(sizes) <= 3


async def test_a_node_with_room_is_filled_in_slices_by_what_waits(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(scheduler_loop, "JUDGEMENTS", 3)
    async with inside(tmp_path) as parts:
        for number in range(10):
            await parts.apply(SubmitWorkload, workload_id=f"w{number}", spec=spec(f"w{number}"))
        await parts.until(lambda: len(list(parts.cluster.waiting)) == 10)
        uid = await parts.join("pi")
        await parts.until(lambda: all(placed(parts, f"w{number}") == [uid] for number in range(10)))


async def test_why_something_waits_is_told_as_it_is_now_though_nothing_was_decided(tmp_path) -> None:
    async with inside(tmp_path) as parts:
        uid = await parts.join("pi")
        asked = spec(resources=Resources(memory_mb=9000))
        await parts.apply(SubmitWorkload, workload_id="w", spec=asked)
        await parts.until(lambda: "9000 MB requested" in parts.cluster.workloads["w"].pending_reason)
        recorded = parts.cluster.workloads["w"]
        await parts.apply(SetAvailability, node_uid=uid, availability=Availability.CORDONED)
        told = parts.planning.explained(parts.cluster.workloads["w"])
        assert told.pending_reason == "pi: an administrator has cordoned the node"
        (view,) = parts.planning.placement("w")
        assert [(row.node, row.filter) for row in view.refused] == [("pi", "availability")]
        assert parts.cluster.workloads["w"] == recorded


async def test_a_replica_that_waited_for_its_node_is_not_said_to_wait_once_it_is_back(
    tmp_path, monkeypatch
) -> None:
    monkeypatch.setattr("swarmlet.coordinator.scheduling.replica_steps.GRACE_S", 0.1)
    async with inside(tmp_path) as parts:
        uid = await parts.join("pi")
        await parts.apply(SubmitWorkload, workload_id="w", spec=spec())
        await parts.until(lambda: placed(parts) == [uid])
        parts.registry.lease(parts.cluster.nodes[uid], "lost", 0, parts.clock.boot(), 0)
        await parts.apply(NodeTransition, node_uid=uid, state=NodeState.DOWN, reason="test")
        await parts.until(lambda: parts.cluster.workloads["w"].pending_reason != "")
        assert [view.node for view in parts.planning.placement("w")] == [None]
        parts.registry.lease(parts.cluster.nodes[uid], "back", 0, parts.clock.boot(), 0)
        await parts.apply(NodeTransition, node_uid=uid, state=NodeState.READY, reason="test")
        await parts.until(lambda: parts.cluster.workloads["w"].pending_reason == "")
        assert [view.node for view in parts.planning.placement("w")] == ["pi"]


async def test_stopping_before_it_was_placed_places_nothing(tmp_path) -> None:
    async with inside(tmp_path, planning=False) as parts:
        await parts.join("pi")
        await parts.apply(SubmitWorkload, workload_id="w", spec=spec())
        await parts.apply(StopWorkload, workload_id="w")
    async with inside(tmp_path) as parts:
        await parts.apply(SubmitWorkload, workload_id="v", spec=spec("v"))
        await parts.until(lambda: placed(parts, "v") != [])
        assert placed(parts) == []


@pytest.mark.parametrize("count", [1, 40])
async def test_commands_under_way_together_leave_memory_as_the_disk_is(tmp_path, count) -> None:
    async with inside(tmp_path) as parts:
        await parts.join("pi")
        jobs = [
            parts.tasks.create_task(
                parts.apply(SubmitWorkload, workload_id=f"w{n}", spec=spec(f"w{n}", replicas=3))
            )
            for n in range(count)
        ]
        for job in jobs:
            await job
        await parts.until(lambda: len(parts.cluster.assignments) == 3 * count)
        stored = await parts.store.read(queries.snapshot)
        assert {one.assignment_id: one for one in stored.assignments} == parts.cluster.assignments
        assert {one.workload_id: one for one in stored.workloads} == parts.cluster.workloads
        assert {uid: parts.cluster.generations[uid] for uid in parts.cluster.nodes} == stored.generations
