"""Two updates within seconds leave the replicas as spread out as one alone does."""

from __future__ import annotations

from collections import Counter

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.scheduling.planner import plan
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.rollout import begun
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.update_policy import UpdatePolicy
from swarmlet.model.workload import RestartPolicy
from tests.fakes.judging import apply
from tests.fakes.records import CLUSTER, assignment, node, workload


class Service:
    """A service whose replicas run at once and end at once."""

    def __init__(self, nodes: int, replicas: int, max_unavailable: int) -> None:
        policy = UpdatePolicy(max_unavailable=max_unavailable, healthy_for_s=1)
        asked = {"mode": Mode.SERVICE, "restart": RestartPolicy.ALWAYS, "update": policy}
        rows = [assignment("w", at, node_uid=f"uid-n{at % nodes}") for at in range(replicas)]
        self.cluster, self.now_ms = ClusterState(CLUSTER), 1000
        self.cluster.load(
            [node(f"n{at}") for at in range(nodes)], [workload("w", replicas=replicas, **asked)], rows
        )

    def update(self) -> None:
        row = self.cluster.workloads["w"]
        rollout = begun(row.rollout, row.version, self.now_ms, canary=False)
        spec = replace(row.spec, command=(str(rollout.newest),))
        self.cluster.put_workload(replace(row, version=rollout.newest, spec=spec, rollout=rollout))

    def step(self) -> None:
        made, self.now_ms = self.cluster, self.now_ms + 600
        decided = plan(made, ["w"], PlanContext(now_ms=self.now_ms))
        apply(made, decided)
        for place in decided.place:
            runs = replace(
                made.assignments[place.assignment_id],
                version=made.workloads["w"].version,
                state=AssignmentState.RUNNING,
                state_since_ms=self.now_ms,
            )
            made.put_assignment(runs)
        for one in made.of_workload("w"):
            if one.stop and one.state is AssignmentState.RUNNING:
                made.put_assignment(replace(one, state=AssignmentState.STOPPED))


@pytest.mark.parametrize(("nodes", "replicas"), [(3, 3), (3, 6), (5, 10)])
@pytest.mark.parametrize("max_unavailable", [0, 1, 2])
def test_replicas_do_not_bunch_up_when_a_second_update_comes_during_the_first(
    nodes: int, replicas: int, max_unavailable: int
) -> None:
    for steps in range(14):
        service = Service(nodes, replicas, max_unavailable)
        service.update()
        for _ in range(steps):
            service.step()
        service.update()
        for _ in range(200):
            service.step()
            if not service.cluster.workloads["w"].changing:
                break
        running = [
            one for one in service.cluster.latest("w").values() if one.state is AssignmentState.RUNNING
        ]
        homes = Counter(one.node_uid for one in running)
        assert (len(running), len(homes)) == (replicas, nodes), steps
        assert max(homes.values()) - min(homes.values()) <= 1, (steps, homes)
