"""Puts the volumes of a restore in place once they have arrived, and deploys the versions of their backup.

The app is held from before the first volume changes until its deployment is stored, also under a new leader.
No version ever runs on data that is restored in part: if the restore cannot go on, the app is stopped.
"""

from __future__ import annotations

import asyncio
import contextlib
import shlex
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Final, cast

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.operations import Claim, OperationKind, Progress
from swarmlet.coordinator.apps.records import Aim, Instance, Purpose
from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.control import lookup, operations
from swarmlet.coordinator.control.contents import refuse_missing
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import deploy
from swarmlet.coordinator.control.deployments.plans import Occasion
from swarmlet.coordinator.control.images import pull_rules
from swarmlet.coordinator.control.restores import on_devices
from swarmlet.coordinator.control.restores.placement import Restore
from swarmlet.coordinator.control.transfers import record
from swarmlet.coordinator.nodes.image_requests import fetch_image
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.state.names import is_over, shown_name
from swarmlet.coordinator.store.work_commands import Deploy
from swarmlet.coordinator.transfers import restore_plans
from swarmlet.coordinator.transfers.job_reruns import BackedUpJobs
from swarmlet.coordinator.transfers.steps import STOP_S, Replica
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.stream_targets import Installed, InstallTarget, Owner, VolumesTarget
from swarmlet.model.backup_layout import VOLUMES
from swarmlet.model.backups import (
    RestorePlan,
    RestoreRequest,
    TransferList,
)
from swarmlet.model.deployment_view import Change, ChangeView
from swarmlet.model.membership import PAST
from swarmlet.model.pulls import Finding
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.volumes import NodeVolumes
from swarmlet.model.warning_classes import Chosen, Harmless, WarningText
from swarmlet.model.workload import WorkloadSpec, longest_stop_s, pinned_image

#: The replicas of a restore, by the uids of their nodes.
Places = dict[str, list[Owner]]
_HELD: Final = "its data is being restored"
#: Failures after which a node is asked again: it is away, or still works on an earlier request.
_PASSING: Final = frozenset({Code.NODE_UNREACHABLE, Code.COPY_UNDER_WAY})

Task = RestoreRequest


class _Plan(msgspec.Struct, frozen=True, kw_only=True):
    """All that a restore has decided before it replaces a volume; the first fields are those of ``Restore``.

    Attributes:
        places: Where the volumes have arrived.
        found: The digests of the images that were fetched.
        replicas: Those that stop for it.
        keeps_versions: Whether nothing is deployed, because only some volumes of a running app are restored.
        stamp_ms: The time of the last use that each restored volume gets, by which it is recognised.
    """

    request: RestoreRequest
    specs: tuple[WorkloadSpec, ...]
    owners: dict[str, Owner]
    idle: tuple[str, ...]
    done: dict[str, str]
    backed_up_images: tuple[Finding, ...]
    places: Places
    found: tuple[Finding, ...]
    replicas: tuple[Replica, ...]
    keeps_versions: bool
    stamp_ms: int = 0


async def restore(context: Context, request: RestoreRequest) -> RestorePlan | TransferList:
    """Choose the nodes for a restore, or begin it once its volumes are there."""
    if repeated := await operations.find_repeated(context):
        return repeated
    refuse_busy = partial(context.services.transfers.jobs.refuse_busy, is_restore=True)
    checked = await Restore.checked(context, request, refuse_busy)
    if request.deployment.dry_run:
        return checked.plan()
    await refuse_missing(context, checked.deployed)
    return await operations.begin(context, OperationKind.RESTORE, f"the restore of {checked.name}", request)


async def run(context: Context, request: Task, job: Job) -> None:
    """Restore the volumes that a client has sent to their nodes."""
    if job.has_committed:
        await resume(context, job)
    else:
        extend = partial(context.services.transfers.jobs.extend, job)
        await commit(await Restore.checked(context, request, extend), job)


async def commit(checked: Restore, job: Job, guard: Callable[[], None] = lambda: None) -> None:
    """Record a restore, put the received volumes in place, and deploy.

    It calls ``guard`` before it stops anything, which raises to prevent that.
    """
    context, request, specs, owners, *_ = checked
    await refuse_missing(context, checked.deployed)
    places: Places = {}
    for tree in sorted(owners.keys() & request.nodes.keys()):
        node = lookup.member_named(context, request.nodes[tree])
        users = restore_plans.list_other_users(specs, owners[tree])
        places.setdefault(node.node_uid, []).extend((owners[tree], *users))
    await record(context, checked.name, "volume restore", ", ".join(sorted({*request.nodes.values()}))[:255])
    await _commit(checked, places, guard, job)


async def _commit(checked: Restore, places: Places, guard: Callable[[], None], job: Job) -> None:
    context, request, specs, owners, changed_pins, idle, backed_up = checked
    steps, jobs = context.services.transfers.steps, context.services.transfers.jobs
    claim = Claim.of_specs(context.services.cluster.apps, specs).union(Claim.of_rows(checked.rows))
    jobs.extend(job, claim)

    def keeps_versions() -> bool:
        return bool(context.services.cluster.place or (request.only and checked.rows and not changed_pins))

    found = () if keeps_versions() else await _fetch_images(context, request, specs, places, job)
    guard()
    await jobs.make_way(claim)
    jobs.refuse_held(claim.locks)
    plan = _Plan(
        request=request,
        specs=tuple(specs),
        owners=owners,
        idle=idle,
        done={**backed_up.done},
        backed_up_images=tuple(backed_up.found),
        places=places,
        found=found,
        replicas=tuple((row.workload_id, number) for row in checked.rows for number in row.numbers),
        keeps_versions=keeps_versions(),
    )
    async with steps.holding(job, plan.replicas, _HELD):
        plan = replace(plan, stamp_ms=steps.clock.wall_ms())  # later than each start with the earlier data
        await steps.put(steps.seal_plan(job, plan))
        items = await _Exchange(checked, plan, job).run()
    _report(context, items, job)


async def resume(context: Context, job: Job) -> None:
    """Go on with the restore that an earlier leader has committed."""
    plan = cast("_Plan", job.read_change(_Plan))
    context, _ = on_devices.enter(context, plan.request)
    steps, cluster = context.services.transfers.steps, context.services.cluster
    backed_up = BackedUpJobs(plan.done, plan.backed_up_images)
    checked = Restore(context, plan.request, plan.specs, plan.owners, (), plan.idle, backed_up)
    if job.is_holding:
        async with steps.holding(job, plan.replicas, _HELD):
            items = await _Exchange(checked, plan, job).run()
    else:
        items = _list_unchanged(context, (row for row in checked.rows if not is_over(cluster, row)))
    _report(context, items, job)
    job.view = replace(job.view, restored=checked.name)


def _report(context: Context, items: Iterable[ChangeView], job: Job) -> None:
    rows = context.services.cluster.workloads
    versions = ((one, row.version if (row := rows.get(one.workload_id)) else 0) for one in items)
    job.view = replace(job.view, changes=tuple(replace(one, version=version) for one, version in versions))
    job.report("the volumes are restored")


class _Exchange:
    """The part of a restore after its commit, while the app is held. Each step can be repeated."""

    def __init__(self, checked: Restore, plan: _Plan, job: Job) -> None:
        self._checked, self._plan, self._job = checked, plan, job
        self._steps = checked.context.services.transfers.steps
        self._cluster = self._steps.cluster
        #: The uids of the nodes on which volumes may have been replaced.
        self._changed: set[str] = set()

    async def run(self) -> tuple[ChangeView, ...]:
        """Return the changes of the app's workloads, once it is released.

        Raises:
            SwarmletError: ``SWL-581``: the app is stopped. After any other error it has its earlier data.
        """
        try:
            for node_uid, owners in self._plan.places.items():
                installed = await self._install(node_uid, tuple(owners))
                node, is_accepted = self._cluster.called(node_uid), bool(self._plan.request.partial)
                losses = (f"the copy on {node} lacks {loss}" for loss in installed.losses)
                self._job.lack(losses, is_accepted=is_accepted)
                self._job.warn(*_warn_of_extras(installed, node))
            return await self._deploy()
        except asyncio.CancelledError:
            if self._job.is_cancelled:
                await self._stop_app()
            raise
        except SwarmletError as failure:
            if not self._changed:
                raise
            await self._stop_app()
            nodes = ", ".join(sorted(map(self._cluster.called, self._changed)))
            name = self._job.view.name
            raise error(Code.RESTORE_UNFINISHED, name=name, detail=failure.what, nodes=nodes) from failure

    async def _install(self, node_uid: str, owners: tuple[Owner, ...]) -> Installed:
        """Let a node exchange its volumes, and wait for it if it goes away."""
        plan, made_ms = self._plan, self._plan.request.made_ms or 0
        target = InstallTarget(self._checked.transfer, VOLUMES, owners, plan.stamp_ms, backed_up_ms=made_ms)
        self._changed.add(node_uid)
        while True:
            self._job.report(f"writing the volumes on {self._cluster.called(node_uid)}")
            try:
                return await self._try_install(node_uid, target)
            except SwarmletError as failure:
                node = self._cluster.nodes.get(node_uid)
                if failure.code not in _PASSING or node is None or node.state in PAST:
                    raise
            way_out = "if it is lost, restore again with  --to NODE"
            await self._steps.wait_for_node(self._job, node_uid, way_out)
            await self._wait_until_unused(node_uid, owners)

    async def _wait_until_unused(self, node_uid: str, owners: Sequence[Owner]) -> None:
        """Give a node that has returned the time to end the replicas that it has run meanwhile."""
        replicas = {(one.workload, one.replica) for one in owners}
        grace_s = longest_stop_s((*self._plan.specs, *(row.spec for row in self._list_held())))
        with contextlib.suppress(SwarmletError, TimeoutError):  # the exchange then says what is wrong
            async with asyncio.timeout(grace_s + STOP_S):
                while True:
                    answer = await self._steps.ask(node_uid, VolumesTarget(), NodeVolumes)
                    if replicas.isdisjoint(key[:2] for key, _ in answer.used):
                        return
                    await asyncio.sleep(1)

    async def _try_install(self, node_uid: str, target: InstallTarget) -> Installed:
        try:
            return await self._steps.change_volumes(node_uid, target)
        except SwarmletError as failure:
            if failure.code in _PASSING:
                raise
            # An agent that has restarted no longer has what it received, whether it has used that or not.
            answer = await self._steps.ask(node_uid, VolumesTarget(), Installed)
            restored = {one.key for one in answer.items if one.used_ms == target.used_ms}
            wanted = {
                key
                for tree, key in restore_plans.list_keys(self._plan.owners).items()
                if self._plan.owners[tree] in target.owners and not self._plan.owners[tree].folder
            }
            if not restored:
                self._changed.discard(node_uid)
            if not (restored and restored >= wanted):
                raise
        await self._steps.record_volumes(node_uid, answer.items, target.owners)
        return answer

    async def _deploy(self) -> tuple[ChangeView, ...]:
        """Give the app its nodes, versions and jobs; the last of these commands releases it."""
        checked, plan, context = self._checked, self._plan, self._checked.context
        request, rows = plan.request, self._list_held()
        await self._steps.send_to(restore_plans.followers(rows, plan.places))
        instance = checked.kept_instance if rows else None
        release = UNSET if instance else self._job.make_record()
        if plan.keeps_versions:  # an earlier version may not read the volumes that stay
            items = _list_unchanged(context, rows)
            await self._steps.put(release)
        else:
            deployment = replace(
                request.deployment, found=plan.found, idle=request.deployment.idle or plan.idle
            )
            items = await _deploy(checked, deployment, release, is_whole=not (request.only and rows))
        if instance is None:
            return items
        return await _with_reruns(checked, checked.kept_instance or instance, items, self._job)

    def _list_held(self) -> list[WorkloadRecord]:
        rows = map(self._cluster.workloads.get, dict.fromkeys(key for key, _ in self._plan.replicas))
        return [row for row in rows if row and not row.stopping]

    async def _stop_app(self) -> None:
        if rows := [row for row in self._list_held() if not is_over(self._cluster, row)]:
            context, ids = self._checked.context, tuple(row.workload_id for row in rows)
            command = Deploy(at_ms=context.now_ms(), actor=context.actor, app=rows[0].spec.app, stop=ids)
            await context.writer.apply(command)


def _list_unchanged(context: Context, rows: Iterable[WorkloadRecord]) -> tuple[ChangeView, ...]:
    names = ((shown_name(context.services.cluster, row.spec), row.workload_id) for row in rows)
    return tuple(ChangeView(name=name, change=Change.UNCHANGED, workload_id=key) for name, key in names)


async def _deploy(
    checked: Restore, deployment: DeployRequest, release: Progress, *, is_whole: bool
) -> tuple[ChangeView, ...]:
    """Deploy the versions of a backup; unless it ``is_whole``, the present ones with other pins."""
    cluster, request = checked.context.services.cluster, checked.request
    members = list_members(cluster, cluster.apps.find_instance(deployment.app))
    # Services that came later have not run on this data. Pods belong to their objects.
    prunes = is_whole and request.replace and not request.only and not any(row.spec.pod for row in members)
    done = checked.done if is_whole else None
    occasion = Occasion(Aim(Purpose.RESTORE), done=done, is_held=is_whole, operation=release)
    return (await deploy.deploy(checked.context, replace(deployment, prune=prunes), occasion)).items


async def _with_reruns(
    checked: Restore, instance: Instance, items: Sequence[ChangeView], job: Job
) -> tuple[ChangeView, ...]:
    """Start the jobs that some restored volumes lack, and return the changes with these."""
    steps, cluster = checked.context.services.transfers.steps, checked.context.services.cluster
    ids = await steps.run_jobs(job, instance, checked.find_reruns(instance), is_restore=True)
    new = (
        ChangeView(
            name=shown_name(cluster, row.spec),
            change=Change.UNCHANGED if row.rollout.inherited else Change.CREATE,
            workload_id=row.workload_id,
        )
        for row in map(cluster.workloads.__getitem__, ids)
    )
    # A run that is not repeated counts no more than it did before.
    others = (
        one for one in items if (row := cluster.workloads.get(one.workload_id)) and not is_over(cluster, row)
    )
    return (*others, *new)


def _warn_of_extras(installed: Installed, node: str) -> Iterator[WarningText]:
    """Yield the host folders of a node that have more than their backup."""
    for folder, count in installed.extras.items():
        yield Harmless.KEEPS_MORE.note(
            f"{folder} on {node} keeps {count} {'entry' if count == 1 else 'entries'} that the backup lacks."
            " If the app needs the exact state, as a database does, restore again with"
            f"  --clean {shlex.quote(folder)}"
        )


async def _fetch_images(
    context: Context, request: RestoreRequest, specs: Sequence[WorkloadSpec], places: Places, job: Job
) -> tuple[Finding, ...]:
    """Bring the images of a restore to the nodes of its volumes; return the digests that they go by.

    Raises:
        SwarmletError: A node cannot have an image, or has another one by its name.
    """
    found: list[Finding] = []
    for spec in specs:
        found += (
            replace(one, name=spec.name)
            for one in request.deployment.found or ()
            if one.name == spec.own_name
        )
        pinned = pull_rules.with_findings(spec, found, 0)
        nodes = {uid for uid in places for owner in places[uid] if spec.together or _is_user(spec, owner)}
        for node_uid in nodes if spec.kind.needs_engine else ():
            job.report(f"pulling the images on {context.services.cluster.called(node_uid)}")
            fetched = await fetch_image(context.services.members, node_uid, pinned)
            if fetched.failure is not None:
                if not _had_no_image(request, pinned, places):
                    raise fetched.failure
                job.warn(
                    Harmless.FAILS_OPENLY.note(f"{spec.own_name} will not start: {fetched.failure.what}")
                )
            elif (request.identities or {}).get(spec.own_name, fetched.identity) != fetched.identity:
                difference = (
                    f"{spec.own_name} would run a different image than the one that wrote its data:"
                    f" {spec.image} did not come from a registry, and refers to a different image on"
                    f" {context.services.cluster.called(node_uid)}. To include an image in backups, run"
                    "  stratoswarm image push IMAGE  before you deploy"
                )
                job.warn(Chosen.PARTIAL.note(difference, is_chosen=bool(request.partial)))
    return tuple(found)


def _had_no_image(request: RestoreRequest, spec: WorkloadSpec, places: Places) -> bool:
    """Return whether a workload had neither an image nor data when the backup was made, as after a typo."""
    identities = request.identities or {}
    has_image = spec.pushed is not None or "@" in (pinned_image(spec) or "") or spec.own_name in identities
    has_data = any(_is_user(spec, owner) for owners in places.values() for owner in owners)
    return not has_image and not has_data


def _is_user(spec: WorkloadSpec, owner: Owner) -> bool:
    """Return whether a backup has volumes for a workload."""
    return owner.tree.split("/")[1] == spec.own_name
