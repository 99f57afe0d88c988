from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.scheduling.pending_reasons import prospect_of
from swarmlet.coordinator.scheduling.planner import plan
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.agent_facts import MAPS_ROOT, Agent
from swarmlet.model.devices import Lent
from swarmlet.model.gpus import Gpu
from swarmlet.model.health import Health
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.spec import ContainerOptions, Mode, Network, Port
from swarmlet.model.views import WaitsFor
from swarmlet.model.workload import Kind, Resources
from tests.fakes.records import AGENT, CLUSTER, assignment, node, profile, workload

LENT = {"cpu_cores": 2.0}
T4S = profile(gpus=(Gpu("T4"),) * 2)
START_ENGINE = (
    "start Docker or Podman on n (Podman: systemctl enable --now podman.socket); if one is already running,"
    " run  swarmlet status  on that node to see why the agent cannot use it"
)
IMAGE = {"kind": Kind.CONTAINER, "image": "web", "command": ()}


def found(nodes, asked):
    cluster = ClusterState(CLUSTER)
    busy = workload("busy", resources=Resources(cpu=2))
    cluster.load(nodes, [busy], [assignment("busy")] if nodes else [])
    for one in nodes:
        cluster.put_agent(one.node_uid, AGENT)
    return prospect_of(cluster, workload(**asked))


@pytest.mark.parametrize(
    ("nodes", "asked", "waits_for"),
    [
        ([node(limits=LENT)], {"resources": Resources(cpu=1)}, WaitsFor.ROOM),
        ([node(limits=LENT)], {"resources": Resources(cpu=2)}, WaitsFor.ROOM),
        ([node(limits=LENT)], {"resources": Resources(cpu=3)}, WaitsFor.CHANGE),
        ([node(limits=LENT, state=NodeState.DOWN)], {"resources": Resources(cpu=1)}, WaitsFor.NODE),
        ([node(limits=LENT, availability=Availability.CORDONED)], {}, WaitsFor.CHANGE),
        ([node(limits=LENT)], {"constraints": ("zone==garden",)}, WaitsFor.CHANGE),
        (
            [node(limits=LENT), node("m", labels={"zone": "garden"})],
            {"constraints": ("zone==garden",)},
            WaitsFor.ROOM,
        ),
        ([], {}, WaitsFor.CHANGE),
    ],
)
def test_what_waits_is_told_from_what_never_fits(nodes, asked, waits_for) -> None:
    assert found(nodes, asked).waits_for is waits_for


@pytest.mark.parametrize(
    ("nodes", "asked", "remedy"),
    [
        ([], {}, "stratoswarm cluster create-join-token"),
        ([node(availability=Availability.CORDONED)], {}, "stratoswarm nodes uncordon n"),
        (
            [node(profile=profile(engine="docker 27"))],
            IMAGE,
            "stratoswarm nodes grant n --allow docker,root",
        ),
        ([node(capabilities=("docker",))], IMAGE, START_ENGINE),
        ([node()], IMAGE, f"stratoswarm nodes grant n --allow docker, and {START_ENGINE}"),
        (
            [node(profile=profile(engine="docker 27"), capabilities=("docker",))],
            {**IMAGE, "network": Network.HOST},
            "stratoswarm nodes grant n --allow host-network",
        ),
        (
            [node(profile=profile(engine="docker 27"), capabilities=("docker", "host-network"))],
            {**IMAGE, "container": ContainerOptions(net_admin=True)},
            "stratoswarm nodes grant n --allow net-admin",
        ),
        (
            [node(profile=replace(profile(), devices=(Lent("i2c"),)))],
            {"devices": ("i2c",)},
            "stratoswarm nodes grant n --allow device",
        ),
        (
            [node(capabilities=("device",), profile=replace(profile(), devices=(Lent("i2c"),)))],
            {"devices": ("gpio", "i2c", "wind")},
            "add gpio,wind=/dev/PATH to SWARM_DEVICES on n, and restart its agent",
        ),
        (
            [node(capabilities=("device",), profile=replace(profile(), devices=(Lent("i2c", "gone"),)))],
            {"devices": ("i2c",)},
            "run  swarmlet doctor  on n, which suggests a fix",
        ),
        (
            [node()],
            {"devices": ("i2c",)},
            (
                "stratoswarm nodes grant n --allow device; add i2c to SWARM_DEVICES on n, and restart its"
                " agent"
            ),
        ),
        ([node()], {"constraints": ("zone==garden",)}, "stratoswarm nodes label n zone=garden"),
        ([node(labels={"a": "b"})], {"constraints": ("a!=b", "c==d")}, "stratoswarm nodes label n a- c=d"),
        (
            [node("a", state=NodeState.JOINED), node("b")],
            {"constraints": ("zone==garden",)},
            "stratoswarm nodes label b zone=garden",
        ),
        (
            [node()],
            {"resources": Resources(memory_mb=9000)},
            "request at most --memory 7600m (in a file:  memory: 7600m)",
        ),
        ([node()], {"resources": Resources(cpu=9)}, "request at most --cpu 4 (in a file:  cpu: 4)"),
        ([node()], {"node_type": "DataCenter"}, "--node-type edge"),
        ([node(profile=T4S)], {"resources": Resources(gpus=1)}, "stratoswarm nodes grant n --allow gpu"),
        (
            [node("a"), node(profile=T4S, capabilities=("gpu",))],
            {"resources": Resources(gpus=4)},
            "request at most --gpus 2 (in a file:  gpus: 2)",
        ),
        ([node()], {"resources": Resources(gpus=1)}, ""),
        ([node()], {"constraints": ("name==other",)}, ""),
        ([node(availability=Availability.CORDONED)], {"constraints": ("zone==garden",)}, ""),
    ],
)
def test_a_remedy_is_told_where_it_alone_is_enough(nodes, asked, remedy) -> None:
    assert found(nodes, asked).remedy == remedy


@pytest.mark.parametrize(
    ("capabilities", "more", "reason", "remedy"),
    [
        (
            ("docker",),
            (),
            (
                "n: containers may not start as root on the node; to allow that, run: stratoswarm nodes grant"
                " n --allow root"
            ),
            "stratoswarm nodes grant n --allow root",
        ),
        (
            (),
            (),
            "n: the node's join token did not allow docker: stratoswarm nodes grant n --allow docker,root",
            "stratoswarm nodes grant n --allow docker,root",
        ),
        (("docker", "root"), (), "", ""),
        (("docker",), (MAPS_ROOT,), "", ""),
    ],
)
def test_who_asks_for_root_is_told_how_a_node_allows_it(capabilities, more, reason, remedy) -> None:
    cluster = ClusterState(CLUSTER)
    work = workload("w", **IMAGE, user="root")
    cluster.load([node(profile=profile(engine="docker 27"), capabilities=capabilities)], [work], [])
    cluster.put_agent("uid-n", Agent(frozenset(more)))
    assert plan(cluster, ("w",), PlanContext(0)).pending == ({"w": reason} if reason else {})
    assert prospect_of(cluster, work).remedy == remedy


def test_a_node_that_cannot_write_its_disk_may_get_well() -> None:
    cluster = ClusterState(CLUSTER)
    cluster.load([node()], [], [])
    cluster.put_health("uid-n", Health.FAILING)
    assert prospect_of(cluster, workload()).waits_for is WaitsFor.NODE


def test_replicas_that_keep_their_own_port_from_each_other_are_told_how_each_has_one() -> None:
    web = workload("w", replicas=2, port=8000, ports=(Port(port=8000, publish=18080),))
    cluster = ClusterState(CLUSTER)
    cluster.load([node()], [web], [assignment("w")])
    for uid in ("uid-n", "uid-m"):
        cluster.put_agent(uid, AGENT)
    found = prospect_of(cluster, web)
    assert found.waits_for is WaitsFor.ROOM
    assert found.remedy.startswith("use  -p 18080:  ")
    assert "replica 0 of w already uses port 8000" in found.remedy
    cluster.put_node(node("m"))
    assert prospect_of(cluster, web).remedy == "", "another node has room for it"


@pytest.mark.parametrize(
    ("agent", "remedy"),
    [
        (Agent(frozenset()), "add the port to SWARM_HOST_PORTS on n, and restart its agent"),
        (AGENT._replace(update_step="run {it}"), "run {it}"),
    ],
)
def test_a_port_of_the_node_needs_its_owner_or_a_newer_agent(agent, remedy) -> None:
    cluster, nas = ClusterState(CLUSTER), node(profile=profile(engine="docker 27"), capabilities=("docker",))
    cluster.load([nas], [], [])
    cluster.put_agent(nas.node_uid, agent)
    assert prospect_of(cluster, workload(**IMAGE, ports=(Port(port=80, host=8000),))).remedy == remedy


def test_work_waits_for_a_node_that_has_not_said_hello_since_the_start() -> None:
    cluster = ClusterState(CLUSTER)
    cluster.load([node(state=NodeState.SUSPECT)], [], [])
    assert prospect_of(cluster, workload(mode=Mode.BATCH)) == (WaitsFor.NODE, "")


def test_a_workload_that_only_a_down_node_can_run_is_told_to_bring_that_node_back() -> None:
    nodes = [node("up"), node("attic", state=NodeState.DOWN), node("garage", state=NodeState.DOWN)]
    prospect = found(nodes, {"constraints": ("name==garage",)})
    assert prospect.waits_for is WaitsFor.NODE
    assert prospect.remedy.startswith("bring garage back online; if the node is lost, an administrator")
