"""Nodes that are alike are judged as one, and the outcome is that of judging each."""

from __future__ import annotations

import re
from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.feasibility.filters import NodeRefusal
from swarmlet.coordinator.feasibility.groups import NodeRef
from swarmlet.coordinator.feasibility.refusals import Refusals
from swarmlet.coordinator.scheduling import node_pool
from swarmlet.coordinator.scheduling.candidates import Candidates
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.gpus import Gpu
from swarmlet.model.health import Health
from swarmlet.model.membership import RETURNED, Availability, NodeState
from swarmlet.model.workload import Kind, OnPartition, Resources
from tests.fakes.judging import EveryNode, summarise
from tests.fakes.records import AGENT, CLUSTER, assignment, node, profile, spec, workload

NAMES = [f"n{number}" for number in range(24)]
#: Mostly well, so that there is something to choose from.
STATES = st.sampled_from([NodeState.READY] * 8 + [NodeState.SUSPECT, NodeState.DOWN, NodeState.LEFT])
RESOURCES = st.builds(
    Resources,
    cpu=st.none() | st.sampled_from([0.1, 0.5, 1.0, 3.0]),
    memory_mb=st.none() | st.sampled_from([100, 2000, 6000]),
    gpus=st.sampled_from([0, 0, 0, 1, 2]),
)
GPUS = st.sampled_from([(), (), (Gpu("T4"),), (Gpu("T4"),) * 3, (Gpu("T4", lacks="its driver"),)])
CONSTRAINTS = st.sampled_from(
    [(), (), (), ("zone==a",), ("zone!=a",), ("name==n3",), ("arch==arm64", "zone==b"), ("rack==1",)]
)


@st.composite
def nodes(draw, name: str):
    cores, memory = draw(st.sampled_from([4, 8])), draw(st.sampled_from([2.0, 8.0, None]))
    engine = draw(st.sampled_from([None, "docker 27"]))
    return node(
        name,
        state=draw(STATES),
        state_reason=draw(st.sampled_from(["no heartbeat for 14 s", "no heartbeat for 15 s"])),
        availability=draw(st.sampled_from([Availability.ACTIVE] * 6 + list(Availability))),
        labels=draw(st.sampled_from([{}, {"zone": "a"}, {"zone": "b"}])),
        limits=draw(st.sampled_from([{}, {}, {"cpu_cores": 1.0}, {"memory_mb": 3000.0}])),
        capabilities=draw(st.sampled_from([(), ("docker",), ("gpu",), ("docker", "gpu")])),
        jti=draw(st.sampled_from(["aa", "aa", RETURNED])),
        profile=profile(name, cores=cores, memory_gb=memory, engine=engine, gpus=draw(GPUS)),
    )


@st.composite
def specs(draw, name: str = "w"):
    return spec(
        name,
        replicas=draw(st.integers(1, 6)),
        resources=draw(RESOURCES),
        constraints=draw(CONSTRAINTS),
        kind=draw(st.sampled_from([Kind.PROCESS, Kind.PROCESS, Kind.CONTAINER])),
        on_partition=draw(st.sampled_from(list(OnPartition))),
        node_type=draw(st.sampled_from([None, None, "edge", "DataCenter"])),
    )


@st.composite
def clusters(draw) -> ClusterState:
    made = ClusterState(CLUSTER)
    names = draw(st.lists(st.sampled_from(NAMES), unique=True))
    for name in names:
        made.put_node(draw(nodes(name)))
        made.put_health(f"uid-{name}", draw(st.sampled_from([Health.OK] * 5 + list(Health))))
        made.put_agent(
            f"uid-{name}", draw(st.sampled_from([AGENT._replace(update_step="update"), AGENT, AGENT]))
        )
    for number in range(draw(st.integers(0, 12)) if names else 0):
        asked = draw(RESOURCES)
        made.put_workload(workload(f"busy{number}", resources=asked))
        uid = f"uid-{draw(st.sampled_from(names))}"
        made.put_assignment(assignment(f"busy{number}", node_uid=uid))
    return made


@pytest.fixture(params=[(0, 99), (64, 99), (64, 0)], ids=["found among all", "sorted", "kept"])
def few(request):
    """Up to how many nodes a group is sorted, and how many ask the same before who can is kept."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(node_pool, "_FEW", request.param[0])
        patch.setattr(node_pool, "_OFTEN", request.param[1])
        yield


@pytest.mark.usefixtures("few")
@given(clusters(), st.lists(specs(), min_size=1, max_size=3), st.data())
def test_the_choice_its_scores_and_the_refusals_are_those_of_judging_every_node(made, asked, data) -> None:
    count = len(made.loads.node_refs)
    made.loads.renew(data.draw(st.lists(st.integers(0, 1000), min_size=count, max_size=count)))
    taken = data.draw(st.lists(st.sampled_from(sorted(made.nodes)), max_size=4)) if made.nodes else []
    nodes = NodePool(made.groups, made.nodes, made.loads)
    usage = None
    for one in (*asked, *asked):
        candidates = Candidates(demand_of(one), nodes, Counter(taken))
        plain = EveryNode(one, made, taken)
        plain.usage = usage or plain.usage
        for _ in range(one.replicas):
            expected = plain.place_best()
            pick = candidates.place_best(table=5)
            assert (pick.name if pick else None) == expected
            if pick:
                assert [(row.rank, row.name, row.parts) for row in pick.table] == plain.table[:5]
        plain._judge()
        first = sorted(plain.refused.items())[:4]
        assert candidates.refused.first(4) == [(name, refusal.about(name)) for name, refusal in first]
        assert re.sub(r"^no node has the name \w+; ", "", candidates.refused.summary()) == summarise(
            plain.refused
        )
        candidates.settle()
        usage = plain.usage


def test_like_refusals_are_told_together() -> None:
    told = Refusals()
    assert told.summary() == "the cluster has no nodes"
    told.add(
        NodeRefusal("cpu", "2 cores requested, 1 of 1 free"),
        [NodeRef(f"n{number}", "") for number in range(5)],
    )
    told.add(
        NodeRefusal("state", "the node is down: no heartbeat"),
        [NodeRef(name, "") for name in ("w", "x", "z")],
    )
    told.add(
        NodeRefusal("constraints", "the constraint zone==a is not met (the node has no value for zone)"),
        [NodeRef("a", ""), NodeRef("y", "")],
    )
    assert told.summary() == (
        "n0, n1 and 3 others: 2 cores requested, 1 of 1 free; w, x, z: the node is down: no heartbeat;"
        " a, y: the constraint zone==a is not met (the node has no value for zone)"
    )
    assert [name for name, _ in told.first(3)] == ["a", "n0", "n1"]


def test_workloads_that_most_nodes_refuse_judge_no_more_of_them_the_more_there_are() -> None:
    def judged(count: int) -> int:
        """Return how many groups the last of so many workloads looked at."""
        made = ClusterState(CLUSTER)
        down = [node(f"d{at:03}", state=NodeState.DOWN, state_reason=f"{at} s") for at in range(count)]
        others = [node(f"o{at:03}", labels={"zone": "b"}) for at in range(count)]
        made.load([*down, *others, node("n", labels={"zone": "a"})], (), ())
        nodes = NodePool(made.groups, made.nodes, made.loads)
        asked = demand_of(spec(constraints=("zone==a",), resources=Resources(cpu=0.001)))
        for _ in range(20):
            candidates = Candidates(asked, nodes, Counter())
            assert (pick := candidates.place_best(table=1)) is not None
            assert pick.name == "n"
            candidates.settle()
        return candidates.judged

    assert judged(200) == judged(20) <= 3


def test_workloads_that_each_ask_for_something_else_judge_no_more_nodes_the_more_there_are() -> None:
    def judged(count: int) -> int:
        """Return how many groups the last of so many workloads looked at."""
        made = ClusterState(CLUSTER)
        made.load([node(f"n{at:03}") for at in range(count)], (), ())
        nodes = NodePool(made.groups, made.nodes, made.loads)
        for at in range(count):
            asked = spec(resources=Resources(cpu=0.101 + at / 1000))
            candidates = Candidates(demand_of(asked), nodes, Counter())
            assert candidates.place_best(table=5) is not None
            candidates.settle()
        return candidates.judged

    assert judged(200) <= judged(50) <= 20
