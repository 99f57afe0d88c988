"""The coordinator waits for the longest lease that a node may hold."""

from __future__ import annotations

from types import SimpleNamespace

from swarmlet.coordinator.nodes.lease_grants import Terms
from swarmlet.coordinator.nodes.node_states import NodeStates
from swarmlet.coordinator.nodes.singleton_hold import hold_after
from swarmlet.coordinator.scheduling.replica_steps import GRACE_S, PlanContext, patience
from swarmlet.model.low_data import LONG_LEASE
from swarmlet.model.membership import NodeState
from tests.fakes.records import assignment, node

LONG = {LONG_LEASE: "true"}


def test_n4_a_new_coordinator_expects_the_lease_that_the_label_names() -> None:
    assert (Terms().longest_ms(node()), Terms().longest_ms(node(labels=LONG))) == (15_000, 300_000)


def test_n4_the_singleton_of_a_removed_node_waits_for_its_long_lease() -> None:
    removed = node(state=NodeState.REVOKED, labels=LONG)
    assert patience(assignment(), removed, PlanContext(0, up_s=20), singleton=True) == 280 + GRACE_S


def test_n4_singletons_wait_for_long_leases_after_a_restore() -> None:
    restore = SimpleNamespace(at_ms=500)
    assert hold_after(range(1000), [node(), node("sim", labels=LONG)], restore, 15_000).restored_s > 300
    assert hold_after(range(1000), [node()], restore, 15_000).restored_s < 20


def test_n6_an_outage_of_the_carrier_moves_no_work() -> None:
    states, nodes = NodeStates(Terms()), [node(f"n{number}", labels=LONG) for number in range(4)]
    for number, record in enumerate(nodes):
        states.lease(record, "joined", 0, 0, 0)
        states.lease(record, "suspect", 150_000, 150 + 15 * number, 0)
    lapse = states.lease(nodes[0], "lost", 300_000, 300, 0)
    assert "a node counts as down after 300 s" in lapse.reason
    assert "4 of 4 nodes went offline" in states.suspended(300).reason
