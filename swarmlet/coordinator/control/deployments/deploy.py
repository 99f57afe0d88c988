"""Deploys several workloads at once: plans the changes, and makes them."""

from __future__ import annotations

import contextlib
import secrets
from collections import Counter
from collections.abc import AsyncGenerator, Iterable, Iterator, Mapping, Sequence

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
    pool_of,
    refuse_limited_neighbours,
    refuse_lost_order,
    seat_for,
)
from swarmlet.coordinator.control.deployments.compose_placement import place_app
from swarmlet.coordinator.control.deployments.dependents import with_dependents
from swarmlet.coordinator.control.deployments.differences import (
    Difference,
    differences,
)
from swarmlet.coordinator.control.deployments.host_changes import (
    host_warnings,
    in_place_warnings,
    refuse_foreign_data,
    refuse_new_privileges,
    refuse_other_kind,
    refuse_subnets,
    refuse_unpinned_volumes,
)
from swarmlet.coordinator.control.deployments.job_runs import decide_jobs
from swarmlet.coordinator.control.deployments.plan_views import show_dry_run, view_of
from swarmlet.coordinator.control.deployments.plans import Occasion, Plan
from swarmlet.coordinator.control.deployments.resuming import list_resumed
from swarmlet.coordinator.control.deployments.store_command import make_command, steer_of
from swarmlet.coordinator.control.deployments.unasked_changes import (
    keep_finished_jobs,
    spell_variables,
)
from swarmlet.coordinator.control.fleets import checks as fleet_checks
from swarmlet.coordinator.control.images import pull_rules
from swarmlet.coordinator.control.images.deployment_images import (
    NEW,
    Coming,
    errands_of,
    fetch_with_price,
    find_asked_device,
    note,
)
from swarmlet.coordinator.control.images.pushed import with_image
from swarmlet.coordinator.control.secrets import refuse_unset, with_secrets
from swarmlet.coordinator.control.workloads.submissions import lost_image, refuse_hidden_name, submitted_spec
from swarmlet.coordinator.host import time_zones
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.workload_status import has_failed_update
from swarmlet.coordinator.store.results import LostRaceError
from swarmlet.coordinator.store.work_commands import Deploy, Steer
from swarmlet.coordinator.transfers.destinations import refuse_uncopied_schedules
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.manifests.backup_conflicts import list_backup_conflicts
from swarmlet.manifests.shared_volumes import sharing_faults
from swarmlet.manifests.validation import workload_spec
from swarmlet.model import cron
from swarmlet.model.deployment_view import KEEPS_VERSION, Change, DeploymentView, FetchLine
from swarmlet.model.fleets import FleetSettings
from swarmlet.model.names import few
from swarmlet.model.pulls import Finding
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.requests import (
    DeployRequest,
)
from swarmlet.model.rollout import Phase
from swarmlet.model.volumes import FolderCopy
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import WorkloadSpec
from swarmlet.model.workload_requests import SubmitRequest

#: Tries of a decision while the scheduler changes the same workload.
TRIES = 5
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
    if occasion.is_by_user and not context.access.scope:  # a restricted user may deploy no schedule
        request, aim = backup_schedules.keep_own(cluster, request, aim)
    requested = _specs(request, ids)
    refuse_privileged(context, (), request.app)  # also if it only prunes
    time_zones.refuse_unknown(requested)
    if occasion.is_by_user and not request.fleet:
        fleet_checks.refuse_ordinary(cluster, request)
    if found is None:
        found = await _found(context, request, requested)
    now_ms = context.now_ms()
    layout, warnings = await _completed(context, request, requested, replicas, is_trial=request.dry_run)
    completed = layout.specs
    if request.app and request.workloads and not request.prune:
        refuse_limited_neighbours(cluster, request.app, [item.name for item in request.workloads])
    if not request.privileged:
        refuse_new_privileges(cluster, request.app, completed)
    warnings += tuple(
        dict.fromkeys(in_place_warnings(cluster, request.app, completed, is_by_user=occasion.is_by_user))
    )
    specs = [pull_rules.with_findings(spec, found, now_ms) for spec in completed]
    specs = await _with_stored_images(context, specs, occasion.stored) if occasion.stored else specs
    if _find_fleet(cluster, request):
        plan = Plan(request, (), dict(zip((one.name for one in specs), ids, strict=True)), found, warnings)
        return await _plan_pattern(context, plan._replace(occasion=occasion._replace(aim=aim)), layout, specs)
    warnings += (*host_names.doubled(request.app, completed), *domain_claims.misspelt_endings(completed))
    warnings += () if request.prune else tuple(domain_claims.closed_paths(cluster, request.app, completed))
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
    if occasion.is_by_user:
        refuse_foreign_data(specs)
        refuse_lost_order(cluster, request, specs)
        warnings += await _check_deletions(context, request, diffs)
    volume_users.refuse_split(cluster, () if occasion.is_held else specs)
    refuse_offsite(context.access, (diff.spec for diff in diffs))  # also those that it would prune
    warnings += (*host_names.still_connected(cluster, diffs), *host_warnings(cluster, request, diffs))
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
        nodes=_choose_nodes(cluster, request, diffs) if request.confirmed else {},
        occasion=occasion._replace(aim=aim),
    )


def _find_fleet(cluster: ClusterState, request: DeployRequest) -> FleetSettings | None:
    """Return the settings of the fleet that a request deploys; one that the cluster has made has none."""
    fleet = cluster.apps.find_fleet(request.app)
    return request.fleet or (fleet.settings if fleet else None)


async def _plan_pattern(context: Context, plan: Plan, layout: Layout, specs: list[WorkloadSpec]) -> Plan:
    """Return the changes of a fleet's pattern. Nodes, ports and the runs of jobs are each device's matter."""
    cluster, request, occasion = context.services.cluster, plan.request, plan.occasion
    found = differences(
        cluster, request.app, idle.kept(cluster, request, specs), layout.renamed, prune=request.prune
    )
    # An app that becomes a fleet may have finished jobs.
    diffs = [
        Difference(Change.CREATE, diff.spec)
        if diff.row and not diff.row.is_pattern and diff.spec.name in plan.ids
        else diff
        for diff in _with_leaving(cluster, request.app, found, occasion)
    ]
    warnings = (*plan.warnings, *host_warnings(cluster, request, diffs))
    if occasion.is_by_user:
        refuse_foreign_data(specs)
        warnings += await _check_deletions(context, request, diffs)
    if not request.dry_run:
        await refuse_missing(context, [diff.spec for diff in diffs if diff.change in NEW])
    pulls = _find_new_pulls(cluster, request, specs) if occasion.stored is None else None
    instance = cluster.apps.instances.get(cluster.apps.find_instance(request.app))
    aim = replace(
        occasion.aim, undone=(*instance.done,) if instance else (), volumes={**layout.volumes}, pulls=pulls
    )
    return plan._replace(diffs=diffs, warnings=warnings, occasion=occasion._replace(aim=aim))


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


async def _check_deletions(
    context: Context, request: DeployRequest, diffs: Sequence[Difference]
) -> tuple[WarningText, ...]:
    if not any(volume.listing for diff in diffs for volume in diff.spec.volumes):
        return ()
    from swarmlet.coordinator.control.deployments import deleted_files  # noqa: PLC0415 - few apps need it

    return await deleted_files.check_deletions(context, request, diffs)


def _choose_nodes(
    cluster: ClusterState, request: DeployRequest, diffs: Sequence[Difference]
) -> dict[str, str]:
    from swarmlet.coordinator.control.deployments import confirmed_nodes  # noqa: PLC0415 - for the dashboard

    return confirmed_nodes.choose_nodes(cluster, request, diffs)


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


async def try_workload(context: Context, workload: SubmitRequest) -> DeploymentView:
    """Show where a workload would run."""
    spec, whole = (
        await submitted_spec(context, workload, secrets.token_hex(8)),
        context.services.cluster.whole,
    )
    refuse_hidden_name(context, spec.name)
    if any(row.spec.name == spec.name and not is_over(whole, row) for row in whole.listed.values()):
        raise error(Code.NAME_TAKEN, name=spec.name)
    request = DeployRequest(workloads=(workload,), dry_run=True)
    return await show_dry_run(context, request, [Difference(Change.CREATE, spec)])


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
    steps = plan.found if context.services.cluster.keeps_apps else ()
    updated = [(row, pull_rules.note_steps(spec, steps)) for row, spec in noted(Change.UPDATE)]
    await note(context, request.app, updated)
    listening = await context.services.check_ports([row.workload_id for row, _ in updated])
    if request.fleet and _changes(diffs):
        await _end_overtaken(context, request.app)
    command = make_command(context, plan, listening)
    changes_records = (
        command.fleet or command.source or (command.aim and replace(command.aim, unproven={}) != Aim())
    )
    apps = context.services.cluster.apps
    instance = apps.instances.get(apps.find_instance(request.app))
    ends_setback = instance and instance.setback
    if _changes(diffs) or ends_setback or plan.steer or plan.released or changes_records or command.operation:
        await context.writer.apply(command)
    await note(context, request.app, noted(*KEEPS_VERSION))


async def _end_overtaken(context: Context, app: str) -> None:
    from swarmlet.coordinator.control.fleets.verdicts import conclude_overtaken  # noqa: PLC0415 - for fleets alone

    if command := conclude_overtaken(context.services.cluster, app, context.now_ms()):
        with contextlib.suppress(LostRaceError):  # it has ended by itself
            await context.writer.apply(command)


def _changes(diffs: Iterable[Difference]) -> bool:
    return any(diff.change not in {Change.UNCHANGED, Change.GONE} for diff in diffs)


async def fetch(context: Context, request: DeployRequest) -> AsyncGenerator[FetchLine, None]:
    """Let nodes fetch the images of a deployment; change nothing else."""
    requested = _specs(request, [secrets.token_hex(8) for _ in request.workloads])
    time_zones.refuse_unknown(requested)
    refuse_privileged(context, (), request.app)  # before any advice that only an administrator can finish
    return fetch_with_price(context.services, request, await _find_coming(context, request, requested))


async def _found(
    context: Context, request: DeployRequest, requested: Sequence[WorkloadSpec]
) -> Sequence[Finding]:
    """Return what the tags of a deployment mean; ask for it if the sender has not, and wants to know."""
    pulls = request.pull or (not request.dry_run and any(spec.pull for spec in requested))
    if request.found is not UNSET or not pulls:
        return request.found or ()
    coming = await _find_coming(context, request, requested)
    asking = coming._replace(specs=(), errands=[errand for errand in coming.errands if errand.anew])
    lines = [line async for line in fetch_with_price(context.services, request, asking)]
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


async def _find_coming(context: Context, request: DeployRequest, requested: Iterable[WorkloadSpec]) -> Coming:
    """Return the images that nodes fetch before a deployment; refuse what the deployment would."""
    cluster = context.services.cluster
    (specs, renamed, _), _ = await _completed(context, request, requested, is_trial=True)
    diffs = differences(cluster, request.app, specs, renamed, prune=request.prune)
    if fleet := _find_fleet(cluster, request):  # devices fetch in the rollout; one says what the tags mean
        node, is_only_asking = find_asked_device(cluster, fleet.where), True
    else:
        seat = seat_for(cluster, pool_of(cluster), request.app, specs) if _changes(diffs) else None
        node, is_only_asking = seat and seat.node, request.dry_run
    errands = errands_of(context.services, diffs, node, pull=bool(request.pull))
    first = [errand for errand in errands if errand.anew or not is_only_asking]
    return Coming(specs, _changes(diffs), [] if request.dry_run and not request.pull else first, fleet)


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
    if fleet := _find_fleet(context.services.cluster, request):
        requested = _as_fleet(context, request, fleet, [*requested])
    layout = lay_out(context.services.cluster, request, requested)
    named = layout.specs
    if replicas := replicas or idle.replicas_of(context.services.cluster, request):
        named = [replace(spec, replicas=replicas.get(spec.own_name, spec.replicas)) for spec in named]
    told: list[WarningText] = []
    if context.access.scope:
        refuse_subnets(named)
        named, told = domain_claims.without_implied(named)
    allowed = await permitted(context, named)
    volume_users.refuse_apart(context.services.cluster, () if fleet else allowed)
    refuse_other_kind(context.services.cluster, allowed)
    renewed, now_ms = request.new_secrets or () if is_trial else (), context.services.clock.wall_ms()
    specs = [await with_secrets(reader, await with_image(reader, spec), renewed, now_ms) for spec in allowed]
    ending = _list_leaving(context.services.cluster, request, layout._replace(specs=specs))
    publishing.refuse_taken([] if fleet else [*specs, *ending])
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
        specs, of_nodes = (specs, ()) if fleet else place_app(cluster, request.app, specs, request.compose)
        told += (*of_variables, *of_nodes)
    if request.app and not fleet and (request.compose or any(spec.pod for spec in specs)):
        specs, of_jobs = keep_finished_jobs(cluster, request.app, specs)
        told += of_jobs
    return layout._replace(specs=specs), tuple(told)


def _as_fleet(
    context: Context, request: DeployRequest, fleet: FleetSettings, specs: Sequence[WorkloadSpec]
) -> list[WorkloadSpec]:
    """Return the requested workloads of a fleet, or refuse them."""
    if context.access.scope:
        raise invalid_request("a restricted user cannot deploy a fleet", "ask an administrator")
    if request.fleet:
        fleet_checks.check_request(context.services.cluster, request, fleet)
        return fleet_checks.complete_specs(specs, fleet)
    # Services that are deployed again keep the variables that their file had.
    rows = list_members(context.services.cluster, context.services.cluster.apps.find_instance(request.app))
    names = {row.spec.own_name: row.spec.device_variables or () for row in rows}
    each = ((spec, replace(fleet, variables=names.get(spec.name, fleet.variables))) for spec in specs)
    return [one for spec, settings in each for one in fleet_checks.complete_specs([spec], settings)]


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
        faults += [f"{name}: {detail}" for name, _, detail in list_backup_conflicts(specs) if request.app]
    if faults:
        raise invalid_request("; ".join(dict.fromkeys(faults)), "fix that and deploy again")
    return specs
