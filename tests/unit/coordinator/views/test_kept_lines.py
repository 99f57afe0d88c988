"""Whoever reads kept output hears which nodes may have more of it."""

from __future__ import annotations

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.views.kept_lines import not_here_yet
from swarmlet.model.membership import NodeState
from swarmlet.model.states import AssignmentState
from tests.fakes.records import CLUSTER, assignment, node, workload


def test_nodes_that_are_away_are_named_where_a_replica_has_not_ended() -> None:
    made = ClusterState(CLUSTER)
    nodes = [node(name, state=NodeState.DOWN) for name in "abcde"] + [node("here")]
    rows = [assignment(replica=at, node_uid=one.node_uid) for at, one in enumerate(nodes)]
    made.load(nodes, [workload(replicas=6)], rows)
    assert not_here_yet(made, "w", None).startswith("a, b, c and 2 more are offline: ")
    assert not_here_yet(made, "w", 1).startswith("b is offline: ")
    assert not_here_yet(made, "w", 5) == ""
    made.put_assignment(assignment(replica=1, node_uid="uid-b", state=AssignmentState.SUCCEEDED))
    assert not_here_yet(made, "w", 1) == ""


def test_a_node_that_is_there_and_tells_nothing_is_named_too() -> None:
    made = ClusterState(CLUSTER)
    made.load(
        [node("here"), node("gone", state=NodeState.DOWN)], [workload()], [assignment(node_uid="uid-here")]
    )
    assert not_here_yet(made, "w", None, {"uid-here", "uid-gone"}).startswith("here does not respond: ")
