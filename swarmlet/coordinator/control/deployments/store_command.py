"""Turns the plan of a deployment into the one command that the store applies."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import find_pull_schedule, is_same_definition
from swarmlet.coordinator.apps.records import Aim, Instance, Purpose
from swarmlet.coordinator.apps.targets import compare, find_definition_of, overlay
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import sources
from swarmlet.coordinator.control.deployments.differences import Difference, list_ending
from swarmlet.coordinator.control.deployments.plans import Plan
from swarmlet.coordinator.scheduling.updates.update_window import wait_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.state.rendering import render_service
from swarmlet.coordinator.state.safe_target import Staying, find_safe_target, is_unfinished
from swarmlet.coordinator.state.stored_specs import Sealer
from swarmlet.coordinator.store.work_commands import Adjust, Asked, Deploy, FleetDeployment, Steer
from swarmlet.model.causes import CauseKind, cause_of
from swarmlet.model.deployment_view import Change
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import Dropped, Rollout, sized
from swarmlet.model.spec import Mode
from swarmlet.model.steps import all_env
from swarmlet.model.update_policy import OnFailure
from swarmlet.model.workload import WorkloadSpec, with_settings_change

_DECIDED: Final = frozenset({Staying.APART, Staying.BEGUN})


def make_command(context: Context, plan: Plan, listening: set[str]) -> Deploy:
    """Return the command for a plan; ``listening`` has the workloads whose ports are open now."""
    request, diffs, cluster = plan.request, plan.diffs, context.services.cluster
    submit, update, steer, adjust = list[Asked](), list[Asked](), list[Steer](), list[Adjust]()
    sealer, now_ms = Sealer(cluster.keys), context.services.clock.wall_ms()
    # The store refuses a second steer of one workload, so these are scaled by an adjustment.
    steered = {one.workload_id for one in plan.steer}
    for diff in diffs:
        change, spec, row, _ = diff
        stored = sealer.stored(spec)
        if change in {Change.CREATE, Change.REPLACE}:
            new, *following = _list_first_versions(cluster, plan, spec)
            submit.append(replace(new, node_uid=plan.nodes.get(spec.name, "")))
            update += following
        elif change is Change.UPDATE and row is not None:
            update.append(_make_version(cluster, plan, row, spec, listening, now_ms))
        elif row is not None and row.workload_id not in steered and _only_scales(diff, stored):
            steer.append(steer_of(row, sized(row.rollout, row.numbers, spec.replicas)))
        elif change in {Change.SCALE, Change.ADJUST} and row is not None:
            lasts = with_settings_change(row.spec, row.spec, stored) != row.spec
            lasts |= find_pull_schedule([row.spec]) != find_pull_schedule([stored])
            adjust.append(Adjust(row.workload_id, row.version, stored, lasts or UNSET))
    return Deploy(
        at_ms=now_ms,
        actor=context.actor,
        key=context.key,
        intent=context.intent(request, secret=any(map(all_env, request.workloads))),
        app=request.app,
        submit=tuple(submit),
        update=tuple(update),
        stop=tuple(list_ending(cluster, diffs)),
        dropped=Dropped.PRUNED if any(diff.change is Change.REMOVE for diff in diffs) else UNSET,
        steer=(*steer, *plan.steer),
        adjust=(*adjust, *plan.released),
        source=sources.find_new_source(cluster, request),
        aim=make_aim(cluster, plan),
        operation=plan.occasion.operation,
        fleet=FleetDeployment(request.fleet, request.canary or ()) if request.fleet else UNSET,
    )


def make_aim(cluster: ClusterState, plan: Plan) -> Aim | UnsetType:
    """Return what a plan means for the records of its app."""
    aim, app = plan.occasion.aim, plan.request.app
    if not app or not cluster.keeps_apps:
        return UNSET
    if (instance := cluster.apps.instances.get(cluster.apps.find_instance(app))) is None:
        return aim
    defines = () if plan.occasion.stored is not None else tuple(_list_redefined(cluster, instance, plan))
    created = {diff.spec.own_name for diff in plan.diffs if diff.change is Change.CREATE}
    return with_unproven(cluster, instance, replace(aim, defines=defines), created)


def with_unproven(cluster: ClusterState, instance: Instance, aim: Aim, starting: Collection[str] = ()) -> Aim:
    """Return the aim of a deployment with what worked before those that are unfinished.

    The update of a stopped service goes on if the deployment is ``starting`` that service.
    """
    if aim.purpose is not Purpose.DEPLOY:
        return aim
    if (fleet := cluster.apps.fleets.get(instance.app_id)) and not instance.device:
        return replace(aim, unproven=compare(instance.target, fleet.current))
    safe = find_safe_target(cluster, instance)
    # Whether a new image has to stay with its data is decided if this deployment fails.
    good = {name: one for name, one in safe.good.items() if safe.staying.get(name) not in _DECIDED}
    for row in list_members(cluster, instance.instance_id):
        is_resumed = row.stopping and row.spec.own_name in starting and is_unfinished(row)
        if is_resumed and (worked := find_definition_of(instance, row, row.rollout.good)):
            good.setdefault(row.spec.own_name, worked)
    return replace(aim, unproven=compare(instance.target, overlay(instance.target, good)))


def _list_redefined(cluster: ClusterState, instance: Instance, plan: Plan) -> Iterator[str]:
    """Yield the services of which a plan has another definition than the target."""
    for change, spec, _, _ in plan.diffs:
        revision = instance.target.services.get(spec.own_name, 0)
        if change in {Change.GONE, Change.REMOVE} or not revision:
            continue
        present = render_service(cluster, instance, spec.own_name, revision)
        if present and change is Change.UNCHANGED:  # a job's run may have learnt the digest of its image
            present = replace(present, pulled=spec.pulled)
        if present is None or not is_same_definition(present, spec):
            yield spec.own_name


def _list_first_versions(cluster: ClusterState, plan: Plan, spec: WorkloadSpec) -> list[Asked]:
    """Return a new workload; a changed service that was stopped begins as an update of what worked."""
    sealer, workload_id = Sealer(cluster.keys), plan.ids[spec.name]
    asked = sealer.asked(workload_id, spec)
    if (resumed := plan.resumed.get(spec.name)) is None:
        return [replace(asked, inherited=spec.name in plan.inherited)]
    if resumed.base is None:
        return [replace(asked, history=resumed.history)]
    base = replace(sealer.asked(workload_id, resumed.base), history=resumed.history)
    return [base, replace(asked, at_once=True, joint=_is_joint(spec), image_check=spec.mode is Mode.DAEMON)]


def _make_version(  # noqa: PLR0913, PLR0917 - the change, and what is known of its workload
    cluster: ClusterState,
    plan: Plan,
    row: WorkloadRecord,
    spec: WorkloadSpec,
    listening: set[str],
    now_ms: int,
) -> Asked:
    """Return a new version with how it is judged; a check that the old one fails too decides nothing."""
    records = cluster.latest(row.workload_id).values()
    was_public, is_public = (bool(one.ports or one.domains) for one in (row.spec, spec))
    has_listened = row.workload_id in listening or any(
        cluster.listening.get(one.assignment_id) for one in records
    )
    has_listened |= row.rollout.port_check and row.rollout.active  # the version before a bad one did
    has_check = spec.together and spec.together.image_health
    asked = replace(
        Sealer(cluster.keys).asked(row.workload_id, spec),
        # A daemon is judged on each node, where its image's check runs only if another workload waits for it.
        image_check=spec.mode is Mode.DAEMON
        or (bool(has_check) and all(cause_of(one).kind != CauseKind.CHECK_FAILED for one in records)),
        # Kubernetes has its readiness probes.
        port_check=not spec.pod and (has_listened or (is_public and not was_public)),
    )
    if plan.occasion.aim.purpose is Purpose.RESTORE:  # the version before does not fit the data or its node
        return replace(asked, at_once=True, final=True)
    wait = None if plan.occasion.is_held else wait_of(spec.update, now_ms)
    return replace(
        asked, joint=_is_joint(spec), at_once=plan.occasion.is_held, **(wait._asdict() if wait else {})
    )


def _is_joint(spec: WorkloadSpec) -> bool:
    return bool((spec.together and spec.together.after) or spec.update.on_failure is OnFailure.REVERT)


def _only_scales(diff: Difference, stored: WorkloadSpec) -> bool:
    change, _, row, _ = diff
    return (
        change is Change.SCALE and row is not None and replace(stored, replicas=row.spec.replicas) == row.spec
    )


def steer_of(row: WorkloadRecord, rollout: Rollout, version: int | None = None) -> Steer:
    """Return the change of a workload's replicas, which the store refuses after another change."""
    following = replace(rollout, revision=row.rollout.revision + 1)
    return Steer(row.workload_id, version or row.version, following)
