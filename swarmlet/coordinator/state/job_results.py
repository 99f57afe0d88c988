"""Tells whether what a job has done is still in the data of its instance. Pure.

A job's result is in the volumes that it writes, and in those of the services that it depends on. One with
neither may have reached any service of its app.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Sequence

from swarmlet.coordinator.apps.records import Instance, Target
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import awaited_among
from swarmlet.coordinator.state.rendering import find_definition
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.volumes import Key, key_of
from swarmlet.model.workload import WorkloadSpec, ends_by_itself


class Outcome(enum.Enum):
    """Where the result of a job that has succeeded is."""

    STORED = enum.auto()
    DELETED = enum.auto()  # with one of its volumes
    FLEETING = enum.auto()  # in containers, or in host folders, which neither move nor are restored


def find_done(cluster: ClusterState, instance: Instance | None, job: str) -> WorkloadRecord | None:
    """Return the run of a job that last succeeded on the data of an instance."""
    return cluster.workloads.get(instance.done.get(job, "")) if instance else None


def list_awaited(specs: Sequence[WorkloadSpec], by: Sequence[WorkloadSpec]) -> list[WorkloadSpec]:
    """Return those of ``specs`` that one of ``by`` waits for, also by way of others."""
    found: dict[str, WorkloadSpec] = {}
    while by := [spec for spec in awaited_among(specs, by) if spec.name not in found]:
        found |= {spec.name: spec for spec in by}
    return [*found.values()]


def list_reached(specs: Sequence[WorkloadSpec], job: WorkloadSpec) -> Sequence[WorkloadSpec]:
    """Return those workloads of an instance whose data a job may change."""
    reached = [job, *list_awaited(specs, [job])]
    return reached if reached[1:] or _list_keys(reached) or job.folders else specs


def locate_result(
    cluster: ClusterState, specs: Sequence[WorkloadSpec], job: WorkloadSpec, arriving: Collection[Key] = ()
) -> Outcome:
    """Return where the result of a job is, among the workloads ``specs``; a restore brings ``arriving``."""
    reached = list_reached(specs, job)
    if any(key not in arriving and not _exists(cluster, key) for key in _list_keys(reached)):
        return Outcome.DELETED
    if any(not folder.read_only for spec in reached for folder in spec.folders or ()):
        return Outcome.FLEETING
    # A job that waits for services works on them, whatever it mounts itself.
    keepers = [spec for spec in list_awaited(specs, [job]) if not ends_by_itself(spec)] or reached
    is_stored = any(_has_data(cluster, spec, arriving) for spec in keepers)
    return Outcome.STORED if is_stored else Outcome.FLEETING


def _has_data(cluster: ClusterState, spec: WorkloadSpec, arriving: Collection[Key]) -> bool:
    """Return whether a workload has a volume for data, and not only for files of its project."""
    written = (one for one in spec.volumes if not (one.read_only or one.file))
    if any(not (one.initial and one.initial.most_files) for one in written):
        return True
    # Only nodes know the volumes that images declare.
    known = {*(key for key in arriving if key[0] == spec.name), *cluster.whole.homes.list_keys(spec.name)}
    return bool({key[2] for key in known} - {one.name for one in spec.volumes})


def _list_keys(specs: Sequence[WorkloadSpec]) -> set[Key]:
    return {key_of(spec, 0, one) for spec in specs for one in spec.volumes if not (one.read_only or one.file)}


def _exists(cluster: ClusterState, key: Key) -> bool:
    """Return whether a node has a volume; it may not have reported one that is in use."""
    if copies := cluster.homes.copies(key):
        return not all(copy.lost for copy in copies.values())
    owners = filter(None, map(cluster.workloads.get, cluster.homes.ids_of(key[0])))
    using = (row for row in owners if key in _list_keys([row.spec]))
    return any(is_live(record) for row in using for record in cluster.latest(row.workload_id).values())


def returns_as_done(cluster: ClusterState, instance: Instance, target: Target, job: str) -> bool:
    """Return whether a target has a job that had succeeded before an unfinished deployment pruned it."""
    definition = find_definition(cluster, instance, job, target.services.get(job, 0))
    return job not in instance.target.services and definition is not None and definition.has_succeeded
