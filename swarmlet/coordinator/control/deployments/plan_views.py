"""Shows the changes that a deployment has made, or that a dry run would make and on which nodes."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.applications import (
    limited_neighbours,
    pool_of,
    seat_for,
    why_spread,
)
from swarmlet.coordinator.control.deployments.differences import (
    Difference,
    changed_fields,
    left_volumes,
)
from swarmlet.coordinator.control.deployments.plans import Plan
from swarmlet.coordinator.control.deployments.writable_files import warn_of_writable_files
from swarmlet.coordinator.control.domains import domains_of
from swarmlet.coordinator.control.images.deployment_images import NEW
from swarmlet.coordinator.feasibility.facts import Demand, demand_of
from swarmlet.coordinator.feasibility.filters import barred, refuse
from swarmlet.coordinator.scheduling.candidates import Candidates
from swarmlet.coordinator.scheduling.colocation import AppPlacement
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.pending_reasons import last_resort, remedy
from swarmlet.coordinator.scheduling.shared_volumes import rows_of, why_split
from swarmlet.coordinator.scheduling.updates.application_order import describe_order
from swarmlet.coordinator.scheduling.updates.update_window import wait_of
from swarmlet.coordinator.scheduling.volume_affinity import home_of, why_not
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import find_latest
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.state.workload_status import ALREADY_DONE
from swarmlet.coordinator.transfers.destinations import folder_warnings, warn_of_one_disk
from swarmlet.errors import SwarmletError
from swarmlet.model.deployment_view import Change, ChangeView, DeploymentView
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.requests import (
    DeployRequest,
)
from swarmlet.model.spec import Mode
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import WorkloadSpec, privileges_of

#: Most replicas for which a dry run looks for a node.
_SHOWN = 1000


async def view_of(context: Context, plan: Plan) -> DeploymentView:
    """Return the changes that a plan has made; for a dry run, those that it would make."""
    if plan.request.fleet or context.services.cluster.apps.find_fleet(plan.request.app):
        from swarmlet.coordinator.control.fleets.status import show_plan  # noqa: PLC0415 - for fleets alone

        return show_plan(context, plan)
    if plan.request.dry_run:
        view = await show_dry_run(context, plan.request, plan.diffs)
    else:
        view = _deployment_view(context, plan.request, plan.diffs, plan.ids)
    items = (_as_planned(plan, item, diff.spec) for item, diff in zip(view.items, plan.diffs, strict=True))
    return replace(view, items=tuple(items), warnings=(*view.warnings, *plan.warnings))


def list_deployed(context: Context, request: DeployRequest) -> tuple[ChangeView, ...]:
    """Return the workloads of a deployment that an earlier leader has stored, for its sender to wait for."""
    cluster = context.services.cluster
    instance_id = cluster.apps.find_instance(request.app)
    rows = filter(None, (find_latest(cluster, instance_id, one.name) for one in request.workloads))
    return tuple(
        ChangeView(
            name=shown_name(cluster, row.spec),
            change=Change.UPDATE if row.changing else Change.UNCHANGED,
            workload_id=row.workload_id,
            version=row.version,
        )
        for row in rows
    )


def _as_planned(plan: Plan, item: ChangeView, spec: WorkloadSpec) -> ChangeView:
    """Return the change of a new workload as users see it: a done job stays, a changed service is updated."""
    if spec.name in plan.inherited:
        return replace(item, change=Change.UNCHANGED, detail=ALREADY_DONE, nodes={}, reason="", remedy="")
    if (resumed := plan.resumed.get(spec.name)) and resumed.base:
        changes = dict.fromkeys((*changed_fields(resumed.base, spec), "starts again"))
        return replace(item, change=Change.UPDATE, detail=", ".join(changes))
    return item


def _deployment_view(
    context: Context, request: DeployRequest, diffs: Sequence[Difference], ids: dict[str, str]
) -> DeploymentView:
    cluster, trial = context.services.cluster, None
    if request.dry_run:
        pool = pool_of(cluster)
        trial = Trial(pool, seat_for(cluster, pool, request.app, [diff.spec for diff in diffs]))
    spread = why_spread(cluster, request.app, [item.name for item in request.workloads if item.together])
    backups = folder_warnings(
        cluster, request.app or "this workload", (one.backup or None for one in request.workloads)
    )
    backups += tuple(_warn_of_one_disk(cluster, request.app, diffs))
    # A section has no people, so limited people get no such warning.
    others = limited_neighbours(cluster, request.app, [item.name for item in request.workloads])
    files = warn_of_writable_files(cluster, diffs)
    split = why_split(cluster, rows_of(cluster, cluster.apps.find_instance(request.app)))
    apart = map(Harmless.AS_BEFORE.note, filter(None, (spread, split)))
    return DeploymentView(
        app=request.app,
        items=tuple(_change_view(context, diff, diffs, ids, trial) for diff in diffs),
        dry_run=request.dry_run,
        warnings=(*backups, *apart, *files, *(() if request.prune else others)),
    )


def _warn_of_one_disk(cluster: ClusterState, app: str, diffs: Sequence[Difference]) -> Iterator[WarningText]:
    """Yield advice if an app that gets new volumes runs on the node that has its backups."""
    policy = next(
        (diff.spec.backup for diff in diffs if diff.spec.backup and diff.spec.backup.schedule), None
    )
    new = [diff.spec for diff in diffs if diff.change is Change.CREATE and diff.spec.together]
    if policy and any(spec.volumes and not cluster.homes.has_any(spec.name) for spec in new):
        with contextlib.suppress(SwarmletError):  # no node fits any more
            if (seat := seat_for(cluster, pool_of(cluster), app, new)) and seat.node:
                yield from warn_of_one_disk(cluster, app, policy, seat.node)


async def show_dry_run(
    context: Context, request: DeployRequest, diffs: Sequence[Difference]
) -> DeploymentView:
    """Return the changes of a dry run, with all that they expose, and the ports that would not open."""
    from swarmlet.coordinator.control.deployments.exposing import Survey  # noqa: PLC0415 - for dry runs alone

    view, services = _deployment_view(context, request, diffs, {}), context.services
    survey = Survey(services)
    items = [
        item
        if item.change in {Change.GONE, Change.REMOVE}
        else replace(
            item,
            unserved=await services.publishing.unavailable(diff.spec),
            domains=domains_of(services).foreseen(diff.spec) if diff.spec.domains else {},
            exposes=survey.of(diff, item.nodes),
        )
        for item, diff in zip(view.items, diffs, strict=True)
    ]
    return replace(view, items=tuple(items))


class Trial(NamedTuple):
    """The nodes as a dry run would leave them, and the node of the application."""

    pool: NodePool
    seat: AppPlacement | None


def _change_view(
    context: Context, diff: Difference, diffs: Sequence[Difference], ids: dict[str, str], trial: Trial | None
) -> ChangeView:
    """Return the change of one workload; with a ``trial``, also the nodes for its new replicas."""
    is_new = diff.change in {Change.CREATE, Change.REPLACE}
    workload_id = ids.get(diff.spec.name, "") if is_new else "" if diff.row is None else diff.row.workload_id
    cluster = context.services.cluster
    row = cluster.workloads.get(workload_id)
    next_version = None if row is None else cluster.next_version(workload_id)
    places, reason = (
        ({}, "") if trial is None or not _starts_replicas(diff) else _places(context, diff, trial)
    )
    wait = (
        wait_of(diff.spec.update, context.services.clock.wall_ms()) if diff.change is Change.UPDATE else None
    )
    return ChangeView(
        name=shown_name(cluster, diff.spec),
        change=diff.change,
        detail=diff.detail if wait is None else f"{diff.detail}; {wait.reason}",
        workload_id=workload_id,
        version=0 if row is None else (next_version or row).version,
        order=describe_order(cluster, diff, diffs),
        nodes=places,
        reason=reason,
        remedy=_remedy(cluster, diff.spec) if reason and not places else "",
        left_volumes=() if diff.row is None else left_volumes(diff.row.spec, diff.spec),
        privileges=() if diff.change is Change.REMOVE else privileges_of(diff.spec),
    )


def _remedy(cluster: ClusterState, spec: WorkloadSpec) -> str:
    """Return the advice for a workload that no node takes."""
    demand = demand_of(spec)
    advice = remedy(cluster, demand, in_file=bool(spec.app)) or last_resort(cluster, demand)
    has_limits = spec.pod and (demand.resources.cpu or demand.resources.memory_mb)
    return (
        f"{advice}; if the workload's limits are too high, deploy it with  --without limits"
        if has_limits
        else advice
    )


def _starts_replicas(diff: Difference) -> bool:
    return diff.change in {*NEW, Change.SCALE}


def _places(context: Context, diff: Difference, trial: Trial) -> tuple[dict[str, int], str]:
    """Return the number of new replicas for each node, and why the other replicas would wait."""
    if diff.spec.mode is Mode.DAEMON:
        names = _fitting_nodes(context.services.cluster, demand_of(diff.spec))
        return dict.fromkeys(names, 1), "" if names else "no node fits"
    is_scaled = diff.change is Change.SCALE and diff.row is not None
    new_replicas = min(diff.spec.replicas - (diff.row.wanted if is_scaled and diff.row else 0), _SHOWN)
    row = diff.row or WorkloadRecord("", diff.spec, 0, "", stopping=False, pending_reason="")
    return _placed(context.services.cluster, replace(row, spec=diff.spec), new_replicas, trial)


def _fitting_nodes(cluster: ClusterState, demand: Demand) -> list[str]:
    """Return the names of the nodes that can run a replica now."""
    members = ((node, cluster.groups.find(uid)) for uid, node in cluster.nodes.items())
    return sorted(
        node.name
        for node, member in members
        if member is not None and refuse(demand, node, member[1].facts, member[1].usage) is None
    )


def _placed(
    cluster: ClusterState, workload: WorkloadRecord, new_replicas: int, trial: Trial
) -> tuple[dict[str, int], str]:
    """Place new replicas in a trial; return their number for each node, and why the others would wait."""
    demand = demand_of(workload.spec)
    candidates, placed = Candidates(demand, trial.pool, {}), Counter[str]()
    seat = trial.seat if workload.spec.together else None
    for replica in range(new_replicas):
        if home := home_of(cluster, workload, replica):
            member = cluster.groups.find(home.node_uid)
            obstacle = None if member is None else barred(demand, member[1].facts)
            if obstacle is not None:
                return dict(placed), why_not(workload, home, obstacle).reason
            placed[home.name] += 1  # this node may have room only after the old copy ends
        elif seat is not None:
            if seat.node is None or not candidates.place_on(seat.node.node_uid):
                refusal = seat.node and candidates.refusal(seat.node.node_uid)
                return dict(placed), seat.why_not(refusal or None).reason
            placed[seat.node.name] += 1
        elif pick := candidates.place_best(table=0):
            placed[pick.name] += 1
        else:
            break
    candidates.settle()
    return dict(placed), candidates.refused.summary() if placed.total() < new_replicas else ""
