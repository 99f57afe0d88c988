"""An application that runs together is always on one node, and moves as a whole."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.applications import lay_out, seat_for
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.pending_reasons import prospect_of
from swarmlet.coordinator.scheduling.planner import Plan, plan
from swarmlet.coordinator.scheduling.rebalance import crowded_out
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.scheduling.updates.rollout import starts_first
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_replaced
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.views.workloads import current_status
from swarmlet.errors import SwarmletError
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.rollout import Moved
from swarmlet.model.spec import Condition, Together, Volume
from swarmlet.model.states import AssignmentState
from swarmlet.model.update_policy import Order, UpdatePolicy
from swarmlet.model.views import WaitsFor
from swarmlet.model.volumes import Kept
from swarmlet.model.workload import Kind, Resources, RestartPolicy
from tests.fakes.judging import apply
from tests.fakes.records import AGENT, CLUSTER, assignment, node, profile, workload

DATA = (Volume("data", "/data"),)


def host(name: str, memory_gb: float = 8.0, **given: Any):
    made = profile(name, memory_gb=memory_gb, engine="docker")
    return node(name, profile=made, capabilities=("docker",), **given)


def service(name: str, app: str = "shop", **given: Any) -> WorkloadRecord:
    fields = {
        "kind": Kind.CONTAINER,
        "image": "i",
        "restart": RestartPolicy.ALWAYS,
        "together": Together((name,)),
    }
    return workload(name, app=app, **{**fields, **given})


def cluster(nodes=(), workloads=(), assignments=()) -> ClusterState:
    made = ClusterState(CLUSTER)
    for one in nodes:
        made.put_agent(one.node_uid, AGENT)
    made.load(nodes, workloads, assignments)
    return made


def decide(made: ClusterState) -> Plan:
    decided = plan(made, list(made.workloads), PlanContext(1000, gone_s=dict.fromkeys(made.nodes, 1e3)))
    apply(made, decided)
    return decided


def places(made: ClusterState) -> dict[str, str]:
    """Return the node of each live replica, by workload."""
    return {
        row.workload_id: row.node_uid for row in made.assignments.values() if is_live(row) and not row.stop
    }


def asking(megabytes: int) -> dict[str, Resources]:
    return {"resources": Resources(memory_mb=megabytes)}


def test_the_node_has_room_for_the_sum_of_what_they_ask_for() -> None:
    rows = [service("web", **asking(3000)), service("db", **asking(3000)), service("cache", **asking(1000))]
    made = cluster([host("a", 4), host("b", 8), host("c", 4)], rows)
    decide(made)
    assert places(made) == {"web": "uid-b", "db": "uid-b", "cache": "uid-b"}


def test_nothing_is_placed_while_no_node_has_room_for_all() -> None:
    rows = [service("web", **asking(3000)), service("db", **asking(3000))]
    made = cluster([host("a", 4), host("b", 4)], rows)
    decided = decide(made)
    assert not decided.place
    assert decided.pending["web"].startswith("no node can run all of shop: a, b: 6000 MB requested")
    pool = NodePool(made.groups, made.nodes, made.loads)
    with pytest.raises(SwarmletError, match="no node can run all of blog"):
        seat_for(made, pool, "blog", [row.spec for row in rows])


def test_an_application_may_wait_for_a_node_that_is_not_there_yet() -> None:
    rows = [service("web"), service("db")]
    for nodes in ([], [host("a", state=NodeState.DOWN)]):
        made = cluster(nodes)
        pool = NodePool(made.groups, made.nodes, made.loads)
        seat = seat_for(made, pool, "shop", [row.spec for row in rows])
        assert seat is not None
        assert seat.node is None


def test_one_constraint_decides_for_all() -> None:
    rows = [service("web"), service("db", constraints=("name==b",))]
    made = cluster([host("a"), host("b"), host("c")], rows)
    decide(made)
    assert set(places(made).values()) == {"uid-b"}


DOWN, CORDONED = {"state": NodeState.DOWN}, {"availability": Availability.CORDONED}
PINNED = {"constraints": ("name==b",)}


@pytest.mark.parametrize(
    ("b", "db", "running", "waits_for", "advice"),
    [
        (DOWN, PINNED, "", WaitsFor.NODE, "bring b back online"),
        (DOWN, {"volumes": DATA}, "db", WaitsFor.NODE, "restore a backup"),
        (CORDONED, PINNED, "", WaitsFor.CHANGE, "nodes uncordon b"),
        (CORDONED, {}, "db", WaitsFor.CHANGE, "nodes uncordon b"),
        ({}, asking(7000), "", WaitsFor.CHANGE, ""),
        ({}, PINNED, "other", WaitsFor.ROOM, ""),
        ({}, {}, "db other", WaitsFor.ROOM, ""),
    ],
)
def test_a_part_that_would_fit_elsewhere_waits_for_what_its_app_needs(b, db, running, waits_for, advice):
    rows = [service("web", **asking(1000)), service("db", **db)]
    rows += [service("other", "blog", **asking(7000))] if "other" in running else []
    made = cluster(
        [host("a"), host("b", **b)], rows, [assignment(name, node_uid="uid-b") for name in running.split()]
    )
    assert "web" in decide(made).pending
    prospect = prospect_of(made, made.workloads["web"])
    assert prospect.waits_for is waits_for
    assert advice in prospect.remedy


def test_a_service_that_waits_for_a_task_without_a_node_says_why_the_task_has_none() -> None:
    earlier = service("setup", restart=RestartPolicy.NEVER, **PINNED)
    again = replace(earlier, workload_id="again", created_ms=earlier.created_ms + 1)
    web = service("web", together=Together(("web",), after={"setup": Condition.SUCCEEDED}))
    done = assignment("setup", node_uid="uid-b", state=AssignmentState.SUCCEEDED)
    made = cluster([host("a"), host("b", **DOWN)], [earlier, again, web], [done])
    why = decide(made).pending["again"]
    assert current_status(made, made.workloads["web"]).reason == f"waits for setup, which is pending: {why}"


def test_a_replica_whose_data_is_on_a_cordoned_node_does_not_wait_for_room() -> None:
    row = service("db", "", together=UNSET, volumes=DATA)
    lost = assignment("db", node_uid="uid-b", state=AssignmentState.LOST)
    made = cluster([host("a"), host("b", **CORDONED)], [row], [lost])
    assert "db" in decide(made).pending
    assert prospect_of(made, made.workloads["db"]) == (WaitsFor.CHANGE, "stratoswarm nodes uncordon b")


def test_a_replica_that_moves_back_to_a_full_cordoned_node_waits_for_room() -> None:
    row = service("db", "", together=UNSET, volumes=DATA, **asking(3000))
    row = replace(row, rollout=replace(row.rollout, moved={0: Moved("uid-b", 1)}))
    nodes = [host("a"), host("b", **CORDONED)]
    full = cluster(nodes, [row, service("other", **asking(7000))], [assignment("other", node_uid="uid-b")])
    assert "db" in decide(full).pending
    assert prospect_of(full, full.workloads["db"]) == (WaitsFor.ROOM, "")
    empty = cluster(nodes, [row])
    decide(empty)
    assert places(empty) == {"db": "uid-b"}


def test_the_data_of_a_finished_task_does_not_tie_the_next_one() -> None:
    row = service("job", "", together=UNSET, volumes=DATA, replicas=2, restart=RestartPolicy.NEVER)
    done = assignment("job", node_uid="uid-b", state=AssignmentState.SUCCEEDED)
    made = cluster([host("a"), host("b", **CORDONED)], [row], [done])
    assert prospect_of(made, row).waits_for is WaitsFor.ROOM


def test_a_new_service_joins_the_others_or_says_why_not() -> None:
    rows = [service("web"), service("db", **asking(7500))]
    made = cluster([host("a"), host("b")], rows, [assignment("web", node_uid="uid-b")])
    decide(made)
    assert places(made) == {"web": "uid-b", "db": "uid-b"}
    made.put_workload(service("more", **asking(7500)))
    assert (
        decide(made)
        .pending["more"]
        .startswith("all of the app shop must run together on b: 7500 MB requested")
    )


def test_an_application_that_grows_beyond_its_node_is_refused() -> None:
    made = cluster([host("a"), host("b", 64)], [service("web")], [assignment("web", node_uid="uid-a")])
    pool = NodePool(made.groups, made.nodes, made.loads)
    for megabytes, room in ((3500, True), (4000, False)):
        specs = [service(name, **asking(megabytes)).spec for name in ("web", "db")]
        if room:
            assert seat_for(made, pool, "shop", specs).node == made.nodes["uid-a"]
        else:
            with pytest.raises(SwarmletError, match="must run together on a: 8000 MB requested, 7600"):
                seat_for(made, pool, "shop", specs)


def test_an_application_waits_for_the_node_with_its_data() -> None:
    kept = replace(profile("a", engine="docker"), volumes=(Kept("db", 0, "data", used_ms=5),))
    away = node("a", profile=kept, capabilities=("docker",), state=NodeState.DOWN)
    made = cluster([away, host("b")], [service("web"), service("db", volumes=DATA)])
    decided = decide(made)
    assert not decided.place
    assert "the data of the app shop is on a: the node is down" in decided.pending["web"]


@pytest.mark.parametrize(
    ("megabytes", "state", "chosen"),
    [(100, NodeState.READY, "a"), (3000, NodeState.READY, None), (100, NodeState.DOWN, None)],
)
def test_an_application_goes_back_to_what_its_images_declared_and_waits_for_it(
    megabytes: int, state: NodeState, chosen: str | None
) -> None:
    kept = replace(profile("a", memory_gb=2, engine="docker"), volumes=(Kept("db", 0, "var-db", used_ms=5),))
    rows = [service("web"), service("db", **asking(megabytes))]
    made = cluster([node("a", profile=kept, capabilities=("docker",), state=state), host("b", 64)], rows)
    seat = seat_for(made, NodePool(made.groups, made.nodes, made.loads), "blog", [row.spec for row in rows])
    assert seat is not None
    assert seat.node == made.nodes.get(f"uid-{chosen}")
    decide(made)
    assert set(places(made).values()) <= {"uid-a"}
    assert bool(made.workloads["db"].pending_reason) == (chosen is None)


def test_two_copies_of_a_service_share_what_its_image_declares_only_if_its_file_says_so() -> None:
    assert not starts_first(service("db").spec)
    assert starts_first(service("web", update=UpdatePolicy(order=Order.START_FIRST)).spec)
    assert starts_first(service("web", together=UNSET).spec)


def test_earlier_data_on_several_nodes_keeps_an_application_as_it_was() -> None:
    rows = [service("web", volumes=DATA), service("db", volumes=DATA)]
    made = cluster([host("a"), host("b")], rows, [
        assignment("web", node_uid="uid-a"), assignment("db", node_uid="uid-b"),
    ])  # fmt: skip
    layout = lay_out(made, DeployRequest(app="shop", workloads=()), [row.spec for row in rows])
    assert not any(spec.together for spec in layout.specs)


def test_it_is_not_pulled_apart_by_a_move() -> None:
    rows = [service("web", replicas=2), service("db")]
    made = cluster([host("a"), host("b")], rows)
    decide(made)
    for row in list(made.assignments.values()):
        made.put_assignment(replace(row, state=AssignmentState.RUNNING))
    assert crowded_out(made, rows[0]) is None


@given(
    sizes=st.lists(st.integers(100, 3000), min_size=1, max_size=5),
    troubles=st.lists(
        st.tuples(st.sampled_from("abc"), st.sampled_from(["down", "drain", "back"])), max_size=6
    ),
)
def test_whatever_happens_to_nodes_it_is_on_one(sizes: list[int], troubles: list[tuple[str, str]]) -> None:
    rows = [service(f"s{number}", **asking(size)) for number, size in enumerate(sizes)]
    made = cluster([host("a"), host("b"), host("c")], rows)
    for name, trouble in [("a", "back"), *troubles]:
        before = made.nodes[f"uid-{name}"]
        made.put_node(
            replace(
                before,
                state=NodeState.DOWN if trouble == "down" else NodeState.READY,
                availability=Availability.DRAINING if trouble == "drain" else Availability.ACTIVE,
            )
        )
        for _ in range(3):
            decide(made)
            for row in list(made.assignments.values()):
                if row.stop and is_live(row):
                    made.put_assignment(replace(row, state=AssignmentState.STOPPED))
                elif row.state is AssignmentState.ASSIGNED:
                    made.put_assignment(replace(row, state=AssignmentState.RUNNING, healthy_ms=1))
        assert len(set(places(made).values())) <= 1, (places(made), made.nodes)


@pytest.mark.parametrize(
    ("together", "policy", "first"),
    [
        (None, UpdatePolicy(), True),
        (Together(("web",)), UpdatePolicy(), False),
        (Together(("web",)), UpdatePolicy(order=Order.START_FIRST), True),
        (Together(("web",)), UpdatePolicy(max_unavailable=0), True),
    ],
)
def test_a_new_copy_begins_after_the_old_one_where_it_takes_its_address(
    together: Together | None, policy: UpdatePolicy, first: bool
) -> None:
    fields = {} if together is None else {"together": together}
    assert starts_first(service("web", **{"together": UNSET, "update": policy, **fields}).spec) == first


def test_two_instances_of_an_app_have_the_same_names_and_each_its_own_node() -> None:
    rows = [
        replace(service(name), workload_id=f"{instance}-{name}", instance_id=instance, created_ms=number)
        for number, instance in enumerate(("one", "two"))
        for name in ("web", "db")
    ]
    placed = [
        assignment(f"{instance}-db", node_uid=uid, state=AssignmentState.RUNNING)
        for instance, uid in (("one", host("a").node_uid), ("two", host("b").node_uid))
    ]
    made = cluster([host("a"), host("b")], rows, placed)
    assert not any(is_replaced(made, row) for row in rows)
    assert {one.workload_id: made.called(one.node_uid) for one in decide(made).place} == {
        "one-web": "a",
        "two-web": "b",
    }
