"""All users of a volume are placed on one node, in whichever order they come."""

from __future__ import annotations

from itertools import permutations

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.applications import pool_of
from swarmlet.coordinator.scheduling.pending_reasons import prospect_of
from swarmlet.coordinator.scheduling.planner import plan
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.scheduling.shared_volumes import why_split
from swarmlet.coordinator.scheduling.volume_affinity import home_of
from swarmlet.coordinator.transfers.move_plans import target_for, unit_of
from swarmlet.errors import SwarmletError
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.spec import Together, Volume
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import WaitsFor
from tests.fakes.judging import apply
from tests.fakes.records import assignment, node, workload
from tests.unit.coordinator.scheduling.test_volume_affinity import DATA, cluster, decide

ONE, TWO = Volume("one", "/one", of="first"), Volume("two", "/two", of="second")
USERS = {"first": (ONE,), "second": (TWO,), "both": (ONE, TWO)}


@pytest.mark.parametrize("order", [*permutations(USERS)])
@pytest.mark.parametrize("is_one_plan", [True, False])
def test_users_of_shared_volumes_get_one_node(order: tuple[str, ...], is_one_plan: bool) -> None:
    rows = [
        replace(workload(name, app="shop", volumes=USERS[name]), created_ms=at)
        for at, name in enumerate(order)
    ]
    made = cluster([node("a"), node("b"), node("c")], rows)
    for names in [order] if is_one_plan else [[name] for name in order]:
        apply(made, plan(made, names, PlanContext(1000)))
    assert len(made.assignments) == 3
    assert len({record.node_uid for record in made.assignments.values()}) == 1


def test_a_user_outside_the_network_of_its_application_is_placed_and_moved_with_it() -> None:
    rows = [
        workload("web", app="shop", together=Together()),
        workload("both", app="shop", volumes=(ONE,)),
        replace(workload("first", app="shop", volumes=(ONE,), together=Together()), created_ms=2**40),
    ]
    made = cluster([node("a"), node("b")], rows, [assignment("web", node_uid="uid-b")])
    assert [place.node_uid for place in decide(made).place] == ["uid-b"] * 2
    apply(made, decide(made))
    for row in rows:
        assert {name for name, _ in unit_of(made, row, 0).replicas} == {"web", "both", "first"}


@pytest.mark.parametrize(
    ("b", "waits_for", "advice"),
    [
        ({"state": NodeState.DOWN}, WaitsFor.NODE, "bring b back online; if the node is lost"),
        ({"availability": Availability.CORDONED}, WaitsFor.CHANGE, "stratoswarm nodes uncordon b"),
    ],
)
def test_a_user_waits_for_the_node_of_the_other_users_and_not_for_room(b, waits_for, advice) -> None:
    rows = [workload(name, app="shop", volumes=volumes) for name, volumes in USERS.items()]
    made = cluster([node("a"), node("b", **b)], rows, [assignment("first", node_uid="uid-b")])
    assert "second" in decide(made).pending
    prospect = prospect_of(made, made.workloads["second"])
    assert prospect.waits_for is waits_for
    assert prospect.remedy.startswith(advice)


def test_users_that_an_earlier_release_placed_apart_are_named_and_not_moved() -> None:
    rows = [workload(name, app="shop", volumes=(ONE,)) for name in ("first", "both")]
    nodes = [node("a"), node("b"), node("c")]
    beside = cluster(nodes, rows, [assignment(name, node_uid="uid-a") for name in ("first", "both")])
    assert why_split(beside, rows) == ""
    made = cluster(nodes, rows, [assignment("first", node_uid="uid-a"), assignment("both", node_uid="uid-b")])
    assert "first on a and both on b should share a volume" in why_split(made, rows)
    with pytest.raises(SwarmletError) as refused:
        target_for(made, pool_of(made), unit_of(made, rows[0], 0), nodes[2])
    assert "each has a separate copy" in refused.value.next


@pytest.mark.parametrize(
    ("state", "is_tied"), [(AssignmentState.STOPPED, False), (AssignmentState.LOST, True)]
)
def test_a_node_whose_volumes_were_removed_does_not_hold_a_new_workload(
    state: AssignmentState, is_tied: bool
) -> None:
    new = workload(volumes=DATA)
    old = replace(new, workload_id="old", stopping=True)
    made = cluster([node("a"), node("b")], [old, new], [assignment("old", node_uid="uid-a", state=state)])
    assert (home_of(made, new, 0) is not None) is is_tied
