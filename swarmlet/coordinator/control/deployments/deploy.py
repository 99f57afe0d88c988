"""Deploys several workloads at once: plans the changes, makes them, and shows them."""

from __future__ import annotations

import secrets
from collections import Counter
from collections.abc import AsyncGenerator, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import may_pull
from swarmlet.coordinator.apps.records import Aim, PullSchedule
from swarmlet.coordinator.control.access.name_checks import permitted, refuse_offsite
from swarmlet.coordinator.control.access.privileged_apps import refuse_privileged
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.contents import refuse_missing
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import (
    backup_schedules,
    domain_claims,
    host_names,
    idle,
    old_pins,
    sources,
    volume_users,
)
from swarmlet.coordinator.control.deployments.applications import (
    Layout,
    lay_out,
    limited_neighbours,
    pool_of,
    refuse_limited_neighbours,
    seat_for,
    why_spread,
)
from swarmlet.coordinator.control.deployments.compose_placement import place_app
from swarmlet.coordinator.control.deployments.dependents import with_dependents
from swarmlet.coordinator.control.deployments.differences import (
    Difference,
    changed_fields,
    differences,
    left_volumes,
)
from swarmlet.coordinator.control.deployments.host_changes import (
    host_warnings,
    in_place_warnings,
    refuse_new_privileges,
    refuse_other_kind,
    refuse_subnets,
    refuse_unpinned_volumes,
)
from swarmlet.coordinator.control.deployments.job_runs import decide_jobs
from swarmlet.coordinator.control.deployments.plans import Occasion, Plan
from swarmlet.coordinator.control.deployments.resuming import list_resumed
from swarmlet.coordinator.control.deployments.store_command import make_command, steer_of
from swarmlet.coordinator.control.deployments.unasked_changes import (
    keep_finished_jobs,
    spell_variables,
)
from swarmlet.coordinator.control.deployments.writable_files import warn_of_writable_files
from swarmlet.coordinator.control.domains import domains_of
from swarmlet.coordinator.control.images import pull_rules
from swarmlet.coordinator.control.images.deployment_images import NEW, errands_of, fetched, note
from swarmlet.coordinator.control.images.image_survey import PullTask
from swarmlet.coordinator.control.images.pushed import with_image
from swarmlet.coordinator.control.secrets import refuse_unset, with_secrets
from swarmlet.coordinator.control.workloads.submissions import lost_image, refuse_hidden_name, submitted_spec
from swarmlet.coordinator.feasibility.facts import Demand, demand_of
from swarmlet.coordinator.feasibility.filters import barred, refuse
from swarmlet.coordinator.host import time_zones
from swarmlet.coordinator.scheduling.candidates import Candidates
from swarmlet.coordinator.scheduling.colocation import AppPlacement
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.pending_reasons import last_resort, remedy
from swarmlet.coordinator.scheduling.shared_volumes import rows_of, why_split
from swarmlet.coordinator.scheduling.updates.application_order import describe_order
from swarmlet.coordinator.scheduling.updates.update_window import wait_of
from swarmlet.coordinator.scheduling.volume_affinity import home_of, why_not
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.state.names import is_over, shown_name
from swarmlet.coordinator.state.workload_status import ALREADY_DONE, has_failed_update
from swarmlet.coordinator.store.results import LostRaceError
from swarmlet.coordinator.store.work_commands import Deploy, Steer
from swarmlet.coordinator.transfers.destinations import folder_warnings, refuse_uncopied_schedules
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.manifests.deploy_file.backups import disagreements
from swarmlet.manifests.shared_volumes import sharing_faults
from swarmlet.manifests.validation import workload_spec
from swarmlet.model import cron
from swarmlet.model.deployment_view import KEEPS_VERSION, Change, ChangeView, DeploymentView, FetchLine
from swarmlet.model.names import few
from swarmlet.model.pulls import Finding
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.requests import (
    DeployRequest,
)
from swarmlet.model.rollout import Phase
from swarmlet.model.spec import Mode
from swarmlet.model.volumes import FolderCopy
from swarmlet.model.warning_classes import Harmless, Tolerated, WarningText
from swarmlet.model.workload import WorkloadSpec, privileges_of
from swarmlet.model.workload_requests import SubmitRequest

#: Tries of a decision while the scheduler changes the same workload.
TRIES = 5
#: Most replicas for which a dry run looks for a node.
_SHOWN = 1000
_BY_USER = Occasion()


async def deploy(context: Context, request: DeployRequest, occasion: Occasion = _BY_USER) -> DeploymentView:
    """Apply an application's workloads, or show what that would change."""
    found: Sequence[Finding] | None = None
    for tries_left in reversed(range(TRIES)):
        try:
            plan = await planned(context, request, found=found, occasion=occasion)
            found = plan.found
            await enact(context, plan._replace(steer=(*plan.steer, *_accepted_reverts(plan))))
        except SwarmletError as refusal:
            # Another deployment may have taken a name or changed a workload at the same moment.
            if not (tries_left and (isinstance(refusal, LostRaceError) or refusal.code == Code.NAME_TAKEN)):
                raise
            continue
        return await view_of(context, plan)
    raise AssertionError("the last try returns or raises")


def _accepted_reverts(plan: Plan) -> Iterator[Steer]:
    """Yield the end of each failed update whose workload is deployed as the version that came back."""
    for change, _, row, _ in plan.diffs:
        if change not in KEEPS_VERSION or row is None or not has_failed_update(row) or plan.found:
            continue
        if row.rollout.phase is Phase.SETTLED and row.version != row.rollout.failed:
            yield steer_of(row, replace(row.rollout, failed=None, reason=""))


async def planned(
    context: Context,
    request: DeployRequest,
    replicas: Mapping[str, int] | None = None,
    found: Sequence[Finding] | None = None,
    occasion: Occasion = _BY_USER,
) -> Plan:
    """Return the changes of a deployment, or raise its refusal; change nothing.

    Args:
        context: The sender.
        request: The deployment.
        replicas: Numbers of replicas by own names, which may be 0 unlike those of a request.
        found: What registries said for an earlier plan of this request.
        occasion: Why it is deployed.
    """
    ids, cluster = [secrets.token_hex(8) for _ in request.workloads], context.services.cluster
    aim = occasion.aim
    if occasion == _BY_USER and not context.access.scope:  # a restricted user may deploy no schedule
        request, aim = backup_schedules.keep_own(cluster, request, aim)
    requested = _specs(request, ids)
    refuse_privileged(context, (), request.app)  # also if it only prunes
    time_zones.refuse_unknown(requested)
    if found is None:
        found = await _found(context, request, requested)
    now_ms = context.now_ms()
    layout, warnings = await _completed(context, request, requested, replicas, is_trial=request.dry_run)
    completed = layout.specs
    if request.app and request.workloads and not request.prune:
        refuse_limited_neighbours(cluster, request.app, [item.name for item in request.workloads])
    if not request.privileged:
        refuse_new_privileges(cluster, request.app, completed)
    warnings += tuple(dict.fromkeys(in_place_warnings(cluster, request.app, completed)))
    warnings += tuple(host_names.doubled(request.app, completed))
    warnings += tuple(domain_claims.misspelt_endings(completed))
    warnings += () if request.prune else tuple(domain_claims.closed_paths(cluster, request.app, completed))
    specs = [pull_rules.with_findings(spec, found, now_ms) for spec in completed]
    specs = await _with_stored_images(context, specs, occasion.stored) if occasion.stored else specs
    diffs = differences(
        cluster, request.app, idle.kept(cluster, request, specs), layout.renamed, prune=request.prune
    )
    diffs = tuple(map(_without_waiting, diffs)) if occasion.is_held else diffs
    jobs = decide_jobs(cluster, request.app, _with_leaving(cluster, request.app, diffs, occasion), occasion)
    diffs = tuple(with_dependents(cluster, request.app, jobs.diffs))
    for created in (diff for diff in diffs if diff.change is Change.CREATE):
        refuse_hidden_name(context, created.spec.name)
    old_pins.refuse(cluster, diffs)
    refuse_uncopied_schedules(cluster, specs)
    refuse_unpinned_volumes(cluster, specs)
    volume_users.refuse_split(cluster, () if occasion.is_held else specs)
    refuse_offsite(context.access, (diff.spec for diff in diffs))  # also those that it would prune
    warnings += tuple(host_names.still_connected(cluster, diffs))
    warnings += tuple(host_warnings(cluster, request, diffs))
    warnings += tuple(domain_claims.replaced_labels((one.row.spec, one.spec) for one in diffs if one.row))
    copies = _copies(context, request, specs) if request.copies else {}
    if _changes(diffs) and not request.dry_run:
        seat_for(cluster, pool_of(cluster), request.app, specs)
        await refuse_missing(context, [diff.spec for diff in diffs if diff.change in NEW])
    by_name = {diff.spec.name: workload_id for diff, workload_id in zip(diffs, ids, strict=False)}
    released = domain_claims.released(cluster, request)
    pulls = _find_new_pulls(cluster, request, specs) if occasion.stored is None else None
    aim = replace(aim, undone=tuple(sorted(jobs.undone)), volumes={**layout.volumes}, pulls=pulls)
    return Plan(
        request,
        diffs,
        by_name,
        found,
        warnings,
        released=released,
        copies=copies,
        resumed=await list_resumed(context, diffs, by_name, occasion),
        inherited=frozenset(jobs.inherited),
        occasion=occasion._replace(aim=aim),
    )


async def _with_stored_images(
    context: Context, specs: Iterable[WorkloadSpec], stored: Mapping[str, WorkloadSpec]
) -> list[WorkloadSpec]:
    """Return workloads with the images that they had, whatever their names mean now, if those are kept."""
    result = []
    for spec in specs:
        before = stored[spec.own_name]
        is_kept = not await lost_image(context, before)
        result.append(
            replace(spec, pushed=before.pushed, before=before.before, pulled=before.pulled)
            if is_kept
            else spec
        )
    return result


def _without_waiting(diff: Difference) -> Difference:
    """Return a change that begins the version which waits for its window, if that is the one asked for."""
    waits = diff.change in KEEPS_VERSION and diff.row is not None and diff.row.rollout.next is not None
    return diff._replace(change=Change.UPDATE) if waits else diff


def _with_leaving(
    cluster: ClusterState, app: str, diffs: Sequence[Difference], occasion: Occasion
) -> list[Difference]:
    """Return changes that also remove the services which the target of a start lacks."""
    if (target := occasion.aim.target) is None:
        return [*diffs]
    rows = (
        row
        for row in list_members(cluster, cluster.apps.find_instance(app))
        if row.spec.own_name not in target.services
    )
    leaving = {row.spec.own_name: Difference(Change.REMOVE, row.spec, row) for row in rows}
    leaving |= {diff.spec.own_name: diff for diff in diffs if diff.change is Change.REMOVE}
    return [*(diff for diff in diffs if diff.spec.own_name not in leaving), *leaving.values()]


def _copies(
    context: Context, request: DeployRequest, specs: Sequence[WorkloadSpec]
) -> dict[str, list[FolderCopy]]:
    from swarmlet.coordinator.control.deployments import folder_copies  # noqa: PLC0415 - rarely needed

    if context.access.refusal(Role.ADMIN):  # the copy is written with the rights of root
        paths = few([one.host_path for one in request.copies or ()], 3)
        detail = f"only an administrator can copy the data of {request.app} into {paths}"
        raise invalid_request(
            detail, "ask an administrator to run this command, or omit --use-shared to keep using the volume"
        )
    return folder_copies.by_node(context.services.cluster, request.app, specs, request.copies or ())


async def view_of(context: Context, plan: Plan) -> DeploymentView:
    """Return the changes that a plan has made; for a dry run, those that it would make."""
    if plan.request.dry_run:
        view = await _dry_run_view(context, plan.request, plan.diffs)
    else:
        view = _deployment_view(context, plan.request, plan.diffs, plan.ids)
    items = (_as_planned(plan, item, diff.spec) for item, diff in zip(view.items, plan.diffs, strict=True))
    return replace(view, items=tuple(items), warnings=(*view.warnings, *plan.warnings))


def _as_planned(plan: Plan, item: ChangeView, spec: WorkloadSpec) -> ChangeView:
    """Return the change of a new workload as users see it: a done job stays, a changed service is updated."""
    if spec.name in plan.inherited:
        return replace(item, change=Change.UNCHANGED, detail=ALREADY_DONE, nodes={}, reason="", remedy="")
    if (resumed := plan.resumed.get(spec.name)) and resumed.base:
        changes = dict.fromkeys((*changed_fields(resumed.base, spec), "starts again"))
        return replace(item, change=Change.UPDATE, detail=", ".join(changes))
    return item


async def try_workload(context: Context, workload: SubmitRequest) -> DeploymentView:
    """Show where a workload would run."""
    spec, whole = (
        await submitted_spec(context, workload, secrets.token_hex(8)),
        context.services.cluster.whole,
    )
    refuse_hidden_name(context, spec.name)
    if any(row.spec.name == spec.name and not is_over(whole, row) for row in whole.workloads.values()):
        raise error(Code.NAME_TAKEN, name=spec.name)
    request = DeployRequest(workloads=(workload,), dry_run=True)
    return await _dry_run_view(context, request, [Difference(Change.CREATE, spec)])


async def enact(context: Context, plan: Plan) -> None:
    """Make the changes of a plan, unless it is for a dry run.

    A version that is replaced gets its digest first, so that it never waits for a revert without one.
    """
    request, diffs, now_ms = plan.request, plan.diffs, context.now_ms()
    if request.dry_run:
        return
    findings = {(finding.name, finding.image): finding for finding in plan.found}

    def noted(*changes: Change) -> Iterator[tuple[WorkloadRecord, WorkloadSpec]]:
        for change, spec, row, _ in diffs:
            finding = findings.get((spec.name, spec.image or ""))
            if row is not None and change in changes and (change is Change.UPDATE or finding):
                yield row, pull_rules.noted(row.spec, spec, finding, now_ms)

    if schedules := tuple(backup_schedules.adjustments(request, diffs, _every(request))):
        first = Deploy(at_ms=now_ms, actor=context.actor, app=request.app, adjust=schedules)
        await context.writer.apply(first)
    updated = [*noted(Change.UPDATE)]
    await note(context, request.app, updated)
    listening = await context.services.check_ports([row.workload_id for row, _ in updated])
    command = make_command(context, plan, listening)
    changes_records = command.source or (command.aim and replace(command.aim, unproven={}) != Aim())
    if _changes(diffs) or plan.steer or plan.released or changes_records or command.operation:
        await context.writer.apply(command)
    await note(context, request.app, noted(*KEEPS_VERSION))


def _changes(diffs: Iterable[Difference]) -> bool:
    return any(diff.change not in {Change.UNCHANGED, Change.GONE} for diff in diffs)


async def fetch(context: Context, request: DeployRequest) -> AsyncGenerator[FetchLine, None]:
    """Let nodes fetch the images of a deployment; change nothing else."""
    requested = _specs(request, [secrets.token_hex(8) for _ in request.workloads])
    time_zones.refuse_unknown(requested)
    refuse_privileged(context, (), request.app)  # before any advice that only an administrator can finish
    errands = await _errands(context, request, requested)
    return fetched(context.services, request.app, errands, pull=bool(request.pull))


async def _found(
    context: Context, request: DeployRequest, requested: Sequence[WorkloadSpec]
) -> Sequence[Finding]:
    """Return what the tags of a deployment mean; ask for it if the sender has not, and wants to know."""
    pulls = request.pull or (not request.dry_run and any(spec.pull for spec in requested))
    if request.found is not UNSET or not pulls:
        return request.found or ()
    errands = [errand for errand in await _errands(context, request, requested) if errand.anew]
    lines = [line async for line in fetched(context.services, request.app, errands, pull=bool(request.pull))]
    return lines[-1].found or ()


async def checked_specs(context: Context, request: DeployRequest) -> list[WorkloadSpec]:
    """Return the workloads that a request would deploy, or its refusal, wherever they would run."""
    requested = _specs(request, [secrets.token_hex(8) for _ in request.workloads])
    time_zones.refuse_unknown(requested)
    layout, _ = await _completed(context, replace(request, prune=False), requested, is_trial=True)
    differences(context.services.cluster, request.app, layout.specs, layout.renamed, prune=False)
    return layout.specs


def name_specs(cluster: ClusterState, request: DeployRequest) -> list[WorkloadSpec]:
    """Return the workloads of a request with their names on nodes and their volumes; check nothing else."""
    return lay_out(cluster, request, _specs(request, [""] * len(request.workloads))).specs


async def _errands(
    context: Context, request: DeployRequest, requested: Iterable[WorkloadSpec]
) -> list[PullTask]:
    """Return the images that nodes fetch before a deployment; refuse what the deployment would."""
    cluster = context.services.cluster
    (specs, renamed, _), _ = await _completed(context, request, requested, is_trial=True)
    diffs = differences(cluster, request.app, specs, renamed, prune=request.prune)
    seat = seat_for(cluster, pool_of(cluster), request.app, specs) if _changes(diffs) else None
    errands = errands_of(
        context.services, diffs, None if seat is None else seat.node, pull=bool(request.pull)
    )
    return [errand for errand in errands if errand.anew or not request.dry_run]


async def _completed(
    context: Context,
    request: DeployRequest,
    requested: Iterable[WorkloadSpec],
    replicas: Mapping[str, int] | None = None,
    *,
    is_trial: bool,
) -> tuple[Layout, tuple[WarningText, ...]]:
    """Return workloads with what the cluster adds: unique names, images, secrets; refuse what is taken."""
    reader, publishing = context.reader, context.services.publishing
    sources.refuse_other_project(context.services.cluster, request)
    layout = lay_out(context.services.cluster, request, requested)
    named = layout.specs
    if replicas := replicas or idle.replicas_of(context.services.cluster, request):
        named = [replace(spec, replicas=replicas.get(spec.own_name, spec.replicas)) for spec in named]
    told: list[WarningText] = []
    if context.access.scope:
        refuse_subnets(named)
        named, told = domain_claims.without_implied(named)
    allowed = await permitted(context, named)
    volume_users.refuse_apart(context.services.cluster, allowed)
    refuse_other_kind(context.services.cluster, allowed)
    renewed, now_ms = request.new_secrets or () if is_trial else (), context.services.clock.wall_ms()
    specs = [await with_secrets(reader, await with_image(reader, spec), renewed, now_ms) for spec in allowed]
    ending = _list_leaving(context.services.cluster, request, layout._replace(specs=specs))
    publishing.refuse_taken([*specs, *ending])
    publishing.refuse_shared(specs)
    host_names.refuse_taken(context.services.cluster, [*specs, *ending])
    specs, lost = domain_claims.claimed(context.services.cluster.whole, specs, [one.name for one in ending])
    told += lost
    for spec in specs:
        await refuse_unset(reader, spec, renewed)
    specs = list(pull_rules.carried(context.services.cluster, request.app, specs, _every(request)))
    if request.every and not any(may_pull(spec) for spec in specs):
        told.append(Harmless.NO_EFFECT.note(pull_rules.NOTHING_TO_PULL))
    cluster = context.services.cluster
    if request.compose and request.app:
        specs, of_variables = spell_variables(cluster, request, specs)
        specs, of_nodes = place_app(cluster, request.app, specs, request.compose)
        told += (*of_variables, *of_nodes)
    if request.app and (request.compose or any(spec.pod for spec in specs)):
        specs, of_jobs = keep_finished_jobs(cluster, request.app, specs)
        told += of_jobs
    return layout._replace(specs=specs), tuple(told)


def _list_leaving(cluster: ClusterState, request: DeployRequest, layout: Layout) -> list[WorkloadSpec]:
    """Return the workloads that end with a deployment, without the ports and names that they give up."""
    if not (request.prune or layout.renamed):
        return []
    diffs = differences(cluster, request.app, layout.specs, layout.renamed, prune=request.prune)
    taken = {spec.name for spec in layout.specs}
    leaving = (diff.spec for diff in diffs if diff.change is Change.REMOVE and diff.spec.name not in taken)
    return [replace(spec, ports=(), names=UNSET) for spec in leaving]


def _find_new_pulls(
    cluster: ClusterState, request: DeployRequest, specs: Sequence[WorkloadSpec]
) -> PullSchedule | None:
    """Return the pull schedule that a request sets, unless its app has it or has nothing to pull."""
    pulls, instance = _every(request), cluster.apps.instances.get(cluster.apps.find_instance(request.app))
    is_idle = request.every and not any(map(may_pull, specs))
    return None if is_idle or (instance and instance.pulls == pulls) else pulls


def _every(request: DeployRequest) -> PullSchedule | None:
    """Return the times and the time zone at which the cluster shall pull; refuse what is none."""
    if request.every is UNSET:
        return None
    zone = request.timezone or time_zones.UTC
    if request.every:
        try:
            cron.read(request.every)
        except ValueError as fault:
            raise invalid_request(f"every (--every) {fault}", "--every night") from None
        if problem := time_zones.unknown(zone):
            raise invalid_request(*problem)
    return request.every, zone


def refuse_unknown_volumes(request: DeployRequest) -> None:
    """Refuse a user's request that shares a volume which its owner lacks. A stored one may do that."""
    if any(sharing_faults(request.workloads, request.app)):
        _specs(request, [secrets.token_hex(8) for _ in request.workloads], is_new=True)


def _specs(request: DeployRequest, ids: list[str], *, is_new: bool = False) -> list[WorkloadSpec]:
    """Return the workloads of a request; a refusal names every fault."""
    specs: list[WorkloadSpec] = []
    faults: list[str] = []
    names = Counter(workload.name for workload in request.workloads)
    for workload, workload_id in zip(request.workloads, ids, strict=True):
        if not workload.name or names[workload.name] > 1:
            faults.append(
                f"{workload.name or 'a workload'} {'is there twice' if workload.name else 'has no name'}"
            )
            continue
        try:
            specs.append(workload_spec(workload, workload_id, request.app))
        except SwarmletError as refusal:
            faults.append(f"{workload.name}: {refusal.fields.get('detail', refusal.what)}")
    if not faults:
        sharing = sharing_faults(specs, request.app, are_stored=not is_new)
        faults = [f"{fault.workload}: {fault.detail}" for fault in sharing]
        faults += [f"{name}: {detail}" for name, _, detail in disagreements(specs) if request.app]
    if faults:
        raise invalid_request("; ".join(dict.fromkeys(faults)), "fix that and deploy again")
    return specs


# ---- the answer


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
    # A section has no people, so limited people get no such warning.
    others = limited_neighbours(cluster, request.app, [item.name for item in request.workloads])
    files = warn_of_writable_files(cluster, diffs)
    split = why_split(cluster, rows_of(cluster, cluster.apps.find_instance(request.app)))
    apart = map(Tolerated.OTHER_VOLUME.note, filter(None, (spread, split)))
    return DeploymentView(
        app=request.app,
        items=tuple(_change_view(context, diff, diffs, ids, trial) for diff in diffs),
        dry_run=request.dry_run,
        warnings=(*backups, *apart, *files, *(() if request.prune else others)),
    )


async def _dry_run_view(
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
