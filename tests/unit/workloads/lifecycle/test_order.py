"""What a workload of an application waits for before it begins."""

from __future__ import annotations

import pytest

from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.spec import Condition, HealthCheck, StartOrder, Together
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Assignment, Kind, WorkloadSpec
from swarmlet.workloads.lifecycle.order import Order
from swarmlet.workloads.lifecycle.replica import Ending, Phase, Replica

STATES = AssignmentState


def made(name: str, app: str = "shop", state: AssignmentState = STATES.ASSIGNED, **given) -> Replica:
    after = given.pop("after", {})
    health = HealthCheck(tcp=True) if given.pop("checked", False) else None
    spec = WorkloadSpec(
        name=name, kind=Kind.CONTAINER, app=app, together=Together((name,), after), health=health
    )
    phase = {STATES.RUNNING: Phase.RUNNING, STATES.SUCCEEDED: Phase.ENDED, STATES.FAILED: Phase.ENDED}
    run, order = given.pop("run", name), given.pop("order", StartOrder())
    given = {"phase": phase.get(state, Phase.WAITING), **given}
    return Replica(Assignment(run, run, 0, 1, spec, order=order), state=state, **given)


def waits_for(replica: Replica, replicas: list[Replica]) -> str | None:
    hold = Order(replicas).why_waiting(replica)
    return hold and hold.reason


@pytest.mark.parametrize(
    ("condition", "other", "waits"),
    [
        ("started", made("db"), "waits until db has started"),
        ("started", made("db", state=STATES.RUNNING), None),
        ("started", made("db", state=STATES.SUCCEEDED), None),
        ("healthy", made("db", state=STATES.RUNNING, checked=True), "waits until db is healthy"),
        ("healthy", made("db", state=STATES.RUNNING, checked=True, healthy_ms=5), None),
        ("healthy", made("db", state=STATES.RUNNING), None),
        ("succeeded", made("db", state=STATES.RUNNING), "waits until db has completed successfully"),
        ("succeeded", made("db", state=STATES.SUCCEEDED), None),
        ("succeeded", made("db", state=STATES.FAILED, reason="exit 3"), "waits for db, which failed: exit 3"),
        ("started", made("db", "blog", STATES.RUNNING), "waits for db, which is not on this node yet"),
        (
            "started",
            made("db", state=STATES.RUNNING, leaving=True),
            "waits for db, which is not on this node yet",
        ),
    ],
)
def test_it_begins_once_the_others_have_come_so_far(
    condition: str, other: Replica, waits: str | None
) -> None:
    web = made("web", after={"db": Condition(condition)})
    assert waits_for(web, [web, other]) == waits


def test_a_later_start_waits_only_for_what_is_on_its_way() -> None:
    web = made("web", state=STATES.PREPARING, after={"db": Condition.HEALTHY})
    assert waits_for(web, [web]) is None
    from_before_the_boot = made("db", state=STATES.RUNNING, phase=Phase.ADOPTING, checked=True, healthy_ms=5)
    assert waits_for(web, [web, from_before_the_boot]) == "waits until db is healthy"
    given_up = made(
        "db", state=STATES.RUNNING, checked=True, reason="failed", cause=Cause(CauseKind.CHECK_FAILED)
    )
    assert waits_for(web, [web, given_up]) is None


def test_the_newest_run_of_a_task_counts() -> None:
    web = made("web", after={"prep": Condition.SUCCEEDED})
    failed = made("prep", state=STATES.FAILED, reason="exit 1", run="a")
    succeeded = made("prep", state=STATES.SUCCEEDED, run="b")
    assert waits_for(web, [failed, web, succeeded]) is None
    assert waits_for(web, [succeeded, web, failed]) == "waits for prep, which failed: exit 1"


def test_a_task_that_the_node_has_forgotten_passes_its_own_conditions_on() -> None:
    order = StartOrder(met=("prep",), inherited={"db": Condition.STARTED})
    web = made("web", after={"prep": Condition.SUCCEEDED}, order=order)
    assert waits_for(web, [web]) is None
    assert waits_for(web, [web, made("db")]) == "waits until db has started"


def test_replicas_of_versions_that_depend_on_each_other_stop_at_once() -> None:
    stopping = {"phase": Phase.STOPPING, "ending": Ending(STATES.STOPPED, "")}
    web, db = made("web", after={"db": Condition.STARTED}, **stopping), made("db", **stopping)
    assert [*map(Order([web, db]).may_stop, (web, db))] == [True, False]
    db = made("db", after={"web": Condition.STARTED}, **stopping)
    assert [*map(Order([web, db]).may_stop, (web, db))] == [True, True]
