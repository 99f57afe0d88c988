"""Backs up an app before a deployment runs a job on its data, or gives that data to another image."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import exact_image
from swarmlet.coordinator.apps.operations import Claim, Deployed, OperationKind
from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.control import operations
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import deploy, plan_views
from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.control.deployments.plans import Occasion, Plan
from swarmlet.coordinator.control.images.deployment_images import NEW
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.state.safe_target import writes_data
from swarmlet.coordinator.transfers import backups
from swarmlet.coordinator.transfers.application_lookup import application_named, owners_by_node, volumes_on
from swarmlet.coordinator.transfers.working_versions import for_backup
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.model.backups import BackupRequest
from swarmlet.model.deployment_view import DeploymentView
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import BackupPolicy
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload import WorkloadFields, ends_by_itself

#: How many of these backups stay, apart from those of the schedule.
_KEPT: Final = 3

Task = DeployRequest


async def apply(context: Context, request: DeployRequest) -> DeploymentView:
    """Deploy what a user has sent. If a backup comes first, return the plan and the job that does both."""
    # A restricted user's workloads have no backup folder, and each device of a fleet backs itself up.
    if context.access.scope or request.no_backup or request.fleet:
        return await deploy.deploy(context, request)
    if not any(one.backup and one.backup.folder for one in _list_known(context, request)):
        return await deploy.deploy(context, request)
    if job := context.services.transfers.jobs.find(context.key):
        return DeploymentView(app=request.app, items=job.view.changes, transfer=job.view.id)
    plan = await deploy.planned(context, request)
    policy, request = find_policy(context.services.cluster, plan), replace(request, found=tuple(plan.found))
    if policy is None:
        return await deploy.deploy(context, request)
    if request.dry_run:
        view = await plan_views.view_of(context, plan)
        note = Harmless.DETAIL.note(
            f"{request.app} will first be backed up to the host folder {policy.folder}"
        )
        return replace(view, warnings=(*view.warnings, note))
    name, claim = f"the deployment of {request.app}", _claim(context.services.cluster, request.app)
    (begun,) = (await operations.begin(context, OperationKind.DEPLOY, name, request, claim)).items
    return replace(await plan_views.view_of(context, plan), transfer=begun.id)


def _list_known(context: Context, request: DeployRequest) -> Iterable[WorkloadFields]:
    cluster = context.services.cluster
    members = [row.spec for row in list_members(cluster, cluster.apps.find_instance(request.app))]
    return (*members, *request.workloads) if members else ()


def _claim(cluster: ClusterState, app: str) -> Claim:
    return Claim.of_rows(list_members(cluster, cluster.apps.find_instance(app)))


def find_policy(cluster: ClusterState, plan: Plan) -> BackupPolicy | None:
    """Return the settings for the backup that a deployment needs first; ``None`` if it needs none."""
    if cluster.apps.find_fleet(plan.request.app):
        return None
    application = application_named(cluster, plan.request.app)
    specs = {row.spec.own_name: row.spec for row in application.workloads} if application else {}
    specs |= {diff.spec.own_name: diff.spec for diff in plan.diffs}
    policies = [spec.backup for spec in specs.values() if spec.backup]
    policy = next((one for one in policies if one.folder), None)
    if application is None or policy is None or not all(one.before_deploy for one in policies):
        return None
    owners = owners_by_node(cluster, application).items()
    has_data = any(
        volumes_on(cluster.nodes[uid], own) or any(one.folder for one in own) for uid, own in owners
    )
    changes = (diff for diff in plan.diffs if diff.change in NEW and diff.spec.name not in plan.inherited)
    return policy if has_data and any(touches_data(cluster, diff) for diff in changes) else None


def touches_data(cluster: ClusterState, diff: Difference) -> bool:
    """Return whether a change runs a job, or opens data with another image than before."""
    spec, instance_id = diff.spec, cluster.apps.find_instance(diff.spec.app)
    if not spec.replicas or spec.schedule:
        return False
    if ends_by_itself(spec) or spec.own_name in cluster.apps.instances[instance_id].done:
        return True
    before = (row.spec for row in list_members(cluster, instance_id) if row.spec.name == spec.name)
    if (earlier := next(before, None)) is None:  # a new service has data only in the volumes of others
        return any(volume.of and not volume.read_only for volume in spec.volumes)
    return writes_data(cluster, spec) and exact_image(earlier) != exact_image(spec)


async def run(context: Context, request: Task, job: Job) -> None:
    """Back up an app, and then deploy it."""
    if job.has_committed:
        job.view = replace(job.view, changes=plan_views.list_deployed(context, request))
    else:
        if policy := find_policy(context.services.cluster, await deploy.planned(context, request)):
            await _back_up(context, request.app, policy, job)
        with job.past_cancelling():
            commit = context.services.transfers.steps.seal_plan(job, Deployed())
            view = await deploy.deploy(context, request, Occasion(operation=commit))
        job.view = replace(job.view, changes=view.items)
    job.report("deploying")


async def back_up_first(context: Context, plan: Plan) -> None:
    """Return when an app that the cluster updates by itself has the backup that it needs for that.

    Raises:
        SwarmletError: The backup has failed.
    """
    cluster, jobs, app = context.services.cluster, context.services.transfers.jobs, plan.request.app
    if policy := find_policy(cluster, plan):
        job = jobs.add(f"{app} pull {context.now_ms()}", f"the backup of {app}", _claim(cluster, app))
        await jobs.ended(jobs.launch(job, partial(_back_up, context, app, policy)))
        if job.view.code or not job.view.ended:
            raise error(Code.TRANSFER_FAILED, detail=job.view.stage)


async def _back_up(context: Context, app: str, policy: BackupPolicy, job: Job) -> None:
    """Back up an app; refuse to go on if that fails, or if somebody has changed the app meanwhile."""
    cluster, steps = context.services.cluster, context.services.transfers.steps

    def look() -> list[tuple[str, int, bool]]:
        rows = list_members(cluster, cluster.apps.find_instance(app))
        return [(row.workload_id, row.rollout.newest, row.stopping) for row in rows]

    # A service that is down must not keep out the deployment that mends it.
    before, request = look(), BackupRequest(folder=policy.folder, node=policy.node, keep=_KEPT, partial=True)
    if application := application_named(cluster, app):
        try:
            written = await backups.back_up(
                steps, for_backup(cluster, application), request, job, is_before_deploy=True
            )
        except SwarmletError as failure:
            why = failure.fields.get("detail", failure.what)
            raise invalid_request(
                f"{app} could not be backed up before its deployment: {why}",
                f"{failure.next};  or, to deploy without a backup, add  --no-backup",
            ) from failure
        file, node = written.path.rpartition("/")[2], policy.node and f" --node {policy.node}"
        command = f"stratoswarm restore {file} --folder {policy.folder}{node} --replace"
        job.note(f"backed up {app}; to get this state back:  {command}")
    if look() != before:
        raise invalid_request(f"{app} was changed during the backup before its deployment", "deploy again")
