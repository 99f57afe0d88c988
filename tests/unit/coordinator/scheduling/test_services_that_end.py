"""A service that starts again only after a failure may end well: it stays ended until a new version comes."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.scheduling.planner import plan
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.workload_status import workload_status
from swarmlet.model.rollout import Phase, begun
from swarmlet.model.spec import Mode, Volume
from swarmlet.model.states import AssignmentState, WorkloadState
from swarmlet.model.update_policy import UpdatePolicy
from swarmlet.model.workload import RestartPolicy
from tests.fakes.judging import apply
from tests.fakes.records import AGENT, CLUSTER, assignment, node, workload

POLICY = UpdatePolicy(healthy_for_s=10, deadline_s=60)


class Job:
    """A service with one replica."""

    def __init__(self, state: AssignmentState, **fields: object) -> None:
        asked = {"mode": Mode.SERVICE, "restart": RestartPolicy.ON_FAILURE, "update": POLICY, **fields}
        self.cluster, self.now_ms = ClusterState(CLUSTER), 1000
        self.cluster.load([node()], [workload(**asked)], [assignment(state=state)])
        self.cluster.put_agent("uid-n", AGENT)

    def update(self) -> None:
        row = self.cluster.workloads["w"]
        rollout = begun(row.rollout, row.version, self.now_ms, canary=False)
        spec = replace(row.spec, command=(str(rollout.newest),))
        self.cluster.put_workload(replace(row, version=rollout.newest, spec=spec, rollout=rollout))

    def step(self, state: AssignmentState) -> int:
        """Plan once, 5 s later; return how many replicas were placed, which then have ``state``."""
        self.now_ms += 5000
        decided = plan(self.cluster, ["w"], PlanContext(now_ms=self.now_ms))
        apply(self.cluster, decided)
        version = self.cluster.workloads["w"].version
        for place in decided.place:
            placed = self.cluster.assignments[place.assignment_id]
            reached = replace(placed, version=version, state=state, state_since_ms=self.now_ms)
            self.cluster.put_assignment(reached)
        for record in self.cluster.of_workload("w"):
            if record.stop and record.state is AssignmentState.RUNNING:
                self.cluster.put_assignment(replace(record, state=AssignmentState.STOPPED))
        return len(decided.place)

    @property
    def state(self) -> WorkloadState:
        row = self.cluster.workloads["w"]
        return workload_status(row, self.cluster.latest("w"), self.cluster.nodes).state


def test_what_ended_well_is_not_placed_again() -> None:
    job = Job(AssignmentState.SUCCEEDED)
    assert job.state is WorkloadState.SUCCEEDED
    assert sum(job.step(AssignmentState.RUNNING) for _ in range(10)) == 0


@pytest.mark.parametrize("volumes", [(), (Volume("data", "/data"),)])
@pytest.mark.parametrize("before", [AssignmentState.SUCCEEDED, AssignmentState.RUNNING])
@pytest.mark.parametrize("after", [AssignmentState.SUCCEEDED, AssignmentState.RUNNING])
def test_a_new_version_runs_once_and_is_not_taken_back_when_it_ends_well(
    before: AssignmentState, after: AssignmentState, volumes: tuple[Volume, ...]
) -> None:
    job = Job(before, volumes=volumes)
    job.update()
    assert job.state is not WorkloadState.SUCCEEDED
    assert sum(job.step(after) for _ in range(30)) == 1
    row = job.cluster.workloads["w"]
    assert (row.version, row.rollout.phase, row.rollout.failed) == (2, Phase.SETTLED, None)
    assert job.state is WorkloadState(after.value)
