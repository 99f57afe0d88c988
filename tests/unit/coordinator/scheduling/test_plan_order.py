"""A plan that looks only at what changed decides the same as one that looks at everything."""

from __future__ import annotations

import random

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.feasibility.pending import turn_of
from swarmlet.coordinator.scheduling.planner import explain, plan
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.model.health import Health
from swarmlet.model.membership import NEXT_STATES, Availability, NodeState
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import OnPartition, Resources
from tests.fakes.judging import apply
from tests.fakes.records import CLUSTER, node, profile, workload

NOW = PlanContext(now_ms=1000)
ENDS = [AssignmentState.SUCCEEDED, AssignmentState.FAILED, AssignmentState.STOPPED, AssignmentState.RUNNING]


class Changes:
    """Random changes of a small cluster, as the store would tell them."""

    def __init__(self, dice: random.Random) -> None:
        self.dice = dice
        self.made = ClusterState(CLUSTER)
        self.count = 0

    def change(self) -> None:
        changes = [self.join, self.submit, self.transit, self.edit, self.observe, self.observe, self.tell]
        self.dice.choice(changes)()

    def join(self) -> None:
        if len(self.made.groups) < 6:
            self.count += 1
            cores = self.dice.choice([1, 2, 4])
            name = f"n{self.count}"
            self.made.put_node(node(name, profile=profile(name, cores=cores), state=NodeState.JOINED))

    def submit(self) -> None:
        self.count += 1
        self.made.put_workload(
            workload(
                f"w{self.count}",
                created_ms=self.count,
                replicas=self.dice.randint(1, 3),
                resources=Resources(cpu=self.dice.choice([None, 0.5, 1.0, 3.0])),
                constraints=self.dice.choice([(), (), ("zone==a",)]),
                on_partition=self.dice.choice(list(OnPartition)),
            )
        )

    def transit(self) -> None:
        if self.made.nodes:
            row = self.dice.choice(list(self.made.nodes.values()))
            following = sorted(NEXT_STATES[row.state])
            if following:
                self.made.put_node(replace(row, state=self.dice.choice(following)))

    def edit(self) -> None:
        if self.made.nodes:
            row = self.dice.choice(list(self.made.nodes.values()))
            self.count += 1
            edits = [
                {"labels": self.dice.choice([{}, {"zone": "a"}])},
                {"availability": self.dice.choice(list(Availability))},
                {"serial": f"{self.count:x}"},
                {"limits": self.dice.choice([{}, {"cpu_cores": 1.0}])},
            ]
            self.made.put_node(replace(row, **self.dice.choice(edits)))

    def observe(self) -> None:
        live = [one for one in self.made.assignments.values() if is_live(one)]
        if live:
            row = self.dice.choice(live)
            self.made.put_assignment(replace(row, state=self.dice.choice(ENDS), sequence=row.sequence + 1))

    def tell(self) -> None:
        if self.made.nodes:
            self.made.put_health(self.dice.choice(sorted(self.made.nodes)), self.dice.choice(list(Health)))


@pytest.mark.core
def test_looking_only_at_what_changed_decides_the_same_as_looking_at_everything(seed: int) -> None:
    changes = Changes(random.Random(seed))
    made = changes.made
    placed = waited = 0
    for _ in range(200):
        for _ in range(changes.dice.randint(1, 4)):
            changes.change()
        everything = plan(made, list(made.workloads), NOW)
        decided = plan(made, made.take_dirty_workloads(), NOW, made.take_changed_nodes())
        for part in ("place", "stop", "lose"):
            assert getattr(decided, part) == getattr(everything, part)
        apply(made, decided)
        now = plan(made, list(made.workloads), NOW)
        assert (now.place, now.stop, now.lose) == ((), (), ())
        for name, row in made.workloads.items():
            reason, _ = explain(made, row, NOW)
            assert reason == now.pending.get(name, row.pending_reason)
            assert bool(reason) == bool(row.pending_reason)
            waited += bool(reason)
        placed += len(decided.place)
    assert placed
    assert waited


def test_the_most_urgent_is_served_first_and_of_those_the_oldest() -> None:
    made = [
        workload("old", created_ms=1),
        workload("new", created_ms=3, priority=5),
        workload("mid", created_ms=2, priority=5),
    ]
    assert [one.workload_id for one in sorted(made, key=turn_of)] == ["mid", "new", "old"]
