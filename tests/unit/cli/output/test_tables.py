"""Tables say where things are now, and why a node gets no work."""

from __future__ import annotations

import msgspec
import pytest
from msgspec.structs import replace

from swarmlet.cli.output import tables
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.views.nodes import node_view
from swarmlet.coordinator.views.workloads import current_status, workload_row, workload_view
from swarmlet.model.health import Reading
from swarmlet.model.membership import NodeState
from swarmlet.model.rollout import Rollout
from swarmlet.model.spec import Together
from swarmlet.model.states import AssignmentState as S
from swarmlet.model.views import AuditView
from tests.fakes.records import CLUSTER, assignment, node, workload


@pytest.mark.parametrize(
    ("history", "shown"),
    [
        ([("a", S.LOST), ("b", S.LOST), ("c", S.RUNNING)], "c"),
        ([("a", S.STOPPED), ("b", S.STOPPING)], "b"),
        ([("a", S.LOST), ("b", S.SUCCEEDED)], "b"),
        ([("a", S.STOPPED)], "-"),
        ([("a", S.LOST)], "-"),
        ([], "-"),
    ],
)
def test_a_workload_is_listed_with_the_nodes_where_it_is(history, shown):
    cluster = ClusterState(CLUSTER)
    rows = [
        assignment(epoch=n, node_uid=f"uid-{name}", state=state) for n, (name, state) in enumerate(history)
    ]
    cluster.load([node(name) for name in "abc"], [workload()], rows)
    headers, ((*row,),) = tables.workloads([workload_view(cluster, workload(), ())], 0, wide=False)
    assert row[headers.index("NODES")] == shown


def test_replicas_that_did_their_work_count_and_a_node_that_is_down_is_not_named():
    cluster = ClusterState(CLUSTER)
    states = [S.SUCCEEDED, S.RUNNING, S.RUNNING]
    rows = [assignment(replica=n, node_uid=f"uid-{'abc'[n]}", state=state) for n, state in enumerate(states)]
    asked = workload(replicas=3)
    cluster.load([node("a"), node("b"), node("c", state=NodeState.DOWN)], [asked], rows)
    for item in (
        workload_view(cluster, asked, ()),
        workload_row(cluster, asked, current_status(cluster, asked)),
    ):
        headers, ((*row,),) = tables.workloads([item], 0, wide=False)
        assert (row[headers.index("REPLICAS")], row[headers.index("NODES")]) == ("2/3", "b")


def test_a_service_that_went_back_with_its_application_says_so():
    cluster, asked = ClusterState(CLUSTER), workload(together=Together(("web",)))
    asked = replace(asked, rollout=Rollout(newest=2, failed=2, reason="exit code 1"))
    cluster.load([node()], [asked], [assignment()])
    row = workload_row(cluster, asked, current_status(cluster, asked))
    assert tables.workloads([row], 0, wide=False)[1][0][-1] == "version 2 was rolled back: exit code 1"


def test_a_batch_that_succeeded_is_shown_whole():
    cluster, asked = ClusterState(CLUSTER), workload(replicas=200)
    cluster.load([node()], [asked], [assignment(replica=n, state=S.SUCCEEDED) for n in range(200)])
    _, ((_, state, replicas, *_),) = tables.workloads([workload_view(cluster, asked, ())], 0, wide=False)
    assert (state, replicas) == ("succeeded", "200/200")


@pytest.mark.parametrize(
    ("health", "disk_free", "status"),
    [
        (0, 0, "ready"),
        (1, 0, "ready"),
        (2, 3_000_000, "ready,disk-full"),
        (2, 10**9, "ready,disk-unwritable"),
    ],
)
def test_a_node_that_gets_no_work_says_so_in_a_word(health, disk_free, status):
    view = node_view(node(), [], (1, Reading(health=health, disk_free=disk_free)))
    headers, (row,) = tables.nodes([view], wide=True)
    assert row[headers.index("STATUS")] == status
    assert ("gets no new work" in row[headers.index("WHY")]) == (health == 2)
    assert bool(view.next_step) == (health == 2)


@pytest.mark.parametrize(
    ("health", "told", "status", "why"),
    [
        (1, ("low-voltage",), "ready,low-voltage", "the node's supply voltage is too low"),
        (
            1,
            ("hot", "disk-nearly-full"),
            "ready,hot,disk-nearly-full",
            "throttled because it is too hot, so other nodes are preferred for new workloads",
        ),
        (
            2,
            ("disk-read-only", "hot"),
            "ready,disk-read-only,hot",
            "read-only, so it gets no new workloads; the node's CPU",
        ),
        (2, ("low-voltage",), "ready,disk-unwritable,low-voltage", "the node cannot write to its disk"),
        (1, ("smoke",), "ready,smoke", "the node reports smoke"),
        (0, ("hot",), "ready", ""),
    ],
)
def test_what_ails_a_node_is_in_the_table_and_explained(health, told, status, why):
    view = node_view(node(), [], (1, Reading(health=health, disk_free=10**9)), ailments=told)
    headers, (row,) = tables.nodes([view], wide=True)
    assert row[headers.index("STATUS")] == status
    assert why in row[headers.index("WHY")]
    assert bool(view.next_step) == bool(health)


def test_an_audit_line_says_how_often_and_when_last():
    line = AuditView(7, 0, "token:aa", "refuse-join", "pi", "code=SWL-106", "", "")
    often = msgspec.structs.replace(line, times=4297, last_ms=1_700_000_000_000, last_seen="192.0.2.7")
    headers, rows = tables.audit([line, often])
    assert [row[headers.index("DETAIL")] for row in rows] == [
        "code=SWL-106",
        "code=SWL-106 (4,297 times, last 2023-11-14 22:13:20 UTC from 192.0.2.7)",
    ]
