"""What is said of a workload that was changed, and when it is over."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from swarmlet.client.progress import (
    End,
    Neighbours,
    change_status,
    failure,
    in_application,
    is_first_start,
    timed_out,
    with_doubts,
)
from swarmlet.client.wait import late
from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.deployment_view import Change, ChangeView
from swarmlet.model.membership import NodeState
from swarmlet.model.rollout import Obstacle, Phase, UpdateView
from swarmlet.model.spec import Mode, Together
from swarmlet.model.states import AssignmentState, WorkloadState
from swarmlet.model.views import AssignmentView, WaitsFor, WorkloadView
from swarmlet.model.workload import Kind, WorkloadSpec

SPEC = WorkloadSpec(name="web", kind=Kind.PROCESS, command=("x",), mode=Mode.SERVICE)
HERE = AssignmentView("ab.0.1", 0, 1, "pi", "n1", AssignmentState.RUNNING, 0, "", None, 0, stop=False)
WEB = WorkloadView(
    workload_id="ab", name="web", state=WorkloadState.RUNNING, since_ms=0, reason="", wanted=1, running=1,
    exit_code=None, created_ms=0, created_by="uid:0", assignments=(HERE,), spec=SPEC,
)  # fmt: skip


def web(**fields: Any) -> WorkloadView:
    return msgspec.structs.replace(WEB, **fields)


def here(**fields: Any) -> tuple[AssignmentView]:
    return (msgspec.structs.replace(HERE, **fields),)


def change(kind: Change = Change.CREATE, version: int = 1) -> ChangeView:
    return ChangeView(name="web", change=kind, workload_id="ab", version=version)


def test_a_new_replica_counts_when_it_was_well_for_a_while() -> None:
    now = change_status(change(), WEB)
    assert (now.end, now.well_s) == (End.THROUGH, SPEC.update.healthy_for_s)
    unwell = change_status(change(), web(assignments=here(healthy=False)))
    assert unwell.end is None
    assert "not healthy yet" in unwell.said


def test_an_unchanged_workload_on_a_node_that_is_down_is_no_success() -> None:
    item = web(assignments=here(node_state=NodeState.DOWN), down=True, running=0, reason="pi is down")
    told = failure(unchanged := change(Change.UNCHANGED), item, change_status(unchanged, item))
    assert (told.exit_code, told.next[:8]) == (6, "bring pi")


def test_nobody_waits_for_a_workload_that_only_its_lost_node_can_run() -> None:
    waiting = {
        "state": WorkloadState.PENDING,
        "waits_for": WaitsFor.NODE,
        "running": 0,
        "reason": "pi is down",
    }
    lost = web(assignments=here(node_state=NodeState.DOWN, state=AssignmentState.LOST), **waiting)
    assert change_status(change(Change.SCALE), lost).end is End.HOMELESS
    assert change_status(change(), web(assignments=(), **waiting)).end is None


def test_a_deployment_waits_while_the_data_of_its_workload_moves() -> None:
    stopped = web(state=WorkloadState.PENDING, waits_for=WaitsFor.ROOM, running=0, reason="its data moves")
    assert change_status(change(), stopped).end is End.THROUGH
    assert change_status(change(), msgspec.structs.replace(stopped, held=True)).end is None


def test_a_daemon_that_was_not_scheduled_yet_is_waited_for() -> None:
    daemon = msgspec.structs.replace(SPEC, mode=Mode.DAEMON)
    item = web(spec=daemon, state=WorkloadState.STARTING, wanted=0, running=0, assignments=())
    assert change_status(change(), item).end is None


def test_one_that_is_started_again_and_again_has_failed() -> None:
    coming = here(restarts=3, state=AssignmentState.PREPARING, reason="exit code 7")
    item = web(assignments=coming, state=WorkloadState.STARTING, running=0)
    for kind in (Change.CREATE, Change.UNCHANGED):
        now = change_status(change(kind), item)
        assert now.end is End.FAILED
        told = failure(change(kind), item, now)
        assert told is not None
        assert (told.code, "exit code 7" in told.what) == ("SWL-515", True)
    # What runs now may have been started again long ago.
    assert change_status(change(Change.UNCHANGED), web(assignments=here(restarts=9))).end is End.THROUGH


def exchanged(phase: Phase, version: int, failed: int | None = None) -> WorkloadView:
    why = "replica 0: exit code 3" if failed else ""
    return web(version=version, update=UpdateView(phase, version, 0, 1, 0, failed=failed, reason=why))


@pytest.mark.parametrize(
    ("phase", "version", "failed", "end", "said"),
    [
        (Phase.ROLLING, 4, None, None, "version 4 runs on 0 of 1 replicas"),
        (Phase.CANARY, 4, None, None, "being tested there before the other replicas are updated"),
        (Phase.SETTLED, 4, None, End.THROUGH, "version 4 runs: replica 0 on pi"),
        (Phase.REVERTING, 3, 4, None, "version 4 failed: replica 0: exit code 3; rolling back to version 3"),
        (Phase.SETTLED, 3, 4, End.FAILED, "exit code 3"),
        (Phase.PAUSED, 4, 4, End.FAILED, "exit code 3"),
        (Phase.PAUSED, 4, None, End.PAUSED, "is paused"),
        (Phase.SETTLED, 3, None, End.OVERTAKEN, ""),
        (Phase.ROLLING, 5, None, End.OVERTAKEN, ""),
    ],
)
def test_an_update_is_followed_to_its_end(
    phase: Phase, version: int, failed: int | None, end: End | None, said: str
) -> None:
    told, item = change(Change.UPDATE, 4), exchanged(phase, version, failed)
    now = change_status(told, item)
    assert now.end is end
    assert said in now.said
    codes = {End.FAILED: "SWL-515", End.OVERTAKEN: "SWL-516", End.PAUSED: "SWL-517"}
    error = failure(told, item, now) if end else None
    assert (None if error is None else error.code) == (codes.get(end) if end else None)


@pytest.mark.parametrize(
    ("replicas", "step"),
    [
        (here(version=3, stop=True), "; waiting for the previous version to stop"),
        (here(version=4, state=AssignmentState.PREPARING), "; waiting for it to start"),
        (here(version=3) + here(version=4, healthy=False), "; waiting for it to become healthy"),
        (here(version=3) + here(version=4), "; checking that it stays up for 10 s"),
        (here(version=3, stop=True, node_state=NodeState.DOWN), ""),
    ],
)
def test_an_update_says_what_it_waits_for(replicas: tuple[AssignmentView, ...], step: str) -> None:
    item = msgspec.structs.replace(exchanged(Phase.ROLLING, 4), assignments=replicas)
    assert change_status(change(Change.UPDATE, 4), item).said == f"version 4 runs on 0 of 1 replicas{step}"


def test_a_version_that_failed_is_over_when_the_one_before_does_not_run_either() -> None:
    coming = here(restarts=3, state=AssignmentState.PREPARING, reason="exit code 2")
    item = exchanged(Phase.REVERTING, 3, 4)
    item = msgspec.structs.replace(item, assignments=coming, running=0)
    now = change_status(change(Change.UPDATE, 4), item)
    told = failure(change(Change.UPDATE, 4), item, now)
    assert now.end is End.FAILED
    assert told is not None
    assert "version 3 exits too" in told.what
    failed = tuple(msgspec.structs.replace(replica, version=4) for replica in coming)
    assert not change_status(change(Change.UPDATE, 4), msgspec.structs.replace(item, assignments=failed)).end


def test_a_batch_has_got_through_when_its_tasks_began() -> None:
    batch = msgspec.structs.replace(SPEC, mode=Mode.BATCH)
    for state, end in (
        (WorkloadState.STARTING, None),
        (WorkloadState.RUNNING, End.THROUGH),
        (WorkloadState.SUCCEEDED, End.THROUGH),
        (WorkloadState.FAILED, End.FAILED),
    ):
        assert change_status(change(), web(spec=batch, wanted=200, running=0, state=state)).end is end


@pytest.mark.parametrize(
    ("waits_for", "end"),
    [(WaitsFor.ROOM, End.THROUGH), (WaitsFor.NODE, None), (WaitsFor.CHANGE, End.HOMELESS)],
)
def test_one_without_a_node_is_waited_for_where_that_helps(waits_for: WaitsFor, end: End | None) -> None:
    item = web(
        state=WorkloadState.PENDING, running=0, assignments=(), reason="pi: is full", waits_for=waits_for
    )
    now = change_status(change(), item)
    assert (now.end, "pi: is full" in now.said) == (end, True)
    told = failure(change(), item, now) if end else None
    assert (told is not None and told.code == "SWL-500") == (end is End.HOMELESS)


def test_what_is_to_end_is_followed_until_it_did() -> None:
    gone = change(Change.REMOVE)
    assert change_status(gone, web(state=WorkloadState.STOPPING)).end is None
    assert change_status(gone, web(state=WorkloadState.STOPPED, assignments=())).end is End.THROUGH
    stopped = change_status(change(), web(state=WorkloadState.STOPPED, assignments=()))
    assert (stopped.end, stopped.said) == (End.FAILED, "was stopped by a user")


@pytest.mark.parametrize(
    ("obstacle", "updated", "end"),
    [
        (Obstacle.NO_FIT, 0, End.WAITS),
        (Obstacle.TROUBLE, 1, End.WAITS),
        (Obstacle.AWAY, 0, End.WAITS),
        (Obstacle.AWAY, 1, End.THROUGH),
        (Obstacle.IMAGE, 0, None),
    ],
)
def test_nobody_waits_for_an_update_that_cannot_go_on_and_no_advice_ends_what_runs(
    obstacle, updated, end
) -> None:
    item = web(
        version=2, update=UpdateView(Phase.ROLLING, 2, updated, 2, 0, obstacle=obstacle, why="pi: full")
    )
    expected = change(Change.UPDATE, 2)
    now = change_status(expected, item)
    assert (now.end, "pi: full" in now.said) == (end, True)
    assert late(5, item).next.endswith("stratoswarm rollback web")
    if end is End.WAITS:
        told = failure(expected, item, now)
        assert told is not None
        assert (told.exit_code, "stop" in told.next) == (6, False)


def test_a_task_that_others_wait_for_counts_at_its_end_and_fails_them_too() -> None:
    task = web(spec=msgspec.structs.replace(SPEC, mode=Mode.BATCH, together=Together(("prep",))))
    waiting = web(
        state=WorkloadState.STARTING,
        assignments=(),
        reason="waits until prep has completed successfully",
        cause=Cause(CauseKind.WAITING, fields={"name": "prep"}),
    )

    def ends(neighbours: Neighbours) -> list[End | None]:
        return [
            in_application(change_status(change(), item), item, neighbours).end for item in (task, waiting)
        ]

    assert ends(Neighbours(set(), set())) == [End.THROUGH, None]
    assert ends(Neighbours({"prep"}, {"prep"})) == [None, End.FAILED]


@pytest.mark.parametrize(("replica", "well_s"), [({}, 0), ({"healthy": True}, 0), ({"restarts": 1}, 60)])
def test_a_version_that_may_soon_die_is_watched_beyond_its_update(replica, well_s) -> None:
    spec = msgspec.structs.replace(SPEC, app="shop")
    item = msgspec.structs.replace(exchanged(Phase.SETTLED, 2), spec=spec, assignments=here(**replica))
    status = with_doubts(change_status(change(Change.UPDATE, 2), item), item)
    assert (status.end, status.well_s) == (End.THROUGH, well_s)


def test_a_version_that_went_back_with_another_leads_to_that_one() -> None:
    cause = Cause(CauseKind.BLOCKED, fields={"name": "migrate"})
    update = UpdateView(
        Phase.SETTLED, 1, 1, 1, 0, failed=2, reason="migrate failed: exit code 1", cause=cause
    )
    item, told = web(update=update, spec=msgspec.structs.replace(SPEC, app="shop")), change(Change.UPDATE, 2)
    assert failure(told, item, change_status(told, item)).next.startswith("stratoswarm why shop/migrate;")


def test_a_rollback_after_which_nothing_runs_is_no_success() -> None:
    update = UpdateView(
        Phase.REVERTING, 1, 0, 1, 0, obstacle=Obstacle.AWAY, why="replica 0 is on pi, which is down"
    )
    item = web(assignments=here(node_state=NodeState.DOWN), running=0, update=update)
    assert change_status(change(Change.UPDATE), item).end is End.WAITS
    assert change_status(change(Change.UPDATE), msgspec.structs.replace(item, running=1)).end is End.THROUGH


def test_a_time_limit_does_not_hide_that_an_update_has_failed() -> None:
    told = change(Change.UPDATE, 4)
    assert timed_out(told, exchanged(Phase.REVERTING, 3, 4), 60).code == "SWL-515"
    assert timed_out(told, exchanged(Phase.ROLLING, 4), 60).code == "SWL-511"


def test_a_timeout_names_the_part_of_an_app_that_has_no_node() -> None:
    def part(name, state, app="shop", assignments=(), **fields):
        spec = msgspec.structs.replace(SPEC, app=app, together=Together(names=(name,)))
        return web(name=name, spec=spec, state=state, running=0, assignments=assignments, **fields)

    waiting = part("web", WorkloadState.STARTING)
    setup = part("setup", WorkloadState.PENDING, reason="pi is down", remedy="bring pi back online")
    error = timed_out(change(), waiting, 60, [waiting, setup])
    assert (error.code, error.next) == ("SWL-511", "bring pi back online")
    assert "setup is still pending (pi is down)" in str(error)
    for item, other in [
        (waiting, part("setup", WorkloadState.RUNNING)),
        (waiting, part("setup", WorkloadState.PENDING, app="blog", reason="pi is down")),
        (part("web", WorkloadState.STARTING, assignments=(HERE,)), setup),
    ]:
        assert "web is still starting" in str(timed_out(change(), item, 60, [item, other]))


def test_nobody_waits_for_an_unchanged_service_that_has_turned_unhealthy() -> None:
    told, item = change(Change.UNCHANGED), web(state=WorkloadState.STARTING, running=0, condition="unhealthy")
    assert not is_first_start(told, item)
    assert change_status(told, item).end is End.FAILED
