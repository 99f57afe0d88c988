"""Replicas spread over zones and labels, and leave or avoid machines that may be taken away."""

from __future__ import annotations

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.group.voter_choice import steadiest
from swarmlet.coordinator.mesh.node_events import Happenings
from swarmlet.coordinator.nodes.lease_grants import Terms
from swarmlet.coordinator.nodes.node_states import NodeStates
from swarmlet.coordinator.scheduling.candidates import Candidates
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.pending_reasons import prospect_of
from swarmlet.coordinator.scheduling.planner import plan
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.views.metrics import Tally
from swarmlet.coordinator.views.nodes import node_view
from swarmlet.model.cloud import ZONE, Cloud
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import WaitsFor
from swarmlet.model.workload import Resources, RestartPolicy
from tests.fakes.judging import apply
from tests.fakes.records import assignment, node, profile, spec, workload
from tests.unit.coordinator.scheduling.test_volume_affinity import DATA, cluster, decide


def machine(name: str, zone: str = "a", *, spot: bool = False, notice: str = "", **given):
    cloud = Cloud("aws", "eu", zone, "t4g.small", f"i-{name}", spot, notice)
    return node(name, profile=replace(profile(name), cloud=cloud), **given)


def placed(made: ClusterState) -> list[str]:
    return [made.nodes[place.node_uid].name for place in decide(made).place]


def zones(sizes: dict[str, int]):
    return [machine(f"{zone}{number:02}", zone) for zone, size in sizes.items() for number in range(size)]


def test_replicas_spread_over_zones_by_default() -> None:
    made = cluster(zones({"a": 5, "b": 5, "c": 5}), [workload(replicas=6)])
    assert placed(made) == ["a00", "b00", "c00", "a01", "b01", "c01"]


def test_a_small_zone_gets_no_second_replica_on_a_node_while_others_have_none() -> None:
    made = cluster(zones({"a": 9, "b": 1}), [workload(replicas=6)])
    assert Counter(name[0] for name in placed(made)) == {"a": 5, "b": 1}


def test_a_further_replica_goes_to_the_zone_without_one() -> None:
    running = [assignment(replica=0, node_uid="uid-a00"), assignment(replica=1, node_uid="uid-c00")]
    assert placed(cluster(zones({"a": 3, "b": 3, "c": 3}), [workload(replicas=3)], running)) == ["b00"]


def test_a_zone_that_takes_nothing_holds_nothing_up() -> None:
    nodes = [*zones({"a": 2}), machine("b00", "b", availability=Availability.CORDONED)]
    assert sorted(placed(cluster(nodes, [workload(replicas=4)]))) == ["a00", "a00", "a01", "a01"]


def test_a_hot_node_is_not_chosen_for_its_zone() -> None:
    made = cluster(zones({"a": 3, "b": 1}), [workload(replicas=3)])
    made.put_ailments("uid-b00", ("hot",))
    assert placed(made) == ["a00", "a01", "a02"]


def test_a_label_of_an_administrator_makes_a_zone_also_later() -> None:
    made = cluster([node(name) for name in ("a", "b", "c")], [workload(replicas=2)])
    assert placed(made) == ["a", "b"]
    made.put_node(node("c", labels={ZONE: "cellar"}))
    assert placed(made) == ["a", "c"]
    made.put_node(node("c", labels={ZONE: "cellar"}, state=NodeState.LEFT))
    assert dict(made.conditions.topology((ZONE,)).domains) == {("",): 2}


@given(st.lists(st.tuples(st.sampled_from("abc"), st.sampled_from("123")), min_size=1), st.integers(1, 30))
def test_named_labels_get_equally_many_replicas_at_each_level(places, replicas: int) -> None:
    nodes = [node(f"n{n}", labels={"room": room, "rack": rack}) for n, (room, rack) in enumerate(places)]
    chosen = placed(cluster(nodes, [workload(replicas=replicas, spread_by=("room", "rack"))]))
    counts = Counter(dict.fromkeys(places, 0))
    counts.update(places[int(name[1:])] for name in chosen)
    racks = {room: [count for place, count in counts.items() if place[0] == room] for room, _ in places}
    assert len(chosen) == replicas
    for level in ([sum(room) for room in racks.values()], *racks.values()):
        assert max(level) - min(level) <= 1


def test_volumes_stay_off_a_machine_that_may_be_taken_away() -> None:
    row = workload(volumes=DATA)
    assert placed(cluster([machine("a", spot=True), machine("b")], [row])) == ["b"]
    made = cluster([machine("a", spot=True)], [row])
    assert "may reclaim the node" in decide(made).pending["w"]
    prospect = prospect_of(made, row)
    assert prospect.waits_for is WaitsFor.CHANGE
    assert "nodes label a cloud.interruptible=false" in prospect.remedy


@pytest.mark.parametrize("constraint", ["cloud.interruptible==true", "name==a"])
def test_a_constraint_accepts_the_risk(constraint: str) -> None:
    row = workload(volumes=DATA, constraints=(constraint,))
    assert placed(cluster([machine("a", spot=True), machine("b")], [row])) == ["a"]


def test_a_label_accepts_the_risk_or_names_it() -> None:
    nodes = [node("a", labels={"cloud.interruptible": "true"})]
    nodes.append(machine("b", spot=True, labels={"cloud.interruptible": "false"}))
    assert placed(cluster(nodes, [workload(volumes=DATA)])) == ["b"]


def test_volumes_wait_for_the_first_answer_of_a_provider_and_no_longer() -> None:
    def telling(cloud: Cloud) -> list[str]:
        return placed(cluster([node(profile=replace(profile(), cloud=cloud))], [workload(volumes=DATA)]))

    assert (telling(Cloud("aws")), telling(Cloud("aws", trouble="it hangs"))) == ([], ["n"])


def test_a_replica_returns_to_its_volumes_on_such_a_machine_but_never_leaves_them() -> None:
    row, stopped = workload(volumes=DATA), assignment(node_uid="uid-a", state=AssignmentState.STOPPED)
    assert placed(cluster([machine("a", spot=True), machine("b")], [row], [stopped])) == ["a"]
    made = cluster([machine("a", spot=True, notice="it goes"), machine("b")], [row], [stopped])
    assert placed(made) == []
    assert "the cloud provider is reclaiming the node" in decide(made).pending["w"]


def test_a_notice_stops_a_task_that_a_drain_would_let_finish() -> None:
    row, task = workload(mode=Mode.BATCH), assignment(node_uid="uid-a", state=AssignmentState.RUNNING)
    made = cluster([machine("a", availability=Availability.DRAINING), machine("b")], [row], [task])
    assert decide(made).stop == ()
    made.put_node(machine("a", notice="it goes"))
    assert decide(made).stop == (task.assignment_id,)


def test_no_vote_goes_to_such_a_machine_by_itself() -> None:
    nodes = [machine("a", spot=True, seen="192.0.2.1"), machine("b", seen="192.0.2.2")]
    assert steadiest(nodes, {one.node_uid for one in nodes}, {}, ()) == "uid-b"


@pytest.mark.parametrize(("notice", "is_suspended"), [("", True), ("it goes", False)])
def test_announced_losses_do_not_look_like_a_fault_of_the_network(notice: str, is_suspended: bool) -> None:
    states, nodes = NodeStates(Terms()), [machine(name, notice=notice) for name in "abcd"]
    for one in nodes:
        states.lease(one, "joined", 0, 0.0, 0)
    for one in nodes[:3]:
        states.lease(one, "lost", 15_000, 100.0, 0)
    assert (states.suspended(101.0) is not None) is is_suspended


def test_each_notice_is_one_event_and_a_new_start_withdraws_none() -> None:
    events = Happenings(0)
    for notice in ("", "it goes", "it goes", "", "", "it goes"):
        events.add_notice(1, "uid-a", notice)
    events.add(2, "lease", "down", "uid-a")
    events.add_notice(3, "uid-a", "")
    assert [one.what for one in events.after(0, 9)] == ["interruption", "withdrawn", "interruption", "down"]


@pytest.mark.parametrize("other_zone", ["a", "b"])
def test_a_node_that_a_tied_replica_has_filled_is_no_candidate_any_more(other_zone: str) -> None:
    made = cluster([machine("a"), machine("b", other_zone)])
    pool = NodePool(made.groups, made.nodes, made.loads)
    candidates = Candidates(demand_of(spec(port=8000)), pool, {})
    assert candidates.place_best(table=2).name == "a"
    assert candidates.place_on("uid-b").name == "b"
    assert candidates.place_best(table=2) is None


def settle(made: ClusterState, now_ms: int = 1000) -> list[str]:
    """Plan what has changed while the nodes obey at once; return the nodes of the replicas."""
    for step in range(12):
        context = PlanContext(now_ms + step * 20_000)
        dirty = {*made.take_dirty_workloads(), *made.rolling}
        dirty.update(name for name, row in made.workloads.items() if len(row.numbers) > row.wanted)
        apply(made, plan(made, dirty, context, made.take_changed_nodes()))
        for record in filter(is_live, list(made.assignments.values())):
            state = AssignmentState.STOPPED if record.stop else AssignmentState.RUNNING
            made.put_assignment(replace(record, state=state))
    return sorted(made.nodes[one.node_uid].name for one in made.assignments.values() if is_live(one))


def noticed_service(**given) -> ClusterState:
    row = workload(restart=RestartPolicy.ALWAYS, constraints=("cloud.zone==c",), **given)
    running = [assignment(replica=n, node_uid="uid-a", state=AssignmentState.RUNNING) for n in row.numbers]
    return cluster([machine("a", "c", notice="it goes"), machine("b")], [row], running)


@pytest.mark.parametrize("given", [{}, {"port": 8000}, {"mode": Mode.SINGLETON}, {"replicas": 3}])
def test_a_service_outlasts_a_notice_until_another_node_fits(given) -> None:
    made = noticed_service(**given)
    count = made.workloads["w"].wanted
    assert (settle(made), len(made.assignments)) == (["a"] * count, count)
    assert (
        "the replica stays on a until another node can run it: a: the cloud provider is reclaiming"
        in made.workloads["w"].pending_reason
    )
    made.put_agent("uid-c", made.agents["uid-a"])
    made.put_node(machine("c", "c"))
    assert (settle(made, 3_600_000), made.workloads["w"].pending_reason) == (["c"] * count, "")


def test_a_service_that_stayed_is_untouched_by_the_withdrawal_and_leaves_for_a_drain() -> None:
    made = noticed_service()
    settle(made)
    made.put_node(machine("a", "c"))
    assert (settle(made), len(made.assignments), made.workloads["w"].pending_reason) == (["a"], 1, "")
    made.put_node(machine("a", "c", notice="it goes"))
    assert settle(made) == ["a"]
    made.put_node(machine("a", "c", notice="it goes", availability=Availability.DRAINING))
    assert settle(made) == []


def test_only_as_many_replicas_leave_for_a_notice_as_fit_elsewhere() -> None:
    made = noticed_service(replicas=2, resources=Resources(cpu=1))
    made.put_node(machine("b", "c", limits={"cpu_cores": 1}))
    assert settle(made) == ["a", "b"]


def test_a_replica_with_volumes_stops_for_a_notice_and_waits_for_its_node() -> None:
    made = noticed_service(volumes=DATA)
    made.put_node(machine("b", "c"))
    assert settle(made) == []
    assert prospect_of(made, made.workloads["w"]).waits_for is WaitsFor.NODE


def test_a_service_that_stays_counts_as_waiting_for_a_node() -> None:
    made, tally = noticed_service(), Tally()
    settle(made)
    row = made.workloads["w"]
    tally.add_workload(row, made.latest("w"), made.nodes, prospect_of(made, row).waits_for)
    assert (tally.unplaced[WaitsFor.NODE], tally.unplaced[WaitsFor.CHANGE]) == (1, 0)


def unanswered(name: str):
    return node(name, profile=replace(profile(name), cloud=Cloud("aws", trouble="it hangs")))


def test_volumes_go_last_to_a_machine_that_does_not_know_whether_it_stays() -> None:
    nodes = [unanswered("a"), machine("b")]
    assert placed(cluster(nodes, [workload(volumes=DATA, replicas=3)])) == ["b"] * 3
    assert placed(cluster(nodes, [workload(replicas=2)])) == ["a", "b"]


@pytest.mark.parametrize("constraint", ["cloud.zone==c", "cloud.interruptible==true", f"{ZONE}==c"])
def test_the_advice_for_a_fact_of_a_cloud_is_never_a_label(constraint: str) -> None:
    row, advice = workload(constraints=(constraint,)), f"add a machine with {constraint}"
    assert prospect_of(cluster([machine("a"), node("b")], [row]), row).remedy == advice
    remedy = prospect_of(cluster([machine("a"), unanswered("b")], [row]), row).remedy
    assert remedy == f"{advice}, or wait until the cloud metadata service of b responds"


@pytest.mark.parametrize(
    ("name", "reason"),
    [("gone", "no node has the name gone; "), ("z", "z: an administrator has cordoned the node; ")],
)
def test_the_reason_begins_with_the_node_that_a_workload_names(name: str, reason: str) -> None:
    nodes = [machine(f"a{number}", notice="it goes") for number in range(6)]
    nodes += [machine("z", availability=Availability.CORDONED), machine("gone", state=NodeState.REVOKED)]
    rows = [workload(f"w{number}", constraints=(f"name=={name}",)) for number in range(6)]
    (only,) = set(decide(cluster(nodes, rows)).pending.values())
    assert only.startswith(reason)
    assert "is reclaiming the node" not in only


@pytest.mark.parametrize(
    ("given", "step"),
    [
        ({}, "check the node's power"),
        ({"notice": "taken"}, "the cloud provider"),
        ({"remove_after_s": 60}, "none: the node is"),
    ],
)
def test_nobody_is_sent_to_a_machine_that_was_to_go(given, step) -> None:
    assert node_view(machine("a", state=NodeState.DOWN, **given), (), None).next_step.startswith(step)
