"""Removes an app together with its volumes, as one operation."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec
from msgspec.structs import replace

from swarmlet.coordinator.apps.operations import Claim, OperationKind
from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.control import operations, volumes
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import app_lifecycle
from swarmlet.errors import Code, SwarmletError, usage_error
from swarmlet.link.stream_targets import ForgetTarget
from swarmlet.model.backups import TransferList
from swarmlet.model.volume_list import VolumeView
from swarmlet.model.volumes import NodeVolumes


class Task(msgspec.Struct, frozen=True):
    """The app whose volumes go; without one, the workload with this ``name``."""

    app: str
    name: str

    def has(self, volume: VolumeView) -> bool:
        """Return whether a volume goes."""
        return volume.app == self.app and bool(self.app or volume.workload == self.name)


async def begin(context: Context, name: str) -> TransferList:
    """Begin to remove an app with its volumes. Its backups and restores are cancelled, as far as they can be.

    Raises:
        SwarmletError: A node with one of them does not answer. Its copy would become the app's data.
    """
    if repeated := await operations.find_repeated(context):
        return repeated
    rows = app_lifecycle.list_removed(context, name[:255])
    plan, claim = Task(rows[0].spec.app, rows[0].spec.name), Claim.of_rows(rows)
    title, listed = plan.app or plan.name, await volumes.ask_nodes(context)
    for away in (one.node for one in listed.items if plan.has(one) and not one.lost):
        if away in listed.silent:
            raise usage_error(
                f"nothing was removed, because {away} holds a volume of {title} and is not responding",
                f"start {away}; if it is lost, first run  stratoswarm rm {title}  and then,"
                f" as an administrator,  stratoswarm nodes rm {away}",
            )
    await context.services.transfers.jobs.make_way(claim, cancels=True)
    return await operations.begin(context, OperationKind.REMOVE, f"the removal of {title}", plan, claim)


async def run(context: Context, plan: Task, job: Job) -> None:
    """Remove an app, unless an earlier leader has, and then delete its volumes."""
    steps, title = context.services.transfers.steps, plan.app or plan.name
    if not job.has_committed:
        rows = app_lifecycle.list_removed(context, title)
        job.report(f"stopping {title}")
        steps.hold(job, [row.workload_id for row in rows], "its data is being deleted")
        removal = app_lifecycle.make_removal(context, rows)
        await context.writer.apply(replace(removal, operation=steps.seal_plan(job, plan)))
    await _delete_volumes(context, plan, job)


async def _delete_volumes(context: Context, plan: Task, job: Job) -> None:
    """Delete the volumes of a removed app once it has ended; wait for nodes that are away."""
    steps, cluster = context.services.transfers.steps, context.services.cluster
    await context.services.remove_objects(context, plan.app)
    on_devices = [row for row in cluster.workloads.values() if row.is_on_device and row.spec.app == plan.app]
    ids = (*(job.holds or ()), *(row.workload_id for row in on_devices))
    await steps.stop([(key, number) for key in ids for number in cluster.latest(key)])
    while True:
        own = [one for one in (await volumes.ask_nodes(context)).items if plan.has(one)]
        if not (away := await _delete_listed(context, own)):
            break
        await steps.wait_for_node(job, away, "cancelling keeps the volumes that are left")
    job.report(f"removed {plan.app or plan.name} and its volumes")


async def _delete_listed(context: Context, listed: Sequence[VolumeView]) -> str:
    """Delete old copies first, so that the newest stays if any does; return the uid of a silent node."""
    for one in sorted(listed, key=lambda one: (not one.leftover, one.used_ms)):
        try:
            if context.services.cluster.apps.find_fleet(one.app) and not one.lost:
                await context.services.transfers.steps.ask(one.node_uid, ForgetTarget(one.app), NodeVolumes)
            await volumes.remove(context, one.node_uid, (one.workload, one.replica, one.name))
        except SwarmletError as failure:
            if failure.code == Code.NODE_UNREACHABLE:
                return one.node_uid
            if failure.code != Code.VOLUME_NOT_FOUND:  # an earlier leader has deleted it
                raise
    return ""
