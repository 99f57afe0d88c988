"""What may run together on a node that cannot isolate processes, and which sessions have to be closed."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.feasibility.facts import demand_of, facts_of
from swarmlet.coordinator.feasibility.filters import barred
from swarmlet.coordinator.feasibility.user_scopes import restrict_workload
from swarmlet.model.agent_facts import METADATA_CLOSED, SHARES_PROC, UNISOLATED, Agent
from swarmlet.model.spec import Secret, Volume
from swarmlet.model.workload import Assignment, Kind, for_node
from swarmlet.workloads.processes.session_sockets import SessionSockets, classify_sockets
from swarmlet.workloads.processes.unisolated import find_conflict
from tests.fakes.records import node, profile, spec

_SECRET, _VOLUME = {"secrets": (Secret("key"),)}, {"volumes": (Volume("data", "data"),)}
_CONTAINER = {"kind": Kind.CONTAINER, "image": "web"}


def replica(name: str, siblings: tuple[str, ...] = (), **fields: object) -> Assignment:
    return Assignment(f"{name}.0.1", name, 0, 1, replace(spec(), name=name, **fields), siblings=siblings)


@pytest.mark.parametrize(
    ("one", "other", "conflict"),
    [
        (replica("a"), replica("b"), ""),
        (replica("a"), replica("b", **_SECRET), "the process a could read the secrets of b"),
        (replica("a"), replica("b", **_VOLUME), "the process a could read the volumes of b"),
        (replica("a"), replica("b", **_SECRET, **_CONTAINER), "the process a could read the secrets of b"),
        (replica("a"), replica("b", **_VOLUME, **_CONTAINER), ""),
        (replica("a", **_CONTAINER), replica("b", **_SECRET), ""),
        (replica("a", ("a", "b")), replica("b", **_SECRET), ""),
        (replica("a", **_SECRET), replica("a", **_SECRET), ""),
    ],
)
def test_the_later_of_two_is_refused_whichever_it_is(
    one: Assignment, other: Assignment, conflict: str
) -> None:
    assert find_conflict(one, [other], ()) == find_conflict(other, [one], ()) == conflict


def test_the_volumes_of_a_stopped_app_count() -> None:
    assert find_conflict(replica("a"), [], ["a", "b"]) == "the process a could read the volumes of b"
    assert find_conflict(replica("a", ("a", "b")), [], ["a", "b"]) == ""
    assert find_conflict(replica("a", **_CONTAINER), [], ["b"]) == ""


@pytest.mark.parametrize("fact", [SHARES_PROC, UNISOLATED])
def test_a_restricted_users_process_needs_a_node_that_isolates_it(fact: str) -> None:
    host = node(profile=profile(engine="docker 27"), capabilities=("docker",))
    isolating, other = (facts_of(host, agent=Agent(frozenset(facts))) for facts in ((), (fact,)))
    process, container = (restrict_workload("room=lab", one) for one in (spec(), spec(**_CONTAINER)))
    refusal = barred(demand_of(process), other)
    assert refusal is not None
    assert "SWARM_ALLOW_UNISOLATED=true" in refusal.reason
    for allowed, facts in ((process, isolating), (container, other), (spec(), other)):
        assert barred(demand_of(allowed), facts) is None
    assert not for_node(process).restricted, "running replicas are not replaced for it"


def test_a_process_that_asks_for_metadata_needs_a_node_that_can_grant_it() -> None:
    demand = demand_of(spec(cloud_metadata=True))
    assert barred(demand, facts_of(node(), agent=Agent(frozenset({METADATA_CLOSED})))) is not None
    assert barred(demand, facts_of(node(), agent=Agent(frozenset()))) is None


@pytest.mark.parametrize(
    ("addresses", "socket", "is_logged_in", "expected"),
    [
        ((), "@/tmp/.X11-unix/X0", False, SessionSockets()),
        ((), "@/tmp/.X11-unix/X0", True, SessionSockets(named=True, abstract=True)),
        ((), "@/tmp/dbus-Ab12", True, SessionSockets(named=True, abstract=True)),
        ((), "@listener-of-a-workload", True, SessionSockets(named=True)),
        (("/run/agent",), "/run/agent", False, SessionSockets(named=True)),
        (("unix:abstract=bus",), "", False, SessionSockets(named=True, abstract=True)),
    ],
)
def test_a_session_is_known_by_its_variables_and_sockets(addresses, socket, is_logged_in, expected) -> None:
    table = (
        f"Num RefCount Protocol Flags Type St Inode Path\n0: 00000002 00000000 00010000 0001 01 7 {socket}\n"
    )
    assert classify_sockets(addresses, table, is_logged_in=is_logged_in) == expected
