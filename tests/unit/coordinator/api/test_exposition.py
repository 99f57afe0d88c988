"""The cluster's metrics, as Prometheus' own parser reads them; lease and peers put together."""

from __future__ import annotations

import re

import pytest
from prometheus_client.parser import text_string_to_metric_families

from swarmlet.coordinator.views.metrics import COUNTERS, Disk, Snapshot, Tally, exposition
from swarmlet.model.health import Reading
from swarmlet.model.membership import NodeState
from swarmlet.model.mesh import MeshView
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import ClusterView
from tests.fakes.records import assignment, node, workload


def view(**given: object) -> ClusterView:
    fields: dict[str, object] = {
        "cluster_id": "ab" * 16, "name": "home", "fingerprint": "SHA256:00", "endpoints": (),
        "listeners": (), "version": "0.1.0", "directory": "/data", "created_ms": 0, "started_ms": 1_000,
        "now_ms": 61_000, "heartbeat_ms": 5000, "lease_ms": 15_000, "nodes": {"ready": 2, "down": 1},
        "workloads": {"running": 3}, "stats": {"heartbeats_in": 7, "connections": 4, "never shown": 9},
    }  # fmt: skip
    return ClusterView(**(fields | given))  # type: ignore[arg-type]


def scrape(snapshot: Snapshot) -> dict[tuple[str, ...], float]:
    families = text_string_to_metric_families(exposition(snapshot).decode())
    return {
        (sample.name, *(sample.labels[label] for label in sorted(sample.labels, reverse=True))): sample.value
        for family in families
        for sample in family.samples
    }


def peers(name: str, state: str, *, udp: bool = True) -> MeshView:
    return MeshView(f"uid-{name}", state, "members", 0, "10.0.0.1:1", udp, 0)  # type: ignore[arg-type]


def test_lease_and_peers_are_put_together() -> None:
    nodes = [
        node("a"),
        node("b", state=NodeState.DOWN),
        node("c", state=NodeState.DOWN),
        node("d"),
        node("e"),
        node("gone", state=NodeState.LEFT),
        node("removed", state=NodeState.REVOKED),
    ]
    seen = [
        peers("a", "alive"),
        peers("b", "alive"),
        peers("c", "unreachable"),
        peers("e", "alive", udp=False),
    ]
    known, tally = {one.node_uid: one for one in seen}, Tally()
    for one in nodes:
        tally.add_node(one, known.get(one.node_uid), ())
    assert tally.seen == {
        ("ready", "alive"): 1,
        ("down", "alive"): 1,
        ("down", "unreachable"): 1,
        ("ready", "unknown"): 2,
    }
    assert tally.classes == {("Edge", "ready"): 3, ("Edge", "down"): 2}


def test_every_state_has_its_count_and_nothing_unasked_is_shown() -> None:
    tally = Tally()
    tally.add_node(node("a", state=NodeState.DOWN), peers("a", "alive"), ())
    found = scrape(Snapshot(view(), tally, 5, Disk(100, 7)))
    states = {key[1]: value for key, value in found.items() if key[0] == "stratoswarm_nodes"}
    assert states == {"joined": 0, "ready": 2, "suspect": 0, "down": 1}
    assert found["stratoswarm_nodes_seen", "down", "alive"] == 1
    assert (found["stratoswarm_workloads", "running"], found["stratoswarm_workloads", "failed"]) == (3, 0)
    assert (found["stratoswarm_disk_size_bytes",], found["stratoswarm_disk_free_bytes",]) == (100, 7)
    assert found["stratoswarm_heartbeats_total",] == 7
    assert found["stratoswarm_connections",] == 4
    assert found["stratoswarm_pairings_waiting",] == 5
    assert found["stratoswarm_uptime_seconds",] == 60
    assert not [key for key in found if "never" in key[0]]


def test_flags_are_0_or_1_and_every_name_is_ours() -> None:
    usual = scrape(Snapshot(view(), Tally(), 0))
    odd = scrape(
        Snapshot(view(pairing=True, reassignment_suspended="most are away", notes=("a",)), Tally(), 0)
    )
    for name in ("stratoswarm_pairing", "stratoswarm_reassignment_suspended", "stratoswarm_troubles"):
        assert (usual[name,], odd[name,]) == (0, 1)
    assert all(re.fullmatch(r"stratoswarm_[a-z_]+", key[0]) for key in usual)
    assert len({counter for _, counter, _ in COUNTERS}) == len(COUNTERS)


def test_what_is_wrong_counts_while_a_node_is_ready_and_only_by_names_that_are_known() -> None:
    tally = Tally()
    tally.add_node(node("a"), None, ("hot", "a word of a later version"))
    tally.add_node(node("b", state=NodeState.DOWN), None, ("hot",))
    found = scrape(Snapshot(view(), tally, 0))
    ailing = {key[1]: value for key, value in found.items() if key[0] == "stratoswarm_nodes_ailing"}
    assert (ailing["hot"], ailing["low-voltage"], sum(ailing.values())) == (1, 0, 1)


def test_the_longest_silence_is_told_also_of_who_was_never_heard() -> None:
    tally = Tally()
    away = node("a", state=NodeState.DOWN, state_since_ms=1_000)
    tally.add_silent(away, None, 61_000)
    tally.add_silent(away, (4_000, Reading()), 61_000)
    found = scrape(Snapshot(view(), tally, 0))
    assert found["stratoswarm_silence_seconds", "down"] == 60
    assert found["stratoswarm_silence_seconds", "suspect"] == 0


@pytest.mark.parametrize(
    ("given", "state", "counts"),
    [
        ({}, AssignmentState.RUNNING, (2, 1)),
        ({}, AssignmentState.ASSIGNED, (2, 0)),
        ({}, AssignmentState.SUCCEEDED, (1, 0)),
        ({"schedule": "0 4 * * *", "mode": Mode.CRON}, AssignmentState.PREPARING, (1, 0)),
    ],
)
def test_replicas_that_have_nothing_to_do_now_are_not_wanted(given, state, counts) -> None:
    tally = Tally()
    tally.add_workload(workload(replicas=2, **given), {0: assignment(state=state)}, {"uid-n": node()})
    tally.add_workload(workload(stopping=True), {}, {})
    assert (tally.wanted, tally.running) == counts
