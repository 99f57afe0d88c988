"""What the cluster is told, and when."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from swarmlet.model.states import AssignmentState as State
from swarmlet.model.workload import Observation
from swarmlet.workloads.persistence.outbox import Outbox


def seen(state: State, sequence: int, reason: str = "", name: str = "w.0.1") -> Observation:
    return Observation(assignment_id=name, epoch=1, sequence=sequence, state=state, since_ms=0, reason=reason)


class Scene:
    """An outbox whose moments pass when the test says so."""

    def __init__(self) -> None:
        self.moments: list[Callable[[], None]] = []
        self.outbox = Outbox(self.moments.append)
        self.told: list[list[State]] = []
        self.outbox.subscribe(lambda: self.told.append([one.state for one in self.outbox.open()]))


def test_what_runs_within_a_moment_is_told_once() -> None:
    scene = Scene()
    scene.outbox.put(seen(State.PREPARING, 1))
    assert scene.told == []
    scene.outbox.put(seen(State.RUNNING, 2))
    assert scene.told == [[State.RUNNING]]


def test_what_others_have_to_tell_does_not_take_it_along() -> None:
    scene = Scene()
    scene.outbox.put(seen(State.PREPARING, 1))
    scene.outbox.put(seen(State.STOPPED, 5, name="other.0.1"))
    scene.outbox.put(seen(State.RUNNING, 2))
    assert scene.told == [[State.STOPPED], [State.STOPPED, State.RUNNING]]
    (moment,) = scene.moments
    moment()
    assert len(scene.told) == 2


def test_what_takes_longer_to_prepare_is_told_so() -> None:
    scene = Scene()
    scene.outbox.put(seen(State.PREPARING, 1))
    scene.outbox.put(seen(State.PREPARING, 1))
    (moment,) = scene.moments
    moment()
    assert scene.told == [[State.PREPARING]]


@pytest.mark.parametrize("state", [state for state in State if state is not State.PREPARING])
def test_all_else_is_told_at_once(state: State) -> None:
    scene = Scene()
    scene.outbox.put(seen(state, 1))
    assert scene.told == [[state]]


def test_why_something_waits_is_told_at_once() -> None:
    scene = Scene()
    scene.outbox.put(seen(State.PREPARING, 1, "exit code 1; starts again in 2 s"))
    assert scene.told == [[State.PREPARING]]
