"""What ``logs --previous`` shows: why the version failed that was taken back, else what ended last."""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.coordinator.control.logs.replica_text import earlier_one
from swarmlet.model.rollout import Rollout
from swarmlet.model.states import AssignmentState as State
from tests.fakes.records import assignment, workload

RUNS = assignment(replica=0, epoch=2, state_since_ms=50)
BEFORE = assignment(replica=0, epoch=1, state=State.STOPPED, state_since_ms=40)
CRASHED = assignment(replica=1, state=State.STOPPED, version=2, restarts=3, state_since_ms=20)
STOPPED = assignment(replica=2, state=State.STOPPED, version=2, state_since_ms=30)
ALL = (RUNS, BEFORE, CRASHED, STOPPED)
LATEST = {0: RUNS, 1: CRASHED, 2: STOPPED}


def test_of_the_version_that_failed_the_replica_that_crashed_is_shown() -> None:
    row = replace(workload(), rollout=Rollout(failed=2))
    assert earlier_one(row, ALL, LATEST, None) is CRASHED
    assert earlier_one(row, ALL, LATEST, 2) is STOPPED


def test_after_a_move_that_came_to_nothing_its_copy_is_shown() -> None:
    moved = replace(CRASHED, version=1, replica=3, state_since_ms=60)
    row = replace(workload(), rollout=Rollout(failed=2, stuck="replica 3 on b: exit code 7"))
    assert earlier_one(row, (*ALL, moved), {**LATEST, 3: moved}, None) is moved


def test_where_nothing_failed_what_ended_is_shown_and_never_what_runs() -> None:
    assert earlier_one(workload(), (RUNS, BEFORE), {0: RUNS}, None) is BEFORE
    assert earlier_one(workload(), (RUNS,), {0: RUNS}, None) is None
