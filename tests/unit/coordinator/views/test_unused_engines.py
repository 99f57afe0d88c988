"""A node that has a container engine and may not use it says so, with the fix, wherever a user looks."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.control.deployments.applications import pool_of, seat_for
from swarmlet.coordinator.scheduling.pending_reasons import prospect_of
from swarmlet.coordinator.scheduling.planner import PlanContext, plan
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.views.nodes import node_view
from swarmlet.coordinator.views.unused_engines import unused_engine_notes, with_engine_fix
from swarmlet.errors import SwarmletError
from swarmlet.model.agent_facts import CLOSED_TO_SERVICE, CLOSED_TO_USER, Agent, apply_engine_facts
from swarmlet.model.engines import EngineReport
from swarmlet.model.workload import Together
from tests.unit.coordinator.scheduling.test_pending_reasons import CLUSTER, IMAGE, node, profile, workload

GRANT = "stratoswarm nodes grant n --allow docker,root"
ON_NODE = "run this on n:  sudo swarmlet join --at-boot --docker-host auto"
ALLOWED = ("docker", "root")


def cluster_of(engine: EngineReport, capabilities: tuple[str, ...], *nodes: str) -> ClusterState:
    cluster = ClusterState(CLUSTER)
    records = [
        node(name, profile=profile(engine=engine.version), capabilities=capabilities) for name in nodes
    ]
    cluster.load(records, [workload("w", **IMAGE)], [])
    for record in records:
        cluster.put_agent(record.node_uid, Agent(apply_engine_facts((), engine)))
    return cluster


@pytest.mark.parametrize(
    ("engine", "capabilities", "fix"),
    [
        (EngineReport(closed=CLOSED_TO_SERVICE), (), f"{GRANT}  and then {ON_NODE}"),
        (EngineReport(closed=CLOSED_TO_SERVICE), ALLOWED, ON_NODE),
        (EngineReport("docker 28"), (), GRANT),
        (
            EngineReport(closed=CLOSED_TO_USER),
            ALLOWED,
            "run this on n, which prints the fix for the agent's user:  swarmlet doctor",
        ),
    ],
)
def test_the_list_the_node_and_a_refusal_name_the_same_fix(engine, capabilities, fix) -> None:
    cluster = cluster_of(engine, capabilities, "n")
    (note,) = unused_engine_notes(cluster)
    assert note.startswith("n cannot run containers: ")
    assert note.endswith(f"; next: {fix}")
    assert with_engine_fix(node_view(cluster.nodes["uid-n"], (), None), cluster).engine_fix == fix
    assert prospect_of(cluster, cluster.workloads["w"]).remedy == fix
    reason = plan(cluster, ("w",), PlanContext(0)).pending["w"]
    assert reason.endswith(fix)


def test_nodes_with_one_cause_share_a_note() -> None:
    (note,) = unused_engine_notes(cluster_of(EngineReport("docker 28"), (), *"nopqrstu"))
    assert note == (
        "n cannot run containers (nor can o, p, q, r, s and 2 more): the node's join token did not allow"
        f" docker; next: {GRANT}"
    )


@pytest.mark.parametrize(
    ("engine", "capabilities"),
    [(EngineReport(), ()), (EngineReport(), ALLOWED), (EngineReport("docker 28"), ALLOWED)],
)
def test_nothing_is_said_of_a_node_without_an_engine_or_one_that_uses_it(engine, capabilities) -> None:
    assert not [*unused_engine_notes(cluster_of(engine, capabilities, "n"))]


def test_an_engine_that_opens_is_no_longer_reported_and_a_report_adds_no_other_fact() -> None:
    closed = apply_engine_facts(frozenset(), EngineReport(closed=CLOSED_TO_SERVICE))
    assert closed == {CLOSED_TO_SERVICE}
    assert apply_engine_facts(closed, EngineReport("docker 28")) == set()
    assert apply_engine_facts(frozenset(), EngineReport(closed="privileged")) == set()


def test_constraints_that_contradict_each_other_do_not_hide_the_engine() -> None:
    cluster = cluster_of(EngineReport(closed=CLOSED_TO_SERVICE), ALLOWED, "n", "o")
    specs = [
        workload(name, **IMAGE, app="git", together=Together(), constraints=(f"name=={place}",)).spec
        for name, place in (("db", "n"), ("web", "o"))
    ]
    with pytest.raises(SwarmletError) as refusal:
        seat_for(cluster, pool_of(cluster), "git", specs)
    assert (
        "no node can run db even by itself: n: the node's agent has no permission to use the container engine"
    ) in refusal.value.what
    assert refusal.value.next == ON_NODE
