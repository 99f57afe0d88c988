"""What is kept of constraints is what judging every node anew would say."""

from __future__ import annotations

import random

from msgspec.structs import replace

from swarmlet.coordinator.feasibility.conditions import MOST, Conditions
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.constraints import parse_constraint
from swarmlet.model.membership import NodeState
from tests.fakes.records import CLUSTER, node, profile

ASKED = [
    tuple(parse_constraint(text) for text in texts)
    for texts in (("zone==a",), ("zone!=a", "arch==arm64"), ("name==n1",), ("class==edge", "zone==b"))
]


def test_it_follows_every_node_that_changes(seed: int) -> None:
    dice, made = random.Random(seed), ClusterState(CLUSTER)
    for _ in range(300):
        name = f"n{dice.randint(1, 8)}"
        labels = dice.choice([{}, {"zone": "a"}, {"zone": "b"}])
        row = node(name, labels=labels, profile=profile(name, arch=dice.choice(["arm64", "x86_64"])))
        made.put_node(replace(row, state=dice.choice(list(NodeState)), serial=str(dice.random())))
        asked = dice.choice(ASKED)
        assert made.conditions.unmet(asked) == Conditions(made.nodes).unmet(asked)


def test_only_what_was_asked_lately_is_kept() -> None:
    conditions = Conditions({"uid-n": node()})
    for number in range(3 * MOST):
        conditions.unmet((parse_constraint(f"rack=={number}"),))
    assert len(conditions._unmet) == MOST
