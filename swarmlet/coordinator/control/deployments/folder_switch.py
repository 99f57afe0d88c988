"""Switches an app from volumes to shared folders: stops it, lets its nodes copy the data, and deploys."""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.coordinator.apps.operations import Claim, Deployed, OperationKind
from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.control import operations
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import deploy, folder_copies, plan_views
from swarmlet.coordinator.control.deployments.plans import Occasion, Plan
from swarmlet.coordinator.control.transfers import record
from swarmlet.coordinator.state.names import oldest_first
from swarmlet.errors import invalid_request
from swarmlet.link.stream_targets import FolderCopiesTarget, FoldersCopied
from swarmlet.model.backups import TransferList
from swarmlet.model.requests import DeployRequest

Task = DeployRequest


async def begin(context: Context, request: DeployRequest) -> TransferList:
    """Begin a deployment with copies, or raise its refusal before anything stops."""
    if repeated := await operations.find_repeated(context):
        return repeated
    if request.dry_run or not request.copies:
        raise invalid_request(
            "this request has no volumes to copy", "send the request to  POST /v1/deployments"
        )
    deploy.refuse_unknown_volumes(request)
    plan = await deploy.planned(context, request)
    await record(context, request.app, "deploy --use-shared")
    claim = Claim.of_rows(oldest_first(context.services.cluster, request.app))
    name, task = f"the copy of the data of {request.app}", replace(plan.request, found=tuple(plan.found))
    return await operations.begin(context, OperationKind.USE_SHARED, name, task, claim)


async def run(context: Context, request: Task, job: Job) -> None:
    """Copy and deploy while nothing of the app runs. After a failure it goes on with its volumes."""
    if job.has_committed:
        job.view = replace(job.view, changes=plan_views.list_deployed(context, request))
    else:
        await _switch(context, await deploy.planned(context, request), job)
    job.report("the app now uses the host folders")


async def _switch(context: Context, plan: Plan, job: Job) -> None:
    steps, cluster, request = context.services.transfers.steps, context.services.cluster, plan.request
    rows = oldest_first(cluster, request.app)
    replicas = [(row.workload_id, number) for row in rows for number in row.numbers]
    job.report(f"stopping {request.app} to copy its data")
    async with steps.holding(job, replicas, "its data is being copied into host folders"):
        for node_uid, copies in plan.copies.items():
            node = cluster.called(node_uid)
            job.report(f"copying the data on {node}")
            copied = await steps.ask(node_uid, FolderCopiesTarget(tuple(copies)), FoldersCopied)
            if copied.conflicts:
                raise folder_copies.conflict_refusal(node, copied.conflicts)
            job.lack((f"the copy lacks {loss}" for loss in copied.losses), is_accepted=False)
            for copy in copies:
                job.note(f"copied the volume {copy.volume} into {copy.host_path} on {node}")
        commit = steps.seal_plan(job, Deployed())
        occasion = Occasion(is_held=True, operation=commit and replace(commit, holds=None))
        view = await deploy.deploy(context, request, occasion)
    job.warn(*view.warnings)
    job.view = replace(job.view, changes=view.items)
