"""Nodes get the workloads that the facts of their agents allow (``model/agent_facts.py``)."""

from __future__ import annotations

import enum

import msgspec
import pytest

from swarmlet.agent.connection.events import Garbled, Received
from swarmlet.agent.connection.session import Session
from swarmlet.agent.connection.session_loop import Conversation
from swarmlet.coordinator.feasibility.facts import Usage, demand_of, facts_of
from swarmlet.coordinator.feasibility.filters import refuse
from swarmlet.coordinator.nodes.dispatcher import wanted
from swarmlet.coordinator.scheduling.planner import plan
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.link.messages import Desired, encode
from swarmlet.model.agent_facts import FACTS, PERMISSIONS, PRIVILEGED, UNGUARDED, Agent, apply_engine_facts
from swarmlet.model.engines import EngineReport
from swarmlet.model.spec import ContainerOptions, HostAccess, Isolation, Port, as_hashed
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Assignment, Kind, OnPartition
from tests.fakes.records import AGENT, CLUSTER, assignment, desired, node, profile, spec, workload


class LaterKind(enum.StrEnum):
    WASM = "wasm"


NEEDS = {
    "privileged": (
        {"container": ContainerOptions(host=HostAccess(privileged=True))},
        "swarmlet privileged on",
    ),
    "host-ports": ({"ports": (Port(port=80, host=8000),)}, "SWARM_HOST_PORTS"),
    "apart": ({"isolation": Isolation.STRICT}, "cloud credentials"),
}


def cluster_with(permission, assignments=()):
    cluster = ClusterState(CLUSTER)
    host = node(profile=profile(engine="docker 27"), capabilities=("docker",))
    cluster.load([host], [workload(kind=Kind.CONTAINER, image="web", **NEEDS[permission][0])], assignments)
    cluster.put_agent(
        "uid-n", Agent(FACTS - {permission, "engine-closed-to-service", "engine-closed-to-user"})
    )
    return cluster


@pytest.mark.parametrize("permission", sorted(PERMISSIONS))
def test_a_workload_waits_until_a_node_has_the_permission_that_it_needs(permission) -> None:
    cluster = cluster_with(permission)
    assert NEEDS[permission][1] in plan(cluster, cluster.take_dirty_workloads(), PlanContext(0)).pending["w"]
    cluster.put_workload(msgspec.structs.replace(cluster.workloads["w"], pending_reason="it waits"))
    cluster.take_dirty_workloads()
    cluster.put_agent("uid-n", Agent(frozenset({permission})))
    (placed,) = plan(cluster, (), PlanContext(0), cluster.take_changed_nodes()).place
    assert placed.node_uid == "uid-n"


@pytest.mark.parametrize("permission", sorted(PERMISSIONS))
def test_a_replica_stops_when_its_permission_is_withdrawn_but_not_when_its_agent_is_outdated(
    permission,
) -> None:
    cluster = cluster_with(permission, [assignment()])
    assert [told.stop for told in wanted(cluster, "uid-n", 0).assignments.values()] == [True]
    cluster.put_agent("uid-n", AGENT._replace(update_step="update it"))
    assert [told.stop for told in wanted(cluster, "uid-n", 0).assignments.values()] == [False]


def test_a_report_of_the_engine_replaces_only_the_facts_about_the_engine() -> None:
    report = EngineReport(maps_root=True)
    assert apply_engine_facts({PRIVILEGED, UNGUARDED, "teleport"}, report) == {UNGUARDED, "maps-root"}


# ---- an agent that is told something it does not know all the same


class Duties:
    def now_ms(self) -> int:
        return 77


def heard(payload: bytes):
    conversation = Conversation(Session("00", 0), None, Duties(), None)  # type: ignore[arg-type]
    return conversation._understand(payload)


def test_one_assignment_that_cannot_be_read_costs_no_other() -> None:
    strange = [
        Assignment(f"s{number}", "w", 0, 5, spec(kind=LaterKind.WASM), stop=number == 1)
        for number in range(2)
    ]
    told = Desired(9, 8, full=False, assignments=(desired("a"), *strange, desired("b")), removed=("c",))
    event = heard(encode(told))
    assert isinstance(event, Received)
    assert event.message == Desired(9, 8, False, (desired("a"), desired("b")), ("c",))  # noqa: FBT003
    assert [(seen.assignment_id, seen.epoch, seen.state) for seen in event.unread] == [
        ("s0", 5, AssignmentState.FAILED),
        ("s1", 5, AssignmentState.STOPPED),
    ]
    assert "Invalid enum value 'wasm'" in event.unread[0].reason
    assert "update the agent" in event.unread[0].reason


@pytest.mark.parametrize("garbage", [b"", b"\xc1", b"\x81\xa1t\xa4nope", b"\x81\xa1t\xa7desired"])
def test_what_is_no_desired_state_stays_garbled(garbage) -> None:
    assert isinstance(heard(garbage), Garbled)


@pytest.mark.parametrize(
    ("kind", "on_partition", "guarded", "refused"),
    [
        (Kind.CONTAINER, OnPartition.STOP, False, "guard"),
        (Kind.CONTAINER, OnPartition.STOP, True, None),
        (Kind.CONTAINER, OnPartition.KEEP, False, None),
        (Kind.PROCESS, OnPartition.STOP, False, None),
    ],
)
def test_a_container_that_must_never_run_twice_goes_where_something_outlives_the_agent(
    kind: Kind, on_partition: OnPartition, guarded: bool, refused: str | None
) -> None:
    once = spec(kind=kind, image="shop:2" if kind is Kind.CONTAINER else None, on_partition=on_partition)
    row = node("n1")
    found = refuse(
        demand_of(once), row, facts_of(row, agent=Agent(frozenset(() if guarded else (UNGUARDED,)))), Usage()
    )
    # Without an engine there, a container is refused for that next.
    assert (None if found is None or found.filter == "capability" else found.filter) == refused


def test_options_of_a_container_are_hashed_in_the_bytes_of_earlier_releases() -> None:
    packed = msgspec.msgpack.encode({"container": ContainerOptions(init=False)})
    assert as_hashed(packed) == b"\x81\xa9container\x81\xa4init\xc2"
    binary = msgspec.msgpack.encode([packed, 1])
    assert as_hashed(binary) == binary
