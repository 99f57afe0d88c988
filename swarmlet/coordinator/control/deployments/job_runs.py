"""Decides which jobs a deployment runs. Pure.

A job runs if the data lacks what it does: it is new or has changed, or its result went with a deleted volume
or with the containers. A start and a restore run no job only because it has changed.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from swarmlet.coordinator.apps.records import Instance
from swarmlet.coordinator.control.deployments.differences import Difference, is_same_work
from swarmlet.coordinator.control.deployments.plans import Occasion
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import find_latest, list_members
from swarmlet.coordinator.state.job_results import (
    Outcome,
    find_done,
    list_awaited,
    locate_result,
    returns_as_done,
)
from swarmlet.coordinator.state.names import is_over
from swarmlet.model.deployment_view import KEEPS_VERSION, Change
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.workload import WorkloadSpec, ends_by_itself


class JobRuns(NamedTuple):
    """The changes of a deployment after its jobs were decided.

    Attributes:
        diffs: All changes.
        inherited: The names of the jobs that get a new workload, but do not run.
        undone: The own names of the jobs whose earlier results are gone.
    """

    diffs: list[Difference]
    inherited: set[str]
    undone: set[str]


def decide_jobs(cluster: ClusterState, app: str, diffs: Sequence[Difference], occasion: Occasion) -> JobRuns:
    """Return the changes of a deployment with the runs of its jobs."""
    instance = cluster.apps.instances.get(cluster.apps.find_instance(app))
    if not app or not (instance or occasion.done):
        return JobRuns([*diffs], set(), set())
    decider = _Decider(cluster, instance, diffs, occasion)
    return JobRuns([*map(decider.decide, diffs)], decider.inherited, decider.undone)


class _Decider:
    def __init__(
        self,
        cluster: ClusterState,
        instance: Instance | None,
        diffs: Sequence[Difference],
        occasion: Occasion,
    ) -> None:
        self._cluster, self._instance, self._occasion = cluster, instance, occasion
        self._is_restore = occasion.done is not None
        members = list_members(cluster, instance.instance_id) if instance else []
        specs = {row.spec.own_name: row.spec for row in members} | {
            one.spec.own_name: one.spec for one in diffs
        }
        pruned = {one.spec.own_name for one in diffs if one.change is Change.REMOVE}
        self._specs = [spec for name, spec in specs.items() if name not in pruned]
        # These begin in new containers, on whatever their volumes have now.
        starting = [one.spec for one in diffs if one.spec.replicas and self._starts_afresh(one)]
        self._is_start = bool(starting)
        self._awaited = {spec.name for spec in list_awaited(self._specs, starting)}
        self.inherited, self.undone = set[str](), set[str]()
        if self._is_restore and instance:
            self.undone = instance.done.keys() - {*(occasion.done or ())}

    def _find_latest(self, spec: WorkloadSpec) -> WorkloadRecord | None:
        """Return the latest workload of a service, or of the one whose name on nodes it takes."""
        holder = self._cluster.apps.find_holder(spec.name)
        service = holder.service if holder and holder.app == spec.app else spec.own_name
        return find_latest(self._cluster, self._cluster.apps.find_instance(spec.app), service)

    def _starts_afresh(self, diff: Difference) -> bool:
        if self._occasion.is_held:
            return diff.change not in {Change.GONE, Change.REMOVE}
        latest = self._find_latest(diff.spec)
        return diff.change is Change.CREATE and latest is not None and latest.stopping

    def decide(self, diff: Difference) -> Difference:
        """Return the change of one workload; that of a service stays as it is."""
        change, spec, row, detail = diff
        if change in {Change.GONE, Change.REMOVE} or not spec.replicas:
            return diff
        run = find_done(self._cluster, self._instance, spec.own_name)
        is_finished = row is not None and is_over(self._cluster, row) and (row is run or ends_by_itself(spec))
        if (done := self._find_done_work(spec, run)) is None:
            if (
                change is Change.UPDATE and run is not None and row is run
            ):  # an update could go back, and rerun it
                return Difference(Change.CREATE, spec, None, f"{detail}; runs again")
            lacks_result = self._is_restore or spec.name in self._awaited
            return _run_again(spec, "its result is not in the data") if is_finished and lacks_result else diff
        if why := self._why_needed(spec):
            self.undone.add(spec.own_name)
            return _run_again(spec, why) if is_finished or change is Change.CREATE else diff
        return self._keep(diff, done, run)

    def _find_done_work(self, spec: WorkloadSpec, run: WorkloadRecord | None) -> WorkloadSpec | None:
        """Return the version of a job that has succeeded on the data, unless another one is to run."""
        if self._occasion.done is not None:
            return spec if spec.own_name in self._occasion.done else None
        instance, target = self._instance, self._occasion.aim.target
        if (
            run is None
            and instance
            and target
            and returns_as_done(self._cluster, instance, target, spec.own_name)
        ):
            return spec
        if run is None or (spec.pod and run.stopping):
            return None
        if self._occasion.stored is not None:
            return self._cluster.whole_spec(run.workload_id) if run.spec.name == spec.name else spec
        return spec if is_same_work(self._cluster, run, spec) else None

    def _why_needed(self, spec: WorkloadSpec) -> str:
        """Return why a job that has succeeded has to run again; empty if it does not."""
        outcome = locate_result(self._cluster, self._specs, spec) if self._is_start else Outcome.STORED
        if outcome is Outcome.DELETED:
            return "a volume with its result is new"
        latest = self._find_latest(spec)
        is_asked = spec.name in self._awaited or latest is None or latest.stopping
        return "no volume keeps its result" if outcome is Outcome.FLEETING and is_asked else ""

    def _keep(self, diff: Difference, done: WorkloadSpec, run: WorkloadRecord | None) -> Difference:
        """Return the change by which a job stays done: none if its successful run stands for it."""
        latest = find_latest(self._cluster, self._cluster.apps.find_instance(done.app), done.own_name)
        if run is not None and latest is run and not run.stopping:
            if diff.change in KEEPS_VERSION:
                return diff
            if self._occasion.stored is not None and run.spec.name == done.name:
                return Difference(Change.UNCHANGED, done, run, "already finished")
        self.inherited.add(done.name)
        if latest is not None and not is_over(self._cluster, latest):
            return Difference(Change.REPLACE, done, latest)
        return Difference(Change.CREATE, done)


def _run_again(spec: WorkloadSpec, why: str) -> Difference:
    return Difference(Change.CREATE, spec, None, f"runs again, because {why}")
