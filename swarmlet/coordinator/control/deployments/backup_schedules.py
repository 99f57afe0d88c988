"""Keeps one backup schedule for an app, although each version of each workload stores its own copy. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import with_pull_schedule
from swarmlet.coordinator.apps.records import Aim, PullSchedule
from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.store.work_commands import Adjust
from swarmlet.model.deployment_view import Change
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.workload import WorkloadFields, ends_by_itself, with_schedule_of


def adjustments(
    request: DeployRequest, diffs: Iterable[Difference], pulls: PullSchedule | None
) -> Iterator[Adjust]:
    """Yield a deployment's schedules for the workloads that it leaves out, and the versions that it replaces.

    Otherwise those workloads would keep the old schedule, and a rollback would bring it back.
    """
    named = {one.name: one for one in request.workloads}
    scheduled = next(filter(_has_schedule, request.workloads), None)
    for change, _, row, _ in diffs:
        if row is None or row.stopping or change not in {Change.UPDATE, Change.UNCHANGED, Change.GONE}:
            continue
        source = named.get(row.spec.own_name) or (scheduled if _has_schedule(row.spec) else None)
        spec = with_schedule_of(row.spec, source) if source else row.spec
        spec = with_pull_schedule(spec, pulls) if pulls and change is Change.GONE else spec
        if spec != row.spec:
            yield Adjust(row.workload_id, row.version, replace(spec, replicas=row.wanted), lasting=True)


def unified(request: DeployRequest, rows: Iterable[WorkloadRecord]) -> DeployRequest:
    """Return a request made of stored workloads with one schedule, preferably that of a running service.

    A stopped workload or an earlier run of a task may have an older schedule, and so may a backup.
    """
    running = {row.spec.own_name for row in rows if not row.stopping}
    scheduled = filter(_has_schedule, request.workloads)
    current = min(scheduled, key=lambda one: (ends_by_itself(one), one.name not in running), default=None)
    workloads = (
        with_schedule_of(one, current) if current and _has_schedule(one) else one for one in request.workloads
    )
    return replace(request, workloads=tuple(workloads))


def keep_own(cluster: ClusterState, request: DeployRequest, aim: Aim) -> tuple[DeployRequest, Aim]:
    """Return a user's request with a schedule that was set by itself, until a file brings another one."""
    instance = cluster.apps.instances.get(cluster.apps.find_instance(request.app))
    if instance is None or not instance.keeps_schedule:
        return request, aim
    rows = sorted(list_members(cluster, instance.instance_id), key=lambda row: row.stopping)
    if (current := next((row.spec for row in rows if _has_schedule(row.spec)), None)) is None:
        return request, replace(aim, keeps_schedule=False)
    if scheduled := next(filter(_has_schedule, request.workloads), None):
        is_same = with_schedule_of(scheduled, current) == scheduled
        return request, aim if is_same else replace(aim, keeps_schedule=False)
    return replace(request, workloads=tuple(with_schedule_of(one, current) for one in request.workloads)), aim


def _has_schedule(workload: WorkloadFields) -> bool:
    return bool(workload.backup and workload.backup.schedule)
