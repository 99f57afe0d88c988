"""Chooses the nodes for the volumes of a restore, and puts these in place once they have arrived."""

from __future__ import annotations

import shlex
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.records import Aim, Instance, Purpose
from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.contents import refuse_missing
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import deploy, host_changes
from swarmlet.coordinator.control.deployments.applications import pool_of, seat_for
from swarmlet.coordinator.control.deployments.plans import Occasion
from swarmlet.coordinator.control.deployments.stored_requests import stored_request
from swarmlet.coordinator.control.images import pull_rules
from swarmlet.coordinator.control.restores import kept_settings
from swarmlet.coordinator.control.transfers import record, start_job
from swarmlet.coordinator.nodes.image_requests import fetch_image
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.state.job_results import Outcome, locate_result
from swarmlet.coordinator.state.names import is_over, shown_name
from swarmlet.coordinator.store.formats import APPS_FORMAT
from swarmlet.coordinator.transfers import pins, restore_plans
from swarmlet.coordinator.transfers.application_lookup import application_of
from swarmlet.coordinator.transfers.job_reruns import BackedUpJobs, Reruns, find_reruns_of_restore
from swarmlet.coordinator.transfers.jobs import Job
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.link.stream_targets import Installed, InstallTarget, Owner
from swarmlet.model.backup_layout import VOLUMES
from swarmlet.model.backups import (
    RestorePlan,
    RestoreRequest,
    TransferList,
)
from swarmlet.model.deployment_view import Change, ChangeView
from swarmlet.model.names import to_node_name
from swarmlet.model.pulls import Finding
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.volumes import Key
from swarmlet.model.warning_classes import Harmless, Tolerated, WarningText
from swarmlet.model.workload import WorkloadSpec, ends_by_itself, pinned_image

#: The replicas of a restore, by the uids of their nodes.
Places = dict[str, list[Owner]]


async def restore(context: Context, request: RestoreRequest) -> RestorePlan | TransferList:
    """Choose the nodes for a restore, or begin it once its volumes are there."""
    jobs = context.services.transfers.jobs
    if repeated := jobs.find(context.key):
        return TransferList(items=(repeated.view,))
    checked = await Restore.checked(context, request, jobs.refuse_busy)
    if request.deployment.dry_run:
        return checked.plan()
    workloads = (spec.name for spec in checked.specs)
    return start_job(context, f"the restore of {checked.name}", workloads, await checked.recorded())


class Restore(NamedTuple):
    """A request for a restore that the cluster takes.

    Attributes:
        context: The sender.
        request: The request, with the pins that it needs.
        specs: Its workloads.
        owners: The replica for each of its trees.
        notes: The pins that change.
        idle: The own names of the workloads that it places like the others, but does not start.
        jobs: The jobs of the backup; other pins may replace the deployment in its request.
    """

    context: Context
    request: RestoreRequest
    specs: Sequence[WorkloadSpec]
    owners: dict[str, Owner]
    notes: tuple[str, ...]
    idle: tuple[str, ...]
    jobs: BackedUpJobs

    @classmethod
    async def checked(
        cls, context: Context, request: RestoreRequest, claim: Callable[[Iterable[str]], None]
    ) -> Restore:
        """Return a restore, or raise its refusal; ``claim`` refuses workloads that another job copies."""
        await context.services.state_writer.require_format(APPS_FORMAT)  # before any volume is replaced
        were_idle = request.deployment.idle or ()
        deployment, specs = await kept_settings.checked(context, replace(request.deployment, idle=UNSET))
        cluster, request = context.services.cluster, replace(request, deployment=deployment)
        if not specs:
            raise invalid_request("the backup contains no workload", "restore another backup")
        owners = restore_plans.with_consent(restore_plans.owners_of(cluster, specs, request.trees), request)
        claim(spec.name for spec in specs)
        if not request.replace:
            restore_plans.refuse_present(cluster, pool_of(cluster), specs, owners, only=request.only)
        idle = tuple(sorted(restore_plans.staying_idle(cluster, specs, were_idle)))
        jobs = BackedUpJobs(request.done or {}, deployment.found or ())
        return await cls(context, request, specs, owners, (), idle, jobs).with_pins()

    async def with_pins(self) -> Restore:
        """Return this restore without the pins that would keep a workload from its data."""
        context, request, specs, owners, *_ = self
        cluster, wanted, deployment = context.services.cluster, self._wanted, request.deployment
        if request.only and (rows := self.rows):  # their versions stay
            running = {row.spec.name: row.spec for row in rows}
            specs = [running.get(spec.name, spec) for spec in specs]
            nodes = pins.new_pins(cluster, pool_of(cluster), specs, owners.values(), wanted)
            changed = stored_request(cluster, application_of(cluster, rows[0]).workloads, nodes.keys())
            deployment = replace(changed, dry_run=deployment.dry_run)
        else:
            nodes = pins.new_pins(cluster, pool_of(cluster), specs, owners.values(), wanted)
        if wanted is None and not nodes:
            seat_for(cluster, pool_of(cluster), request.deployment.app, self.specs)
        if not nodes:
            return self
        request = replace(request, deployment=pins.pinned(deployment, nodes))
        repinned = await deploy.checked_specs(context, request.deployment)
        return self._replace(request=request, specs=repinned, notes=pins.notes_of(specs, nodes))

    @property
    def _wanted(self) -> NodeRecord | None:
        return lookup.member_named(self.context, self.request.node) if self.request.node else None

    @property
    def rows(self) -> list[WorkloadRecord]:
        """The workloads that stop for it."""
        return restore_plans.list_affected(self.context.services.cluster, self.specs, self.owners)

    @property
    def name(self) -> str:
        """The name of the application."""
        return self.request.deployment.app or self.specs[0].name

    @property
    def transfer(self) -> str:
        """The name under which nodes receive the volumes."""
        return to_node_name(f"restore-{self.name}") or ""

    @property
    def kept_instance(self) -> Instance | None:
        """The instance whose services keep their versions, because only some volumes are restored."""
        cluster = self.context.services.cluster
        rows = self.rows if self.request.only else []
        return cluster.apps.instances.get(rows[0].instance) if rows else None

    @property
    def done(self) -> Collection[str]:
        """The jobs that have succeeded on the data of the backup."""
        if self.request.done is UNSET:
            return {spec.own_name for spec in self.specs if ends_by_itself(spec)}
        return self.request.done.keys()

    @property
    def _keys(self) -> set[Key]:
        return {*restore_plans.list_keys(self.owners).values()}

    def find_reruns(self, instance: Instance) -> Reruns:
        """Return what becomes of the jobs of an instance that keeps its versions."""
        return find_reruns_of_restore(self.context.services.cluster, instance, self._keys, self.jobs)

    def _foresee_jobs(self) -> Sequence[WorkloadSpec]:
        """Return the jobs that will run."""
        if instance := self.kept_instance:
            return self.find_reruns(instance).running
        cluster, done = self.context.services.cluster, self.done
        jobs = (one for one in self.specs if ends_by_itself(one) or one.own_name in done)
        return [
            job
            for job in jobs
            if job.own_name not in self.idle
            if job.own_name not in done
            or locate_result(cluster, self.specs, job, self._keys) is not Outcome.STORED
        ]

    def plan(self) -> RestorePlan:
        """Choose the node for each tree."""
        context, request, specs, owners, notes, idle, _ = self
        cluster = context.services.cluster
        nodes = restore_plans.nodes_for(cluster, pool_of(cluster), specs, owners, self._wanted)
        if request.only:
            restore_plans.refuse_parting(cluster, specs, owners, nodes)
        running = [row.spec for row in self.rows] if request.only else []  # these stay
        return RestorePlan(
            name=self.transfer,
            nodes={tree: node.name for tree, node in nodes.items()},
            notes=(*notes, *restore_plans.describe_reruns(self._foresee_jobs())),
            warnings=(
                *host_changes.restore_warnings(cluster, request.deployment.app, running or specs),
                *kept_settings.domain_warnings(cluster, running or specs),
                *restore_plans.warn_of_missing_folders(() if request.only else specs, owners),
                *restore_plans.idle_warnings(idle),
            ),
        )

    async def recorded(self, guard: Callable[[], None] = lambda: None) -> Callable[[Job], Awaitable[None]]:
        """Record the restore, and return the work that puts the received volumes in place and deploys.

        The work calls ``guard`` before it stops anything, which raises to prevent that.
        """
        context, request, specs, owners, *_ = self
        await refuse_missing(context, specs)
        places: Places = {}
        for tree in sorted(owners.keys() & request.nodes.keys()):
            node = lookup.member_named(context, request.nodes[tree])
            users = restore_plans.list_other_users(specs, owners[tree])
            places.setdefault(node.node_uid, []).extend((owners[tree], *users))
        await record(context, self.name, "volume restore", ", ".join(sorted({*request.nodes.values()}))[:255])
        return partial(_put_in_place, self, places, guard)


async def _put_in_place(checked: Restore, places: Places, guard: Callable[[], None], job: Job) -> None:
    """Exchange the volumes and deploy, while nothing runs: no other version may see the restored data."""
    context, request, specs, _, changed_pins, idle, _ = checked
    steps, cluster = context.services.transfers.steps, context.services.cluster
    is_kept = request.only and bool(checked.rows) and not changed_pins
    found = () if is_kept else await _fetch_images(context, request, specs, places, job)
    guard()
    rows = checked.rows
    replicas = [(row.workload_id, number) for row in rows for number in row.numbers]
    restored: list[str] = []
    try:
        async with steps.holding(replicas, "its data is being restored"):
            for node_uid, owners in places.items():
                job.report(f"writing the volumes on {cluster.called(node_uid)}")
                install = InstallTarget(
                    checked.transfer,
                    VOLUMES,
                    tuple(owners),
                    steps.clock.wall_ms(),
                    backed_up_ms=request.made_ms or 0,
                )
                installed = await _installed(steps, node_uid, install, job)
                restored.append(cluster.called(node_uid))
                job.warn(*_list_warnings(installed, restored[-1]))
            await steps.send_to(restore_plans.followers(rows, places))
            if is_kept:  # an earlier version may not read the volumes that stay
                items = tuple(
                    ChangeView(
                        name=shown_name(cluster, row.spec),
                        change=Change.UNCHANGED,
                        workload_id=row.workload_id,
                    )
                    for row in rows
                )
            else:
                deployment = replace(request.deployment, found=found, idle=request.deployment.idle or idle)
                items = await _deploy(checked, deployment, is_whole=not (request.only and rows))
            if rows and (instance := checked.kept_instance):
                items = await _with_reruns(checked, instance, items)
    except SwarmletError as failure:
        if not restored:
            raise
        raise error(
            Code.RESTORE_UNFINISHED, name=job.view.name, detail=failure.what, nodes=", ".join(restored)
        ) from failure
    versions = {row.workload_id: row.version for row in cluster.workloads.values()}
    changes = (replace(change, version=versions.get(change.workload_id, 0)) for change in items)
    job.view = replace(job.view, changes=tuple(changes))
    job.report("the volumes are restored")


async def _deploy(checked: Restore, deployment: DeployRequest, *, is_whole: bool) -> tuple[ChangeView, ...]:
    """Deploy the versions of a backup; unless it ``is_whole``, the present ones with other pins."""
    cluster, request = checked.context.services.cluster, checked.request
    members = list_members(cluster, cluster.apps.find_instance(deployment.app))
    # Services that came later have not run on this data. Pods belong to their objects.
    prunes = is_whole and request.replace and not request.only and not any(row.spec.pod for row in members)
    occasion = Occasion(Aim(Purpose.RESTORE), done=checked.done if is_whole else None, is_held=is_whole)
    return (await deploy.deploy(checked.context, replace(deployment, prune=prunes), occasion)).items


async def _with_reruns(
    checked: Restore, instance: Instance, items: Sequence[ChangeView]
) -> tuple[ChangeView, ...]:
    """Start the jobs that some restored volumes lack, and return the changes with these."""
    steps, cluster = checked.context.services.transfers.steps, checked.context.services.cluster
    ids = await steps.run_jobs(instance, checked.find_reruns(instance), is_restore=True)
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


def _list_warnings(installed: Installed, node: str) -> Iterator[WarningText]:
    """Yield how the data on a node differs from its backup."""
    for loss in installed.losses:
        yield Tolerated.INEXACT_RESTORE.note(f"the copy on {node} lacks {loss}")
    for folder, count in installed.extras.items():
        yield Harmless.KEEPS_MORE.note(
            f"{folder} on {node} keeps {count} {'entry' if count == 1 else 'entries'} that the backup lacks."
            " If the app needs the exact state, as a database does, restore again with"
            f"  --clean {shlex.quote(folder)}"
        )


async def _installed(steps: Steps, node_uid: str, install: InstallTarget, job: Job) -> Installed:
    """Let a node exchange its volumes."""
    try:
        return await steps.change_volumes(node_uid, install)
    except SwarmletError as failure:
        if failure.code != Code.NODE_UNREACHABLE:
            raise
        raise error(
            Code.RESTORE_UNCERTAIN, name=job.view.name, node=steps.cluster.called(node_uid)
        ) from failure


async def _fetch_images(
    context: Context, request: RestoreRequest, specs: Sequence[WorkloadSpec], places: Places, job: Job
) -> tuple[Finding, ...]:
    """Bring the images of a restore to the nodes of its volumes; return the digests that they go by.

    Raises:
        SwarmletError: A node cannot have an image.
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
                job.warn(
                    Tolerated.OTHER_IMAGE.note(
                        f"{spec.own_name} will run a different image than the one that wrote its data:"
                        f" {spec.image} did not come from a registry, and refers to a different image on"
                        f" {context.services.cluster.called(node_uid)}. To include an image in backups, run"
                        "  stratoswarm image push IMAGE  before you deploy"
                    )
                )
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
