"""Decides the order in which an application is updated. Pure.

``tests/sim/test_applications.py`` and ``tests/sim/test_early_jobs.py`` check these steps:

1. the node fetches all new images, while the old copies run (``scheduling/successors.py``);
2. the early jobs run (:func:`order_job`), and nothing else changes until they have succeeded;
3. the old copies are stopped by one plan, and the node ends those first that depend on others;
4. each new copy is placed after those that it depends on, or its node would take an old copy for the one to
   wait for. The node starts it when they are ready.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import product
from pathlib import PurePosixPath
from typing import NamedTuple

from swarmlet.coordinator.apps.definitions import keeps_replicas
from swarmlet.coordinator.scheduling.colocation import members_of
from swarmlet.coordinator.scheduling.updates.replica_evaluation import EarlyJob
from swarmlet.coordinator.scheduling.updates.rollout import ON_TRIAL, starts_first
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import Dependencies, has_run
from swarmlet.coordinator.state.instances import list_unstopped
from swarmlet.coordinator.state.job_results import find_done
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.replicas import ENDED_ITSELF, is_live
from swarmlet.model.causes import Cause, CauseKind, Why
from swarmlet.model.deployment_view import Change
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.rollout import EXCHANGING, Obstacle, Phase
from swarmlet.model.spec import Condition, Folder
from swarmlet.model.states import AssignmentState
from swarmlet.model.update_policy import Order
from swarmlet.model.volumes import key_of
from swarmlet.model.workload import WorkloadSpec, ends_by_itself, own_ports

# ---- which jobs run early


class Part(NamedTuple):
    """A service or a job in a deployment.

    Attributes:
        spec: What it should run.
        running: What a service ran when the deployment began, if anything.
        changes: Whether the deployment starts or updates the service, or runs the job.
    """

    spec: WorkloadSpec
    running: WorkloadSpec | None = None
    changes: bool = False


class JobOrder(NamedTuple):
    """Whether a job runs before any old version stops, and why not if a service has asked for that."""

    is_early: bool = False
    obstacle: str = ""


def order_job(job: WorkloadSpec, parts: Sequence[Part]) -> JobOrder:
    """Decide whether a job runs while all old versions still serve.

    It does if a running service that waits for it has ``start-first``, if it needs nothing that a running
    service uses, and if none of its dependencies changes, except for other early jobs.
    """
    waiting = _list_waiting(job, parts)
    is_asked = any(part.running and _asks_to_start_first(part.spec) for part in waiting)
    if not is_asked or not any(part.running and part.changes for part in waiting):
        return JobOrder()
    needed = [part.spec for part in _list_reached(job, parts, lambda *_: True) if part.changes]
    awaited = {spec.name for part in waiting for spec in _list_awaited_jobs(part.spec, parts)}
    obstacles = [f"its dependency {spec.own_name} changes" for spec in needed if spec.name not in awaited]
    for spec, part in product((job, *needed), parts):
        if part.running and (shared := next(_list_shared(spec, part.running), "")):
            user = "it" if spec is job else f"its dependency {spec.own_name}"
            obstacles.append(f"{user} shares {shared} with {part.spec.own_name}")
    return JobOrder(not obstacles, next(iter(obstacles), ""))


def _asks_to_start_first(spec: WorkloadSpec) -> bool:
    return spec.update.order is Order.START_FIRST or starts_first(spec)


def _list_waiting(job: WorkloadSpec, parts: Sequence[Part]) -> list[Part]:
    """Return the services that wait for the success of a job, also by way of other jobs."""
    services = (part for part in parts if not ends_by_itself(part.spec))
    return [
        part for part in services if any(one.name == job.name for one in _list_awaited_jobs(part.spec, parts))
    ]


def _list_awaited_jobs(spec: WorkloadSpec, parts: Sequence[Part]) -> list[WorkloadSpec]:
    def is_awaited(other: WorkloadSpec, condition: Condition) -> bool:
        return condition is Condition.SUCCEEDED and ends_by_itself(other)

    return [part.spec for part in _list_reached(spec, parts, is_awaited)]


def _list_reached(
    spec: WorkloadSpec, parts: Sequence[Part], follows: Callable[[WorkloadSpec, Condition], bool]
) -> list[Part]:
    """Return the dependencies of a workload, and theirs in turn, as far as ``follows`` accepts them."""
    found, left = dict[str, Part](), [spec]
    while left:
        user = left.pop()
        conditions = (user.together.after if user.together else {}) | (user.after or {})
        for part in parts if conditions else ():
            other = part.spec
            names = conditions.keys() & {other.own_name, *(other.together.names if other.together else ())}
            if other.name not in found and any(follows(other, conditions[name]) for name in names):
                found[other.name] = part
                left.append(other)
    return [*found.values()]


def _list_shared(job: WorkloadSpec, service: WorkloadSpec) -> Iterator[str]:
    """Yield what a job and a service cannot use at the same time."""
    for own, other in product(job.volumes, service.volumes):
        if key_of(job, 0, own) == key_of(service, 0, other) and not (own.read_only and other.read_only):
            yield f"the writable volume {own.name}"
    for one, another in product(job.folders or (), service.folders or ()):
        if _overlap(one, another) and not (one.read_only and another.read_only):
            yield f"the writable host folder {one.source or one.host_path or one.name}"
    yield from (f"port {port}" for port in sorted(own_ports(job) & own_ports(service)))
    yield from (f"the device {device}" for device in job.devices if device in service.devices)
    if job.resources.gpus and service.resources.gpus:
        yield "the GPUs"


def _overlap(one: Folder, other: Folder) -> bool:
    first, second = (PurePosixPath(each.source or each.host_path or each.name) for each in (one, other))
    is_lent_once = one.name == other.name and not (one.source or other.source)
    return is_lent_once or first.is_relative_to(second) or second.is_relative_to(first)


def _find_running(cluster: ClusterState, row: WorkloadRecord | None) -> WorkloadSpec | None:
    """Return the version of a service from before its unfinished updates; ``None`` if none has started."""
    if row is None or ends_by_itself(row.spec) or is_over(cluster, row) or not row.wanted:
        return None
    version = row.rollout.good or row.version
    return cluster.version(row.workload_id, version).spec if has_run(cluster, row) else None


def _is_busy(cluster: ClusterState, row: WorkloadRecord) -> bool:
    """Return whether a job has yet to end, or the replicas of a service are being replaced."""
    return not is_over(cluster, row) if ends_by_itself(row.spec) else row.rollout.phase in EXCHANGING


# ---- the order in a plan

Planned = tuple[Change, WorkloadSpec, WorkloadRecord | None, str]


def describe_order(cluster: ClusterState, planned: Planned, plan: Iterable[Planned]) -> str:
    """Return when one change of a plan happens, and why ``start-first`` does not apply; empty if obvious."""
    change, spec, _, _ = planned
    if change is Change.UPDATE:
        return _describe_exchange(spec)
    if not (spec.together and ends_by_itself(spec) and _begins(cluster, change, spec)):
        return ""
    parts = [*_list_planned_parts(cluster, plan)]
    order = order_job(spec, parts)
    if order.is_early:
        return "runs before the old version stops"
    waiting = (part for part in _list_waiting(spec, parts) if part.running and part.changes)
    stopping = sorted(part.spec.own_name for part in waiting if not starts_first(part.spec))
    when = f"runs after stopping {', '.join(stopping)}" if stopping else ""
    why = f"cannot run before the update, because {order.obstacle}" if order.obstacle else ""
    return "; ".join(filter(None, (when, why)))


def _describe_exchange(spec: WorkloadSpec) -> str:
    if starts_first(spec):
        return "the new replica starts first"
    used: dict[str, object] = {
        "a host port": own_ports(spec),
        "a device": spec.devices,
        "a host folder": spec.folders,
    }
    used["a volume"] = spec.volumes
    shared = next((name for name, value in used.items() if value and _asks_to_start_first(spec)), "")
    return "the old replica stops first" + (f", because two replicas cannot share {shared}" if shared else "")


def _list_planned_parts(cluster: ClusterState, plan: Iterable[Planned]) -> Iterator[Part]:
    for change, spec, row, _ in plan:
        if change is not Change.REMOVE:
            changes = _begins(cluster, change, spec) or (row is not None and _is_busy(cluster, row))
            yield Part(spec, None if change is Change.REPLACE else _find_running(cluster, row), changes)


def _begins(cluster: ClusterState, change: Change, spec: WorkloadSpec) -> bool:
    """Return whether a change starts a version; a job that is done may get a workload, but no run."""
    if change not in {Change.CREATE, Change.REPLACE, Change.UPDATE} or not spec.replicas:
        return False
    done = find_done(cluster, cluster.apps.instances.get(cluster.apps.find_instance(spec.app)), spec.own_name)
    return done is None or not keeps_replicas(cluster.whole_spec(done.workload_id), spec)


# ---- the order in a deployment that has begun


def list_early_jobs(application: Dependencies) -> list[WorkloadRecord]:
    """Return the early jobs that have not succeeded, and for which an update waits."""
    cluster = application.cluster
    if not any(row.spec.together and _asks_to_start_first(row.spec) for row in application.members):
        return []
    awaited = (item.row for row in list_held(application) for item in application.through_tasks(row))
    jobs = {row.workload_id: row for row in awaited if ends_by_itself(row.spec)}
    return [
        job
        for job in jobs.values()
        if not _has_succeeded(cluster, job) and order_job(job.spec, [*_list_parts(application, job)]).is_early
    ]


def list_held(application: Dependencies) -> list[WorkloadRecord]:
    """Return the workloads whose updates do not go on before the early jobs have succeeded."""
    return [row for row in application.members if row.spec.together and row.rollout.phase in ON_TRIAL]


def find_early_job(
    application: Dependencies, row: WorkloadRecord, jobs: Sequence[WorkloadRecord]
) -> EarlyJob:
    """Return the one of some early jobs that holds up an update: the oldest that it depends on, or any."""
    needed = {item.row.workload_id for item in application.through_tasks(row)}
    latest = application.cluster.latest
    runs = [(one.created_ms, job) for job in jobs for one in latest(job.workload_id).values()]
    oldest = min(
        ((at_ms, job.spec.own_name) for at_ms, job in runs if job.workload_id in needed), default=None
    )
    return EarlyJob(oldest[1], oldest[0]) if oldest else EarlyJob(jobs[0].spec.own_name)


def _list_parts(application: Dependencies, job: WorkloadRecord) -> Iterator[Part]:
    """Yield the parts of the deployment that brought a job. They stay the same while it goes on."""
    cluster = application.cluster
    for row in application.members:
        is_new = row.created_ms >= job.created_ms
        changes = is_new or row.rollout.deployed_ms >= job.created_ms or _is_busy(cluster, row)
        begins = changes and bool(row.wanted) and not row.rollout.inherited
        yield Part(row.spec, None if is_new else _find_running(cluster, row), begins)


def _has_succeeded(cluster: ClusterState, job: WorkloadRecord) -> bool:
    records = map(cluster.latest(job.workload_id).get, job.numbers)
    return job.rollout.inherited or all(one and one.state is AssignmentState.SUCCEEDED for one in records)


def may_be_withheld(cluster: ClusterState, row: WorkloadRecord) -> bool:
    """Return whether a workload lacks replicas that have a place in the order of its application."""
    has_place = row.spec.together and (row.spec.together.after or ends_by_itself(row.spec))
    return bool(has_place and not row.rollout.inherited and cluster.replicas(row.workload_id).unsettled)


def with_dependents(cluster: ClusterState, workload_ids: Iterable[str]) -> set[str]:
    """Return the ids of some workloads, with those of their applications that may wait for them."""
    ids = set(workload_ids)
    instances = {row.instance for row in map(cluster.workloads.get, ids) if row and row.spec.together}
    rows = (row for instance in instances for row in members_of(cluster, instance))
    ids |= {row.workload_id for row in rows if row.changing or may_be_withheld(cluster, row)}
    with_daemons = {cluster.workloads[key].instance for key in ids if key in cluster.daemons}
    rows = (row for instance in with_daemons for row in list_unstopped(cluster, instance))
    return ids | {row.workload_id for row in rows if row.spec.after and row.changing}


def why_withheld(application: Dependencies, row: WorkloadRecord) -> Why | None:
    """Return why the missing replicas of a workload are not placed yet; ``None`` if they may be."""
    is_task = ends_by_itself(row.spec)
    can_wait = is_task or _serves_meanwhile(application.cluster, row)
    for name, _, other in application.through_tasks(row):
        if row.rollout.phase is Phase.REVERTING and ends_by_itself(other.spec):
            continue
        if _pod_of(other) == _pod_of(row):  # its update goes on only when this replica runs
            continue
        # A stopped service is down while it waits, and the room that an update lacks may come from this one.
        is_stuck = other.rollout.obstacle in ({Obstacle.NO_FIT} if can_wait else {*Obstacle})
        if not is_stuck and _has_old_copy(application, other):
            is_unplaced = other.pending_reason and not other.rollout.why
            state = f"is pending: {other.pending_reason}" if is_unplaced else f"restarts{_delay(other)}"
            reason = f"waits for {name}, which {state}"
            return Why(reason, Cause(CauseKind.WAITING, fields={"name": name}))
    is_late = is_task and all(job.workload_id != row.workload_id for job in list_early_jobs(application))
    for other in application.members if is_late else ():
        is_pending = (
            is_untouched(application.cluster, other) and other.rollout.obstacle is not Obstacle.NO_FIT
        )
        if is_pending and any(
            item.row.workload_id == row.workload_id for item in application.through_tasks(other)
        ):
            return Why(f"waits until the old replica of {other.spec.own_name} has stopped{_delay(other)}")
    return None


def _serves_meanwhile(cluster: ClusterState, row: WorkloadRecord) -> bool:
    """Return whether an old copy of a service runs until its new one is ready."""
    old = (one for one in cluster.latest(row.workload_id).values() if one.version != row.version)
    return starts_first(row.spec) and any(one.state is AssignmentState.RUNNING for one in old)


def _delay(row: WorkloadRecord) -> str:
    return f"; its update is waiting: {row.rollout.why}" if row.rollout.why else ""


def is_untouched(cluster: ClusterState, row: WorkloadRecord) -> bool:
    """Return whether a deployment has to stop the old copies of a workload first, and none has ended."""
    if not row.is_unproven or row.rollout.phase not in EXCHANGING or starts_first(row.spec):
        return False
    records = [*map(cluster.latest(row.workload_id).get, row.numbers)]
    return bool(records) and all(
        one and one.version != row.version and _has_data(row, one) for one in records
    )


def _has_data(row: WorkloadRecord, record: AssignmentRecord) -> bool:
    """Return whether a copy may still use its replica's data; a restore leaves one on a lost node behind."""
    moved = row.rollout.moved.get(record.replica)
    is_left_behind = moved is not None and moved.epoch >= record.epoch and moved.node_uid != record.node_uid
    return is_live(record) and not is_left_behind


def _pod_of(row: WorkloadRecord) -> str:
    """Return the name that a main workload and its sidecars have in common."""
    return row.spec.sidecar_of or row.spec.own_name


def _has_old_copy(application: Dependencies, row: WorkloadRecord) -> bool:
    """Return whether a node may have a copy or a run of a workload whose successor is not placed yet."""
    if row.stopping or not row.wanted or row.rollout.inherited:
        return False
    cluster = application.cluster
    if latest := cluster.latest(row.workload_id):
        old = (record for record in map(latest.get, row.numbers) if record and record.version != row.version)
        return row.rollout.phase in EXCHANGING and any(old)
    earlier = (cluster.latest(run.workload_id).values() for run in application.earlier_runs(row))
    return any(record.state in ENDED_ITSELF for records in earlier for record in records)
