"""Finds what the workloads of an application depend on, and which of their conditions are met. Pure.

A node keeps the order among the replicas that it has (``workloads/lifecycle/order.py``). It forgets tasks
that have ended, and knows no versions. So each assignment says what only the cluster knows.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_history
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.replicas import ENDED_ITSELF
from swarmlet.model.records import AssignmentRecord, InstanceId, WorkloadRecord
from swarmlet.model.rollout import Phase
from swarmlet.model.spec import Condition, StartOrder, Together
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import WorkloadSpec, ends_by_itself


class Dependency(NamedTuple):
    """A workload that another one waits for, with the name and the condition in ``together.after``."""

    name: str
    condition: Condition
    row: WorkloadRecord


class Dependencies:
    """The workloads of one instance that run together; each run of a task is a workload of its own.

    A workload without an application is ``alone``.
    """

    def __init__(
        self, cluster: ClusterState, instance_id: InstanceId, alone: WorkloadRecord | None = None
    ) -> None:
        self.cluster = cluster
        self.instance = cluster.apps.instances.get(instance_id)
        rows = [alone] if alone else list_history(cluster, instance_id)
        #: The newest workload of each service that was not stopped, also of those that run apart.
        self.members = list({row.spec.own_name: row for row in rows if not row.stopping}.values())
        self._by_name: defaultdict[str, list[WorkloadRecord]] = defaultdict(list)
        for row in rows:
            for name in _together(row).names:
                self._by_name[name].append(row)

    def of(self, row: WorkloadRecord) -> Iterator[Dependency]:
        """Yield what a workload waits for; a stopped run counts only if it is as new as that version."""
        since_ms = row.rollout.deployed_ms or row.created_ms
        is_new = self._is_new(row)
        for name, condition in _together(row).after.items():
            runs = (run for run in self._by_name[name] if not run.stopping or run.created_ms >= since_ms)
            newest = {run.spec.own_name: run for run in runs if is_new or self._counts(run)}
            yield from (Dependency(name, condition, run) for run in newest.values())

    def _is_new(self, row: WorkloadRecord) -> bool:
        """Return whether a version needs the jobs of its own deployment, because it has not worked yet."""
        # A waiting replica of a rolled-back or replaced version may get its order before it is told to stop.
        is_given_up = row.version not in {self.cluster.workloads[row.workload_id].version, row.rollout.good}
        return row.is_unproven or (is_given_up and not has_run(self.cluster, row, row.version))

    def _counts(self, run: WorkloadRecord) -> bool:
        """Return whether a run is waited for: after a rollback only the one that had succeeded is."""
        job, instance = run.spec.own_name, self.instance
        return not instance or job not in instance.abandoned or instance.done.get(job) == run.workload_id

    def through_tasks(self, row: WorkloadRecord) -> list[Dependency]:
        """Return what a workload waits for, and what the tasks among those wait for."""
        found, left = dict[str, Dependency](), [row]
        while left:
            for dependency in self.of(left.pop()):
                if dependency.row.workload_id not in found and dependency.row is not row:
                    found[dependency.row.workload_id] = dependency
                    left += [dependency.row] if ends_by_itself(dependency.row.spec) else []
        return list(found.values())

    def earlier_runs(self, row: WorkloadRecord) -> list[WorkloadRecord]:
        """Return the other workloads that had the name of this one, the oldest first."""
        runs = (run for name in _together(row).names[:1] for run in self._by_name[name])
        return [run for run in runs if run.spec.name == row.spec.name and run.created_ms < row.created_ms]

    def restarted_with(self, names: Iterable[str]) -> Iterator[tuple[WorkloadRecord, str]]:
        """Yield the services that restart with the workloads of these unique names, each with its cause."""
        seen = set(names)
        left = [row for row in self.members if row.spec.name in seen]
        while left:
            cause = left.pop()
            for row in self.members:
                follows = not set(_together(cause).names).isdisjoint(_together(row).restart_with)
                if follows and row.spec.name not in seen and self._is_restartable(row):
                    seen.add(row.spec.name)
                    left.append(row)
                    yield row, cause.spec.own_name

    def _is_restartable(self, row: WorkloadRecord) -> bool:
        return not ends_by_itself(row.spec) and row.rollout.next is None and not is_over(self.cluster, row)

    def failed_task(self, dependency: Dependency) -> WorkloadRecord | None:
        """Return the task that failed or was stopped, because of which a dependency will never be met."""
        seen, left = set[str](), [dependency]
        while left:
            _, condition, row = current = left.pop()
            if row.workload_id in seen or self._is_done(current):
                continue
            seen.add(row.workload_id)
            if condition is Condition.SUCCEEDED and is_over(self.cluster, row):
                return row
            left += [] if has_run(self.cluster, row) else self.of(row)
        return None

    def start_order(self, row: WorkloadRecord) -> StartOrder:
        """Return what a node needs beside the specification to start a workload in its turn."""
        together, ran = _together(row), has_run(self.cluster, row)
        is_done: defaultdict[str, list[bool]] = defaultdict(list)
        for dependency in self.of(row):
            is_waived = ran and self._is_waived(row, dependency)
            is_done[dependency.name].append(is_waived or self._is_done(dependency))
        inherited = (item for item in self.through_tasks(row) if not ends_by_itself(item.row.spec))
        return StartOrder(
            met=tuple(name for name in together.after if all(is_done.get(name, [ran]))),
            inherited={item.name: item.condition for item in inherited if item.name not in together.after},
            image_health=together.image_health,
        )

    def _is_done(self, dependency: Dependency) -> bool:
        """Return whether a dependency has ended in a way that meets its condition."""
        _, condition, row = dependency
        if row.rollout.inherited:
            return True
        latest = self.cluster.latest(row.workload_id)
        states = ENDED_ITSELF if condition is Condition.STARTED else {AssignmentState.SUCCEEDED}
        return all(
            record is not None and record.version == row.version and record.state in states and _ran(record)
            for record in map(latest.get, row.numbers)
        )

    def _is_waived(self, row: WorkloadRecord, dependency: Dependency) -> bool:
        """Return whether a workload that ran before starts without a dependency, unlike its new version."""
        if self._is_new(row):
            return False
        is_of_failed_version = row.rollout.phase is Phase.REVERTING and ends_by_itself(dependency.row.spec)
        never_comes = is_over(self.cluster, dependency.row) or self.failed_task(dependency) is not None
        return is_of_failed_version or never_comes


def awaited_among(
    specs: Sequence[WorkloadSpec], by: Sequence[WorkloadSpec] | None = None
) -> list[WorkloadSpec]:
    """Return those of some workloads that one of them waits for, or one of ``by``."""
    names = {name for spec in (specs if by is None else by) if spec.together for name in spec.together.after}
    return [spec for spec in specs if spec.together and not names.isdisjoint(spec.together.names)]


def has_run(cluster: ClusterState, row: WorkloadRecord, version: int | None = None) -> bool:
    """Return whether a program of a workload has ever started, or one of a certain version."""
    records = cluster.of_workload(row.workload_id)
    return any(_ran(record) for record in records if version in {None, record.version})


def _ran(record: AssignmentRecord) -> bool:
    was_up = record.state in {AssignmentState.RUNNING, AssignmentState.STOPPING, AssignmentState.LOST}
    return was_up or record.exit_code is not None or record.restarts > 0


def _together(row: WorkloadRecord) -> Together:
    return row.spec.together or Together()
