"""What a workload of an application waits for before it begins."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.model.spec import Condition, HealthCheck, Together
from swarmlet.model.workload import Assignment, AssignmentState, Kind, WorkloadSpec
from swarmlet.workloads.lifecycle.order import waits_for
from swarmlet.workloads.lifecycle.replica import Phase, Replica

STATES = AssignmentState


def made(name: str, app: str = "shop", state: AssignmentState = STATES.ASSIGNED, **given) -> Replica:
    after = given.pop("after", {})
    health = HealthCheck(tcp=True) if given.pop("checked", False) else None
    spec = WorkloadSpec(
        name=name, kind=Kind.CONTAINER, app=app, together=Together((name,), after), health=health
    )
    return Replica(Assignment(name, name, 0, 1, spec), state=state, **given)


@pytest.mark.parametrize(
    ("condition", "other", "waits"),
    [
        ("started", made("db"), "waits until db has started"),
        ("started", made("db", state=STATES.RUNNING), None),
        ("started", made("db", state=STATES.SUCCEEDED), None),
        ("healthy", made("db", state=STATES.RUNNING, checked=True), "waits until db is healthy"),
        ("healthy", made("db", state=STATES.RUNNING, checked=True, healthy_ms=5), None),
        ("healthy", made("db", state=STATES.RUNNING), None),
        ("succeeded", made("db", state=STATES.RUNNING), "waits until db has ended well"),
        ("succeeded", made("db", state=STATES.SUCCEEDED), None),
        ("succeeded", made("db", state=STATES.FAILED, reason="exit 3"), "waits for db, which failed: exit 3"),
        ("started", made("db", "blog", STATES.RUNNING), "waits for db, which is not here yet"),
        ("started", made("db", state=STATES.RUNNING, leaving=True), "waits for db, which is not here yet"),
    ],
)
def test_it_begins_once_the_others_have_come_so_far(
    condition: str, other: Replica, waits: str | None
) -> None:
    web = made("web", after={"db": Condition(condition)})
    assert waits_for(web, [web, other]) == waits


def test_only_the_first_start_waits() -> None:
    web = made("web", after={"db": Condition.HEALTHY})
    for again in (replace(web, restarts=1), replace(web, recovered=True, phase=Phase.WAITING)):
        assert waits_for(again, [again]) is None
