"""Adds to the changes of a deployment those that follow from the order of its application. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import Dependencies, is_unproven
from swarmlet.coordinator.state.instances import find_latest
from swarmlet.coordinator.state.names import is_over
from swarmlet.model.deployment_view import KEEPS_VERSION, Change
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.workload import WorkloadSpec, ends_by_itself


def with_dependents(cluster: ClusterState, app: str, diffs: Sequence[Difference]) -> list[Difference]:
    """Return changes with the restarts of ``restart_with``, and with the tasks that have to run again."""
    if not any(diff.spec.together for diff in diffs):
        return list(diffs)
    by_name = {diff.spec.name: diff for diff in diffs}
    renewed = [name for name, diff in by_name.items() if diff.change in {Change.UPDATE, Change.REPLACE}]
    for row, cause in Dependencies(cluster, cluster.apps.find_instance(app)).restarted_with(renewed):
        spec = replace(cluster.whole_spec(row.workload_id), replicas=row.wanted)
        diff = by_name.get(spec.name) or Difference(Change.UNCHANGED, spec, row)
        if diff.change in KEEPS_VERSION:
            detail = ", ".join(filter(None, (diff.detail, f"restarts with {cause}")))
            by_name[spec.name] = diff._replace(change=Change.UPDATE, detail=detail)
    by_name |= {diff.spec.name: diff for diff in _repeated_tasks(cluster, diffs)}
    by_name |= {diff.spec.name: diff for diff in _setups_for_new_data(cluster, [*by_name.values()])}
    return list(by_name.values())


def _setups_for_new_data(cluster: ClusterState, diffs: Sequence[Difference]) -> Iterator[Difference]:
    """Yield the ended workloads whose volumes were removed while their application was stopped."""
    started = (diff.spec for diff in diffs if diff.change is Change.CREATE and diff.spec.replicas)
    if not any(_was_stopped(cluster, spec) for spec in started):
        return
    for change, spec, row, _ in diffs:
        if change not in KEEPS_VERSION or row is None or not row.wanted or not is_over(cluster, row):
            continue
        written = (volume for volume in spec.volumes if not volume.read_only)
        if new := [
            one.name for one in written if not cluster.homes.copies((one.of or spec.name, 0, one.name))
        ]:
            yield Difference(Change.CREATE, spec, None, f"runs again, because the volume {new[0]} is new")


def _repeated_tasks(cluster: ClusterState, diffs: Sequence[Difference]) -> Iterator[Difference]:
    """Yield the ended tasks that stopped services wait for: each start of an application runs them."""
    ended = [
        diff.spec
        for diff in diffs
        if diff.change in KEEPS_VERSION
        and diff.row
        and ends_by_itself(diff.spec)
        and is_over(cluster, diff.row)
    ]
    created = (diff.spec for diff in diffs if diff.change is Change.CREATE and diff.spec.replicas)
    left = [spec for spec in created if _was_stopped(cluster, spec)]
    while left:
        spec = left.pop()
        after = spec.together.after.keys() if spec.together else set[str]()
        for task in [task for task in ended if task.together and after & {*task.together.names}]:
            ended.remove(task)
            left.append(task)
            yield Difference(Change.CREATE, task, None, f"runs again before {spec.own_name}")


def _was_stopped(cluster: ClusterState, spec: WorkloadSpec) -> bool:
    """Return whether the service that holds a workload's name on nodes was stopped."""
    holder = cluster.apps.find_holder(spec.name)
    service = holder.service if holder and holder.app == spec.app else spec.own_name
    latest = find_latest(cluster, cluster.apps.find_instance(spec.app), service)
    return latest is not None and latest.stopping


def carried_over(diffs: Sequence[Difference]) -> list[WorkloadRecord]:
    """Return the other parts of an unfinished deployment that is retried; they roll back with the retry."""
    rows = [
        (diff.change, diff.row) for diff in diffs if diff.row and diff.spec.together and not diff.spec.pod
    ]
    retried_ms = {
        row.rollout.deployed_ms for change, row in rows if change is Change.UPDATE and is_unproven(row)
    }
    kept = (row for change, row in rows if change in KEEPS_VERSION)
    return [
        row for row in kept if row.rollout.deployed_ms in retried_ms and row.version == row.rollout.newest
    ]
