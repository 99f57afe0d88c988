"""Turns the off-site copies on and off, shows their state, and creates the tasks that run restic once."""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Mapping

from msgspec.structs import replace

from swarmlet.coordinator.control import secrets, volumes
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import app_lifecycle, deploy
from swarmlet.coordinator.control.deployments.store_command import steer_of
from swarmlet.coordinator.control.offsite.timing import is_running, last_run
from swarmlet.coordinator.control.workloads import submissions
from swarmlet.coordinator.scheduling.volume_affinity import home_of
from swarmlet.coordinator.state.lost_volumes import loss_of
from swarmlet.coordinator.state.offsite_copier import copier_of, copying_node
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.work_commands import SetSecret, SteerWorkload
from swarmlet.coordinator.transfers.backups import lender_of
from swarmlet.coordinator.transfers.destinations import lenders_of, offsite_warnings, refuse_missed_schedules
from swarmlet.errors import invalid_request
from swarmlet.model import offsite_workload
from swarmlet.model.backups import FetchRequest
from swarmlet.model.membership import ONLINE, PAST, NodeState
from swarmlet.model.offsite import (
    MEANINGS,
    OFFSITE_APP,
    PASSWORD,
    REPOSITORY,
    DownloadRequest,
    OffsiteRequest,
    OffsiteView,
    without_password,
)
from swarmlet.model.offsite_workload import PASSPHRASE
from swarmlet.model.records import NodeRecord
from swarmlet.model.views import WorkloadView


async def status(context: Context) -> OffsiteView:
    """Return where copies go, and how the last one went."""
    cluster = context.services.cluster
    if (row := copier_of(cluster)) is None:
        return OffsiteView(on=False)
    spec, last, good = (
        cluster.whole_spec(row.workload_id),
        last_run(cluster, row),
        last_run(cluster, row, good=True),
    )
    node = copying_node(cluster, row)
    failure = (MEANINGS.get(last.exit_code or 0) or last.reason) if last and last.failed else ""
    if node is None or node.state in PAST:
        failure = "the node that made the copies was removed"
    elif node.state is not NodeState.READY:
        failure = f"{node.name} is {node.state.in_words}"
    return OffsiteView(
        on=True,
        repository=without_password(spec.env.get(REPOSITORY, "")),
        node=node.name if node else "",
        folders=tuple(folder.name for folder in spec.folders or ()),
        workload_id=row.workload_id,
        is_running=is_running(cluster, row),
        copied_ms=good.ended_ms if good else None,
        failure=failure or row.pending_reason,
        warnings=offsite_warnings(cluster),
    )


async def prepare(context: Context, request: OffsiteRequest) -> WorkloadView:
    """Create the task that opens the repository, or creates it; copies never create one."""
    cluster_id, node = context.services.cluster.cluster.cluster_id, _node_for(context, request)
    await _remove_stranded_tasks(context)
    return await submissions.submit(context, offsite_workload.open_task(request, cluster_id, node.node_uid))


async def turn_on(context: Context, request: OffsiteRequest) -> OffsiteView:
    """Keep the passphrase of the cluster's backup, and deploy the workload that makes the copies."""
    cluster, node = context.services.cluster, _node_for(context, request)
    _require_host_key(request.variables)
    await _keep_passphrase(context, request.passphrase)
    earlier = cluster.whole_spec(row.workload_id) if (row := copier_of(cluster)) else None
    await deploy.deploy(
        context, offsite_workload.copy_deployment(request, cluster.cluster.cluster_id, node.node_uid, earlier)
    )
    row = copier_of(cluster)
    if row and (loss_of(cluster, row, 0) or home_of(cluster, row, 0) not in (None, node)):  # only a cache
        steer = steer_of(row, replace(row.rollout, left=volumes.left(cluster, row, [0])))
        await context.writer.apply(SteerWorkload(at_ms=context.now_ms(), actor=context.actor, steer=steer))
    return await status(context)


async def turn_off(context: Context) -> OffsiteView:
    """Stop making copies. Nothing is deleted off site."""
    if copier_of(context.services.cluster):
        await app_lifecycle.remove(context, OFFSITE_APP)
    return OffsiteView(on=False)


async def download(context: Context, request: DownloadRequest) -> WorkloadView:
    """Create the task that brings a backup back into its folder."""
    cluster = context.services.cluster
    if (row := copier_of(cluster)) is None:
        raise invalid_request("off-site copies are off", "stratoswarm offsite on URL")
    if (node := copying_node(cluster, row)) is None or node.state not in ONLINE:
        raise invalid_request(
            "the node that makes the off-site copies is offline",
            "start that node; if it is lost, share the host folder on another node and run  stratoswarm"
            " offsite on URL",
        )
    _require_host_key(cluster.whole_spec(row.workload_id).env)
    before = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(request.before))
    return await submissions.submit(
        context, offsite_workload.download_task(cluster.whole_spec(row.workload_id), request.app, before)
    )


def _require_host_key(variables: Mapping[str, str]) -> None:
    """Refuse to use an SFTP server whose key is not known."""
    if offsite_workload.lacks_host_key(variables):
        detail = "the host key of the SFTP server is not stored"
        raise invalid_request(detail, "run  stratoswarm offsite on URL  with your recovery sheet")


async def _remove_stranded_tasks(context: Context) -> None:
    """Remove restic's tasks on a lost node: they keep their names, and a restored cluster may have some."""
    cluster = context.services.cluster
    for name in (offsite_workload.OPEN_TASK, offsite_workload.DOWNLOAD_TASK):
        rows = map(cluster.workloads.__getitem__, cluster.names.named(name))
        nodes = [copying_node(cluster, row) for row in rows if not row.stopping]
        if any(node is None or node.state is not NodeState.READY for node in nodes):
            await app_lifecycle.remove(dataclasses.replace(context, key=f"{context.key} {name}"), name)


def _node_for(context: Context, request: OffsiteRequest) -> NodeRecord:
    """Return the node that lends the folders, or say what it lacks to run restic."""
    cluster = context.services.cluster
    if not (request.variables.get(REPOSITORY) and request.variables.get(PASSWORD)):
        raise invalid_request(
            f"the variables {REPOSITORY} and {PASSWORD} are required", "stratoswarm offsite on URL"
        )
    node = lender_of(cluster, FetchRequest(folder=request.folder, node=request.node))
    for folder in request.also:
        if not lenders_of(cluster, folder, node.name):
            hint = f"on that node, run  swarmlet share {folder}=/PATH"
            raise invalid_request(f"{node.name} does not share a host folder named {folder}", hint)
    if lacking := [word for word in ("docker", "root") if word not in node.capabilities]:
        detail = f"{node.name} has to run restic in a container, as root so that it can read the backups"
        raise invalid_request(detail, f"stratoswarm nodes grant {node.name} --allow {','.join(lacking)}")
    refuse_missed_schedules(cluster, request, node)
    return node


async def _keep_passphrase(context: Context, passphrase: str) -> None:
    before = await context.reader.read(queries.secret, PASSPHRASE)
    new = secrets.next_version(context, PASSPHRASE, passphrase.encode(), before)
    await context.writer.apply(
        SetSecret(
            at_ms=context.now_ms(), actor=context.actor, name=new.name, version=new.version, value=new.value
        )
    )
