"""Constraints that end with the id of one node refuse the same nodes as judging each node does."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.feasibility.conditions import Conditions
from swarmlet.coordinator.feasibility.filters import unmet
from swarmlet.model.constraints import parse_constraint
from tests.fakes.records import node

NODES = {one.node_uid: one for one in (node("a", labels={"room": "attic"}), node("b"), node("c"))}


@pytest.mark.parametrize("before", [(), ("room==attic",), ("id!=uid-b",)])
@pytest.mark.parametrize("last", ["id==uid-a", "id==UID-B", "id==nobody", "id==uid-*", "id!=uid-a"])
def test_a_constraint_on_the_id_refuses_all_other_nodes(before: tuple[str, ...], last: str) -> None:
    constraints = tuple(map(parse_constraint, (*before, last)))
    expected = {uid: refusal for uid, one in NODES.items() if (refusal := unmet(constraints, one))}
    assert Conditions(NODES).unmet(constraints) == expected


def test_all_other_nodes_have_one_reason() -> None:
    reasons = [
        refusal.reason for refusal in Conditions(NODES).unmet((parse_constraint("id==uid-a"),)).values()
    ]
    assert reasons == ["the constraint id==uid-a is not met (the node has another id)"] * 2
