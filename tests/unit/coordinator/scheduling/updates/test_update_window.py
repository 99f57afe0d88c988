"""What waits for its window: the request, the first decision, and what people are told."""

from __future__ import annotations

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.differences import differences
from swarmlet.coordinator.host import time_zones
from swarmlet.coordinator.scheduling.planner import plan
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.scheduling.updates.replica_evaluation import Now
from swarmlet.coordinator.scheduling.updates.update_window import advance, begin, wait_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.views.workloads import current_status, update_view, workload_row
from swarmlet.errors import SwarmletError
from swarmlet.manifests.validation import workload_spec
from swarmlet.model.deployment_view import Change
from swarmlet.model.records import VersionRecord
from swarmlet.model.rollout import Phase, Rollout, waiting_rollout
from swarmlet.model.spec import Mode, Volume
from swarmlet.model.states import AssignmentState
from swarmlet.model.update_policy import UpdatePolicy, Window
from swarmlet.model.workload import Kind, RestartPolicy
from swarmlet.model.workload_requests import SubmitRequest, UpdateRequest
from tests.fakes.judging import planner_view
from tests.fakes.records import AGENT, CLUSTER, assignment, node, spec, workload
from tests.unit.model.test_cron import moment

NIGHT = Window("Mon-Fri 02:00-05:00", "Europe/Berlin")
SUNDAY_MS, MONDAY_MS = moment("2026-12-20T17:00") * 1000, moment("2026-12-21T01:00") * 1000


def till(rollout: Rollout, version: int = 1, **policy):
    row = workload(
        "till",
        mode=Mode.SERVICE,
        restart=RestartPolicy.ALWAYS,
        update=UpdatePolicy(**{"window": NIGHT, **policy}),
    )
    return replace(row, version=version, rollout=rollout)


def now(at_ms: int, **given) -> Now:
    record = assignment("till", created_ms=at_ms - 10**9, **given)
    return planner_view(workload("till"), record, at_ms)


def test_a_version_that_heeds_its_window_is_held_and_says_until_when() -> None:
    step = advance(till(Rollout(newest=2, phase=Phase.ROLLING, good=1), 2), None, now(SUNDAY_MS))
    assert step.rollout is not None
    assert (step.version, step.rollout.next, step.rollout.phase) == (1, 2, Phase.SETTLED)
    assert step.rollout.opens_ms == MONDAY_MS
    said = (
        "waiting for the update window (Mon-Fri 02:00-05:00), which opens on Monday 2026-12-21 02:00"
        " Europe/Berlin"
    )
    assert step.rollout.reason == said


@pytest.mark.parametrize(
    ("rollout", "policy", "at_ms"),
    [
        (Rollout(newest=2, phase=Phase.ROLLING, good=1), {}, MONDAY_MS),
        (Rollout(newest=2, phase=Phase.ROLLING, good=1), {"window": UNSET}, SUNDAY_MS),
        (Rollout(newest=2, phase=Phase.ROLLING, good=1, at_once=True), {}, SUNDAY_MS),
        (Rollout(newest=2, phase=Phase.REVERTING), {}, SUNDAY_MS),
    ],
)
def test_what_is_in_its_window_has_none_or_goes_back_is_not_held(rollout, policy, at_ms) -> None:
    row = till(replace(rollout, since_ms=at_ms), 2, **policy)
    step = advance(row, None, now(at_ms))
    assert step.version == 2
    assert step.rollout is not None
    assert step.rollout.numbers == "0-1"


def test_while_a_version_waits_the_time_is_looked_at_again() -> None:
    wait = wait_of(UpdatePolicy(window=NIGHT), SUNDAY_MS)
    assert wait is not None
    row = till(waiting_rollout(Rollout(newest=2), 2, *wait))
    following = VersionRecord("till", 2, row.spec, None)
    step = advance(row, following, now(SUNDAY_MS))
    assert (step.rollout, step.wake_s) == (None, 600)
    assert advance(row, following, now(MONDAY_MS - 5000)).wake_s == 5
    begun = advance(row, following, now(MONDAY_MS))
    assert begun == begin(row, following, MONDAY_MS)
    assert begun.rollout is not None
    assert (begun.version, begun.rollout.phase, begun.rollout.good) == (2, Phase.ROLLING, 1)


@pytest.fixture
def cluster() -> ClusterState:
    made, row = ClusterState(CLUSTER), till(waiting_rollout(Rollout(newest=2), 2, MONDAY_MS, "waits"))
    following = VersionRecord("till", 2, replace(row.spec, command=("new",)), None)
    made.load([node()], [row], [assignment("till")], [following])
    return made


def test_what_waits_is_shown_beside_what_runs(cluster: ClusterState) -> None:
    shown = update_view(cluster, cluster.workloads["till"])
    assert shown is not None
    assert (shown.phase, shown.version, shown.updated, shown.good) == (Phase.PAUSED, 2, 0, 1)
    assert (shown.opens_ms, shown.reason) == (MONDAY_MS, "waits")
    row = cluster.workloads["till"]
    assert workload_row(cluster, row, current_status(cluster, row)).update.phase is Phase.PAUSED


@pytest.mark.parametrize(
    ("given", "change"),
    [
        ({"command": ("new",)}, Change.UNCHANGED),
        ({"command": ("newer",)}, Change.UPDATE),
        ({"command": ("new",), "replicas": 2}, Change.UPDATE),
        ({"command": ("new",), "priority": 1}, Change.UPDATE),
        ({}, Change.UPDATE),
    ],
)
def test_a_file_is_compared_with_the_version_that_waits(cluster: ClusterState, given, change: Change) -> None:
    asked = replace(cluster.workloads["till"].spec, **given)
    (found,) = differences(cluster, "", [asked], prune=False)
    assert found.change is change


def asked(**given) -> SubmitRequest:
    fields = {"kind": Kind.PROCESS, "command": ("x",), "mode": Mode.SERVICE, "name": "till", **given}
    return SubmitRequest(**fields)


@pytest.mark.parametrize(
    ("given", "zone"),
    [
        ({}, "UTC"),
        ({"timezone": "Asia/Tokyo"}, "Asia/Tokyo"),
        ({"timezone": "Asia/Tokyo", "zone": "Europe/Berlin"}, "Europe/Berlin"),
        ({"timezone": "Asia/Tokyo", "mode": Mode.CRON, "schedule": "@daily"}, "Asia/Tokyo"),
    ],
)
def test_a_window_means_the_clock_that_is_named(given, zone: str) -> None:
    update = UpdateRequest(window="02:00-05:00", zone=given.pop("zone", ""))
    made = workload_spec(asked(update=update, **given), "id")
    assert made.update.window == Window("02:00-05:00", zone)


@pytest.mark.parametrize(
    ("given", "said"),
    [
        ({"update": UpdateRequest(window="at night")}, "update.window (--update-window) has 'at night'"),
        ({"update": UpdateRequest(zone="Europe/Berlin")}, "update.zone requires update.window"),
        ({"update": UpdateRequest(window="02:00-05:00"), "mode": Mode.BATCH}, "this workload is a task"),
        ({"update": UpdateRequest(window="02:00-05:00"), "mode": None}, "this workload is a task"),
    ],
)
def test_a_window_that_cannot_be_is_refused(given, said: str) -> None:
    with pytest.raises(SwarmletError) as refused:
        workload_spec(asked(**given), "id")
    assert said in str(refused.value)


def test_a_zone_that_there_is_not_is_refused_with_the_one_that_may_be_meant() -> None:
    wrong = spec(update=UpdatePolicy(window=Window("02:00-05:00", "Europe/Berln")))
    with pytest.raises(SwarmletError, match=r"update\.zone") as refused:
        time_zones.refuse_unknown([wrong])
    assert "Europe/Berlin" in str(refused.value.fields["hint"])


@pytest.mark.parametrize(("volumes", "version"), [((Volume("data", "/data"),), 2), ((), None)])
def test_a_replica_whose_volume_has_seen_the_next_version_keeps_that(
    cluster: ClusterState, volumes, version
) -> None:
    row = cluster.workloads["till"]
    cluster.put_workload(replace(row, spec=replace(row.spec, volumes=volumes)))
    cluster.put_agent("uid-n", AGENT)
    cluster.put_assignment(assignment("till", version=2, state=AssignmentState.STOPPED))
    (placed,) = plan(cluster, ["till"], PlanContext(now_ms=SUNDAY_MS)).place
    assert placed.version == version
