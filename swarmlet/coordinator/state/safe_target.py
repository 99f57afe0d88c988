"""Finds what an instance can safely run on its data while a deployment is unfinished or has failed. Pure.

That is what worked before the deployment. But data is never given to an older image for the fault of
another program: the newer image may have converted it. Automatic rollbacks, backups and starts all ask here.
"""

from __future__ import annotations

import enum
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import exact_image, is_job
from swarmlet.coordinator.apps.records import Instance, Target, Trial
from swarmlet.coordinator.apps.targets import find_definition_of, overlay
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import awaited_among, has_run
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.state.names import has_failed, is_over
from swarmlet.coordinator.state.rendering import find_definition, render_service
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import Phase
from swarmlet.model.states import AssignmentState
from swarmlet.model.update_policy import OnFailure
from swarmlet.model.workload import WorkloadSpec, ends_by_itself


class Staying(enum.StrEnum):
    """Why a service keeps what a deployment has brought, as the end of a sentence."""

    DATA = "a new image may have converted the data"
    SAME_IMAGE = "a service with the same image did"
    APART = "workloads that do not run together are updated separately"
    PAUSES = "it is not rolled back automatically"
    NEEDED = "a service that keeps its version needs it"
    BEGUN = "it has begun its work"


class SafeTarget(NamedTuple):
    """What an instance can run.

    Attributes:
        target: Its definitions.
        good: For each part of the undecided deployments, the definition that worked; 0 if it had none.
        staying: Those of them that keep the new one.
        trial: The deployment that has failed, or the last undecided one.
    """

    target: Target
    good: Mapping[str, int] = {}
    staying: Mapping[str, Staying] = {}
    trial: Trial | None = None


def find_safe_target(
    cluster: ClusterState, instance: Instance, failed: WorkloadRecord | None = None
) -> SafeTarget:
    """Return the target without the deployment of a workload that has ``failed``, or unfinished ones."""
    members = {row.spec.own_name: row for row in list_members(cluster, instance.instance_id)}
    undecided = _list_undecided(cluster, instance, [*members.values()], failed)
    if not undecided:
        return SafeTarget(instance.target)
    deployed = (row for row in undecided if row is failed or not is_restarting(instance, row))
    trials = [trial for row in deployed if (trial := find_trial(instance, row))]
    good = _list_good(instance, undecided, trials)
    staying = _Judge(cluster, instance, members, good, undecided, failed).list_staying()
    target = overlay(instance.target, {name: good[name] for name in good.keys() - staying.keys()})
    if trials and target.revision == trials[0].revision:
        target = replace(target, revision=trials[0].good.revision)
    return SafeTarget(target, good, staying, next(iter(trials), None))


def find_trial(instance: Instance, row: WorkloadRecord) -> Trial | None:
    """Return the last watched deployment that has created or changed a workload."""
    service = row.spec.own_name
    return next((one for one in instance.trials[::-1] if one.workloads.get(service) == row.workload_id), None)


def is_unfinished(row: WorkloadRecord) -> bool:
    """Return whether a workload's update has begun, and its version is not known to work yet."""
    rollout = row.rollout
    is_through = rollout.through and rollout.failed != row.version
    return rollout.phase is not Phase.SETTLED and rollout.good is not None and not is_through


def is_restarting(instance: Instance, row: WorkloadRecord) -> bool:
    """Return whether a workload has an unfinished update for a restart or a secret alone."""
    earlier, present = (find_definition_of(instance, row, one) for one in (row.rollout.good, row.version))
    return is_unfinished(row) and not row.rollout.deployed_ms and earlier == present


def writes_data(cluster: ClusterState, spec: WorkloadSpec) -> bool:
    """Return whether a workload can write to a volume or a host folder."""
    writes = any(not one.read_only for one in spec.volumes) or any(
        not one.read_only for one in spec.folders or ()
    )
    return writes or bool(cluster.homes.last_used(spec.name, 0))


def has_opened_data(cluster: ClusterState, row: WorkloadRecord, earlier: WorkloadSpec) -> bool:
    """Return whether a workload has started on its data with another image than ``earlier`` has."""
    is_other = exact_image(row.spec) != exact_image(earlier)
    return is_other and writes_data(cluster, row.spec) and has_run(cluster, row, row.version)


def is_failing(cluster: ClusterState, row: WorkloadRecord) -> bool:
    """Return whether a version that is not known to work has failed or crashed so far."""
    if not is_unfinished(row) and row.rollout.newest > 1:
        return False
    records = (one for one in cluster.latest(row.workload_id).values() if one.version == row.version)
    has_crashed = any(one.restarts or one.state is AssignmentState.FAILED for one in records)
    return has_crashed or row.rollout.failed == row.version


def _list_undecided(
    cluster: ClusterState,
    instance: Instance,
    members: Sequence[WorkloadRecord],
    failed: WorkloadRecord | None,
) -> list[WorkloadRecord]:
    """Return the workloads whose deployments have failed or still can; the one that has comes first."""
    if failed:  # a later deployment builds on this one for as long as it is not through
        others = (row for row in members if row.workload_id != failed.workload_id and not row.stopping)
        return [
            failed,
            *(row for row in others if row.is_unproven and row.spec.together and failed.spec.together),
        ]
    # The update of a stopped service never ends, and must not hold up those that run.
    if not all(is_over(cluster, row) for row in members):
        members = [row for row in members if not row.stopping]
    awaited = {spec.name for spec in awaited_among([row.spec for row in members])}

    def is_undecided(row: WorkloadRecord) -> bool:
        if ends_by_itself(row.spec) and row.spec.name in awaited and find_trial(instance, row):
            return instance.done.get(row.spec.own_name) != row.workload_id
        return is_unfinished(row) or bool(
            row.rollout.deployed_ms and row.rollout.failed == row.rollout.newest
        )

    return [*filter(is_undecided, members)]


def _list_good(
    instance: Instance, undecided: Sequence[WorkloadRecord], trials: Sequence[Trial]
) -> dict[str, int]:
    """Return the definitions from before some deployments, unless a later one has replaced them."""
    good, later = dict[str, int](), set[str]()
    for row in undecided:
        present = instance.target.services.get(row.spec.own_name, 0)
        good[row.spec.own_name] = find_definition_of(instance, row, row.rollout.good) or present
    for trial in instance.trials[::-1]:
        if trial in trials:
            good |= {name: trial.good.services.get(name, 0) for name in trial.workloads if name not in later}
        else:
            later.update(trial.workloads)
    return good


class _Judge(NamedTuple):
    """Decides which parts of the undecided deployments stay."""

    cluster: ClusterState
    instance: Instance
    members: Mapping[str, WorkloadRecord]
    good: Mapping[str, int]
    undecided: Sequence[WorkloadRecord]
    failed: WorkloadRecord | None

    def list_staying(self) -> dict[str, Staying]:
        rows = [self.members[name] for name in self.good if name in self.members]
        staying = {row.spec.own_name: why for row in rows if (why := self._why_staying(row))}
        opened = {
            exact_image(self.members[name].spec) for name, why in staying.items() if why is Staying.DATA
        }
        for row in (row for row in rows if not self._is_culprit(row) and not ends_by_itself(row.spec)):
            if exact_image(row.spec) in opened and self._find_earlier(row):
                staying.setdefault(row.spec.own_name, Staying.SAME_IMAGE)
        kept = [self.members[name].spec for name in staying]
        added = [row.spec for row in rows if not self.good[row.spec.own_name] and not self._is_culprit(row)]
        needed = {spec.own_name: Staying.NEEDED for spec in awaited_among(added, kept)}
        return needed | staying | dict.fromkeys(self._list_replaced(kept), Staying.DATA)

    def _list_replaced(self, kept: Sequence[WorkloadSpec]) -> Iterator[str]:
        """Yield the pruned services that cannot return: Kubernetes has deleted them, or their heirs stay."""
        taken = {spec.name for spec in kept}
        for name in self.good.keys() - self.members.keys():
            definition = find_definition(self.cluster, self.instance, name, self.good[name])
            if definition is None or definition.record.spec.pod or definition.record.spec.name in taken:
                yield name

    def _is_culprit(self, row: WorkloadRecord) -> bool:
        is_back = bool(row.rollout.deployed_ms) and row.rollout.failed == row.rollout.newest
        if self.failed:
            return is_back or row.workload_id == self.failed.workload_id
        return is_back or is_failing(self.cluster, row)

    def _why_staying(self, row: WorkloadRecord) -> Staying | None:
        rollout = row.rollout
        if row.spec.pod and not rollout.deployed_ms and not is_unfinished(row):
            return Staying.APART  # its objects decide what exists
        if self._is_culprit(row):
            return None
        is_together = row.spec.together and any(one.spec.together for one in self.undecided)
        if not is_together and all(one.workload_id != row.workload_id for one in self.undecided):
            return Staying.APART
        pauses = rollout.phase is Phase.PAUSED or row.spec.update.on_failure is OnFailure.PAUSE
        if self.failed and pauses and rollout.newest > 1:
            return Staying.PAUSES
        return self._why_irreversible(row)

    def _why_irreversible(self, row: WorkloadRecord) -> Staying | None:
        service = row.spec.own_name
        present = find_definition(
            self.cluster, self.instance, service, self.instance.target.services.get(service, 0)
        )
        if present and is_job(present):
            has_begun = has_run(self.cluster, row) and not row.stopping and not has_failed(self.cluster, row)
            return Staying.BEGUN if has_begun and not self.good[service] else None
        earlier = self._find_earlier(row)
        if earlier is None or not has_opened_data(self.cluster, row, earlier) or self._has_failed_image(row):
            return None
        return Staying.DATA

    def _find_earlier(self, row: WorkloadRecord) -> WorkloadSpec | None:
        """Return what had a workload's data before: its own definition, or that of the service it renames."""
        names = [row.spec.own_name, *sorted(self.good.keys() - self.members.keys())]
        specs = (render_service(self.cluster, self.instance, name, self.good[name]) for name in names)
        return next((spec for spec in specs if spec and spec.name == row.spec.name), None)

    def _has_failed_image(self, row: WorkloadRecord) -> bool:
        if self.failed is None:
            return False
        faulty = self.cluster.version(self.failed.workload_id, self.failed.rollout.newest).spec
        return exact_image(row.spec) == exact_image(faulty)
