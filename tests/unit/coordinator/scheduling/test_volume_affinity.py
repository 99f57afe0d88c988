"""Replicas and the nodes that have their volumes."""

from __future__ import annotations

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from msgspec.structs import replace

from swarmlet.coordinator.scheduling.pending_reasons import prospect_of
from swarmlet.coordinator.scheduling.planner import Plan, plan
from swarmlet.coordinator.scheduling.rebalance import crowded_out
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.scheduling.volume_affinity import at_home, home_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.rollout import Rollout
from swarmlet.model.spec import Mode, Volume
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import WaitsFor
from swarmlet.model.volumes import Kept
from swarmlet.model.workload import RestartPolicy
from tests.fakes.judging import apply
from tests.fakes.records import AGENT, CLUSTER, assignment, node, profile, workload

DATA = (Volume("data", "/data"),)


def cluster(nodes=(), workloads=(), assignments=()) -> ClusterState:
    made = ClusterState(CLUSTER)
    for one in nodes:
        made.put_agent(one.node_uid, AGENT)
    made.load(nodes, workloads, assignments)
    return made


def keeping(name: str, *kept: Kept, **given):
    return node(name, profile=replace(profile(name), volumes=kept), **given)


def decide(made: ClusterState) -> Plan:
    return plan(made, list(made.workloads), PlanContext(1000))


def test_a_replica_waits_for_the_node_that_has_its_volumes_and_says_so() -> None:
    down = node("a", state=NodeState.DOWN)
    made = cluster([down, node("b")], [workload(volumes=DATA)], [assignment(node_uid="uid-a")])
    decided = decide(made)
    assert (decided.place, decided.lose) == ((), ())
    assert decided.pending == {"w": "its volume data is on a, which is down"}
    (view,) = decided.placements["w"]
    assert [(one.node, one.filter) for one in view.refused] == [("a", "volumes")]


def test_it_is_said_to_wait_for_a_node_though_others_have_room() -> None:
    row = workload(volumes=DATA)
    stopped = assignment(node_uid="uid-a", state=AssignmentState.STOPPED)
    made = cluster([node("a", state=NodeState.DOWN), node("b")], [row], [stopped])
    assert prospect_of(made, row).waits_for is WaitsFor.NODE


def test_it_is_placed_as_soon_as_that_node_is_back_though_others_are_like_it() -> None:
    stopped = assignment(node_uid="uid-a", state=AssignmentState.STOPPED)
    away = node("a", state=NodeState.DOWN)
    made = cluster([away, node("b"), node("c")], [workload(volumes=DATA)], [stopped])
    apply(made, decide(made))
    made.take_dirty_workloads(), made.take_changed_nodes()
    made.put_node(node("a"))
    decided = plan(made, made.take_dirty_workloads(), PlanContext(1000), made.take_changed_nodes())
    assert [one.node_uid for one in decided.place] == ["uid-a"]


def test_a_new_workload_of_the_same_name_finds_the_data_where_it_was_used_last() -> None:
    nodes = [
        keeping("a", Kept("w", 0, "data", used_ms=1)),
        keeping("b", Kept("w", 0, "data", used_ms=9), Kept("w", 1, "data", used_ms=2)),
        keeping("c", Kept("other", 0, "data", used_ms=10)),
    ]
    made = cluster(nodes, [workload(volumes=DATA, replicas=2)])
    assert [(one.replica, one.node_uid) for one in decide(made).place] == [(0, "uid-b"), (1, "uid-b")]


def test_what_may_stay_behind_does_so_once() -> None:
    row = replace(workload(volumes=DATA), rollout=Rollout(left={0: 1}))
    before = assignment(node_uid="uid-a", state=AssignmentState.STOPPED)
    made = cluster([node("a"), node("b")], [row], [before])
    assert home_of(made, row, 0) is None
    made.put_assignment(assignment(epoch=2, node_uid="uid-b"))
    home = home_of(made, row, 0)
    assert home is not None
    assert home.name == "b"
    assert [(one.workload_id, replica) for one, replica in at_home(made, "uid-b")] == [("w", 0)]


def test_a_device_that_joined_again_still_has_the_data() -> None:
    gone = node("a", state=NodeState.REVOKED)
    again = keeping("a2", Kept("w", 0, "data", used_ms=60))
    stale = keeping("b", Kept("w", 0, "data", used_ms=40))
    last = assignment(node_uid="uid-a", state=AssignmentState.LOST, created_ms=50)
    row = workload(volumes=DATA)
    home = home_of(cluster([gone, again, stale], [row], [last]), row, 0)
    assert home is not None
    assert home.name == "a2"
    assert home_of(cluster([gone, stale], [row], [last]), row, 0) is None


@pytest.mark.parametrize("mode", [Mode.DAEMON, None])
def test_nothing_else_is_bound(mode) -> None:
    row = workload(volumes=DATA if mode else (), mode=mode)
    assert home_of(cluster([node()], [row], [assignment()]), row, 0) is None


def test_it_is_not_moved_for_balance() -> None:
    row = workload(volumes=DATA, replicas=2, restart=RestartPolicy.ALWAYS)
    there = [assignment(replica=number, node_uid="uid-a") for number in range(2)]
    assert crowded_out(cluster([node("a"), node("b")], [row], there), row) is None
    plain = replace(row, spec=replace(row.spec, volumes=()))
    assert crowded_out(cluster([node("a"), node("b")], [plain], there), plain) is not None


# ---- the law

NAMES = "abc"
steps = st.one_of(
    st.tuples(st.just("state"), st.sampled_from(NAMES), st.sampled_from([NodeState.READY, NodeState.DOWN])),
    st.tuples(st.just("availability"), st.sampled_from(NAMES), st.sampled_from(list(Availability))),
    st.tuples(st.just("end"), st.integers(0, 2), st.sampled_from(["stopped", "lost", "failed"])),
    st.tuples(st.sampled_from(["again", "forget", "restart", "update"]), st.none(), st.none()),
)


class _Trial:
    """A cluster with one workload, started again and again under its name, and where its data is."""

    def __init__(self) -> None:
        self.now_ms, self.made = 1, cluster([node(name) for name in NAMES])
        self.data: dict[int, str] = {}
        self._start()

    def _start(self) -> None:
        row = workload(f"w{self.now_ms}", volumes=DATA, replicas=3, created_ms=self.now_ms)
        self.row = replace(row, spec=replace(row.spec, name="db"))
        self.made.put_workload(self.row)

    def take(self, what: str, which, how) -> None:
        self.now_ms += 1
        made = self.made
        if what in {"state", "availability"}:
            made.put_node(replace(made.nodes[f"uid-{which}"], **{what: how}))
        elif what == "end" and which in made.latest(self.row.workload_id):
            last = made.latest(self.row.workload_id)[which]
            self._finish(last, AssignmentState(how))
        elif what == "update":
            self.row = replace(made.workloads[self.row.workload_id], version=self.row.version + 1)
            made.put_workload(self.row)
        elif what in {"again", "forget"}:
            self._end(forget=what == "forget")
            self._start()
        elif what == "restart":
            rows = list(made.nodes.values()), list(made.workloads.values()), list(made.assignments.values())
            self.made = cluster(*rows)

    def _finish(self, record, state=AssignmentState.STOPPED) -> None:
        """End a replica. Its node reports that with its volumes; on a node that is down, it is lost."""
        if self.made.nodes[record.node_uid].state is NodeState.DOWN:
            state = AssignmentState.LOST
        if state is not AssignmentState.LOST:
            self._report_volumes(record.node_uid)
        self.made.put_assignment(replace(record, state=state))

    def _report_volumes(self, node_uid: str) -> None:
        kept = [Kept("db", one, "data", self.now_ms) for one, uid in self.data.items() if uid == node_uid]
        before = self.made.nodes[node_uid]
        self.made.put_node(replace(before, profile=replace(before.profile, volumes=tuple(kept))))

    def _end(self, *, forget: bool) -> None:
        """Stop it; with ``forget`` long ago, so that only the nodes know of its data."""
        for record in list(self.made.of_workload(self.row.workload_id)):
            self._finish(record)
        self.made.put_workload(replace(self.made.workloads[self.row.workload_id], stopping=True))
        if not forget:
            return
        for name in NAMES:
            self._report_volumes(f"uid-{name}")
        for workload_id in list(self.made.workloads):
            for record in list(self.made.of_workload(workload_id)):
                self.made.drop_assignment(record.assignment_id)
            self.made.drop_workload(workload_id)

    def plan(self) -> None:
        decided = plan(self.made, list(self.made.workloads), PlanContext(self.now_ms))
        apply(self.made, decided)
        for name in decided.stop:
            self._finish(self.made.assignments[name])
        for place in decided.place:
            home = self.data.setdefault(place.replica, place.node_uid)
            assert place.node_uid == home, f"the data of replica {place.replica} is on {home}"
            placed = self.made.assignments[place.assignment_id]
            self.made.put_assignment(replace(placed, created_ms=self.now_ms, version=self.row.version))


@given(st.lists(steps, max_size=12))
@example([("state", "a", NodeState.DOWN), ("again", None, None)])
def test_a_replica_is_never_placed_on_another_node_than_the_one_that_has_its_data(events) -> None:
    trial = _Trial()
    trial.plan()
    for event in events:
        trial.take(*event)
        trial.plan()
    for name in NAMES:
        trial.take("state", name, NodeState.READY)
        trial.take("availability", name, Availability.ACTIVE)
    trial.plan()
    trial.plan()
    ended = {AssignmentState.FAILED}
    latest = trial.made.latest(trial.row.workload_id)
    assert all(is_live(latest[one]) or latest[one].state in ended for one in range(3)), "all run at the end"
