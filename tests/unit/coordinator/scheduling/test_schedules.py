"""Workloads with a schedule: where they run, what their nodes are told, how they change."""

from __future__ import annotations

import datetime as dt

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.host import time_zones
from swarmlet.coordinator.nodes.dispatcher import wanted
from swarmlet.coordinator.scheduling.planner import Plan, plan
from swarmlet.coordinator.scheduling.replica_steps import GRACE_S, PlanContext
from swarmlet.coordinator.scheduling.updates.rollout import Next, advance
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.workload_status import workload_status
from swarmlet.errors import SwarmletError
from swarmlet.manifests.validation import workload_spec
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.rollout import Phase, Rollout
from swarmlet.model.spec import Mode, Overlap, Schedule
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.states import WorkloadState
from swarmlet.model.update_policy import Order, UpdatePolicy
from swarmlet.model.workload import Kind, OnPartition, RestartPolicy
from swarmlet.model.workload_requests import SubmitRequest, UpdateRequest
from tests.fakes.judging import planner_view
from tests.fakes.records import AGENT, CLUSTER, assignment, node, workload

BERLIN = Schedule("30 4 * * *", "Europe/Berlin")
GONE = PlanContext(now_ms=1000, gone_s={"uid-n": 2 * GRACE_S + 15})


def backup(**given):
    return workload("w", **{"mode": Mode.CRON, "schedule": BERLIN, **given})


def cluster(nodes, assignments, **given) -> ClusterState:
    made = ClusterState(CLUSTER)
    made.load(nodes, [backup(**given)], assignments)
    for one in nodes:
        made.put_agent(one.node_uid, AGENT)
    return made


def decide(nodes, assignments, **given) -> Plan:
    made = cluster(nodes, assignments, **given)
    return plan(made, made.take_dirty_workloads(), GONE)


@pytest.mark.parametrize(
    ("state", "policy", "moves"),
    [
        (NodeState.DOWN, OnPartition.KEEP, False),
        (NodeState.DOWN, OnPartition.STOP, True),
        (NodeState.LEFT, OnPartition.KEEP, True),
        (NodeState.SUSPECT, OnPartition.STOP, False),
    ],
)
def test_it_moves_only_when_its_node_can_run_it_no_more(
    state: NodeState, policy: OnPartition, moves: bool
) -> None:
    for observed in (State.PREPARING, State.RUNNING):
        nodes = [node(state=state), node("b")]
        decided = decide(nodes, [assignment(state=observed)], on_partition=policy)
        assert [one.node_uid for one in decided.place] == (["uid-b"] if moves else [])
        assert bool(decided.lose) is moves


@pytest.mark.parametrize("mode", [Mode.CRON, Mode.BATCH])
def test_a_drained_node_ends_what_it_began_before_the_next_begins_elsewhere(mode: Mode) -> None:
    nodes = [node(availability=Availability.DRAINING), node("b")]
    given = {} if mode is Mode.CRON else {"mode": mode, "schedule": None}
    made = cluster(nodes, [assignment(state=State.RUNNING)], **given)
    assert plan(made, made.take_dirty_workloads(), GONE).empty
    made.put_assignment(assignment(state=State.PREPARING, restarts=1))
    assert plan(made, made.take_dirty_workloads(), GONE).stop == ("w.0.1",)


def test_a_run_that_somebody_asks_for_is_told_to_its_node() -> None:
    made = cluster([node()], [assignment()])
    made.put_workload(replace(made.workloads["w"], rollout=Rollout(asked=1234)))
    (told,) = wanted(made, "uid-n", 1_000_000).assignments.values()
    assert told.spec.schedule is not None
    assert told.spec.schedule.asked == 1234


def test_a_node_is_told_when_the_clock_changes_for_two_years_at_least() -> None:
    made = cluster([node()], [assignment()])
    december = int(dt.datetime(2026, 12, 20, tzinfo=dt.UTC).timestamp())
    (told,) = wanted(made, "uid-n", december * 1000).assignments.values()
    assert told.spec.schedule is not None
    begin, *changes = told.spec.schedule.shifts
    assert begin[0] < december < changes[-1][0] - 1.8 * 365 * 86400
    assert {offset for _, offset in changes} == {3600, 7200}
    (soon,) = wanted(made, "uid-n", (december + 86400) * 1000).assignments.values()
    assert soon == told


def test_a_replica_answers_for_the_runs_after_the_one_before_it() -> None:
    old = assignment(state=State.STOPPED, state_since_ms=50_000)
    made = cluster([node()], [old, assignment(epoch=2)], created_ms=7000)
    told = wanted(made, "uid-n", 60_000).assignments
    since = {name: one.spec.schedule.since for name, one in told.items() if one.spec.schedule}
    assert since == {"w.0.1": 7, "w.0.2": 50}


def exchange(state: State, at_ms: int, **given) -> Next:
    row = replace(
        backup(update=UpdatePolicy(deadline_s=60)), version=2, rollout=Rollout(phase=Phase.ROLLING, good=1)
    )
    record = assignment(state=state, **given)
    return advance(row, planner_view(row, record, at_ms))


def test_an_update_waits_for_the_run_that_goes_on() -> None:
    assert exchange(State.RUNNING, 90_000_000).stop == ()
    assert exchange(State.RUNNING, 90_000_000).rollout is None
    assert exchange(State.PREPARING, 1000).stop == ("w.0.1",)


def test_an_update_is_through_when_the_new_version_rests_at_its_node_however_its_runs_end() -> None:
    fresh = {"version": 2, "restarts": 9, "created_ms": 1000, "state_since_ms": 29_000, "exit_code": 1}
    done = exchange(State.PREPARING, 30_000, **fresh)
    assert done.rollout is not None
    assert done.rollout.phase is Phase.SETTLED


@pytest.mark.parametrize(
    ("state", "shown"),
    [
        (State.ASSIGNED, WorkloadState.STARTING),
        (State.PREPARING, WorkloadState.SCHEDULED),
        (State.RUNNING, WorkloadState.RUNNING),
    ],
)
def test_between_its_runs_it_is_scheduled(state: State, shown: WorkloadState) -> None:
    record = assignment(state=state, reason="next run")
    now = workload_status(backup(), {0: record}, {"uid-n": node()})
    assert (now.state, now.reason) == (shown, "next run")


@pytest.mark.parametrize(
    ("given", "said"),
    [
        ({"schedule": "75 * * * *"}, "has the minute '75': it must be 0 to 59"),
        ({"schedule": None}, "requires a schedule"),
        ({"mode": Mode.BATCH}, "requires mode: cron, but this workload is a batch"),
        (
            {"mode": None, "schedule": None, "overlap": Overlap.WAIT},
            "overlap (--overlap) requires a schedule",
        ),
        ({"mode": None, "schedule": None, "timezone": "CET"}, "timezone (--timezone) requires a schedule"),
        ({"replicas": 2}, "a schedule always has one replica"),
        ({"restart": RestartPolicy.ALWAYS}, "the runs of a schedule are meant to exit"),
        ({"parallel": 2}, "parallel applies only to a batch"),
        ({"update": UpdateRequest(order=Order.START_FIRST)}, "never runs two copies at the same time"),
    ],
)
def test_what_contradicts_a_schedule_is_refused(given, said: str) -> None:
    asked = {"kind": Kind.PROCESS, "command": ("x",), "mode": Mode.CRON, "schedule": "@daily", **given}
    with pytest.raises(SwarmletError) as refused:
        workload_spec(SubmitRequest(**asked), "id")
    assert said in str(refused.value)


def test_a_schedule_runs_to_its_end_and_is_tried_again_as_asked() -> None:
    asked = SubmitRequest(
        kind=Kind.PROCESS, command=("x",), mode=Mode.CRON, schedule="@daily", retries=2, deadline_s=60
    )
    made = workload_spec(asked, "id")
    assert (made.restart, made.retries, made.schedule) == (RestartPolicy.NEVER, 2, Schedule("@daily"))


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("europe/berlin", "Europe/Berlin"),
        ("Berlin", "Europe/Berlin"),
        ("Europe/Berln", "Europe/Berlin"),
        ("New York", "America/New_York"),
        ("../../etc/passwd", ""),
        ("\0", ""),
    ],
)
def test_an_unknown_time_zone_is_refused_with_the_one_that_may_be_meant(name: str, meant: str) -> None:
    with pytest.raises(SwarmletError, match="not a time zone") as refused:
        time_zones.refuse_unknown([backup(schedule=Schedule("@daily", name)).spec])
    assert str(refused.value.fields["hint"]).startswith(f"--timezone {meant}")
    time_zones.refuse_unknown([backup().spec, backup(schedule=Schedule("@daily")).spec])


def test_a_machine_without_a_list_of_time_zones_knows_utc_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    import zoneinfo  # noqa: PLC0415 - what is looked through here

    monkeypatch.setattr(time_zones, "_offset", lambda _name, _at: None)
    monkeypatch.setattr(zoneinfo, "available_timezones", set)
    assert time_zones.unknown("UTC") is None
    assert "no time zone database" in (time_zones.unknown("Europe/Berlin") or ("",))[0]
