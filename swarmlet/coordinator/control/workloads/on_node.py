"""Restarts, stops and starts the daemons on one node, which a name such as ``exporter@pi`` means."""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Iterable
from functools import partial

from msgspec.structs import replace

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.privileged_apps import refuse_privileged
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.workloads import scaling, status, submissions
from swarmlet.coordinator.state.daemon_homes import find_replica
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.store.work_commands import PlanAssignments
from swarmlet.errors import invalid_request
from swarmlet.model.deployment_view import Change, ChangeView, DeploymentView
from swarmlet.model.fleets import AT_NODE, at_node
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.rollout import Rollout
from swarmlet.model.spec import Mode
from swarmlet.model.views import WorkloadView


class Action(enum.StrEnum):
    """What a user asks for on a node."""

    RESTART = "restart"
    STOP = "stop"
    START = "start"


async def restart_workload(context: Context, ref: str) -> WorkloadView:
    """Restart a workload, or a daemon on the node that ``ref`` names."""
    return await (
        _change_one(context, ref, Action.RESTART) if AT_NODE in ref else scaling.restart(context, ref)
    )


async def stop_workload(context: Context, ref: str) -> WorkloadView:
    """Stop a workload, or a daemon on the node that ``ref`` names."""
    return await (
        _change_one(context, ref, Action.STOP) if AT_NODE in ref else submissions.stop(context, ref)
    )


async def _change_one(context: Context, ref: str, action: Action) -> WorkloadView:
    row = lookup.workload(context, ref)
    await change(context, [row], ref.rpartition(AT_NODE)[2], action)
    return await status.get(context, row.workload_id)


async def change(
    context: Context, rows: Iterable[WorkloadRecord], node_name: str, action: Action
) -> DeploymentView:
    """Change the daemons among some workloads on one node; a stop there outlasts updates.

    Raises:
        SwarmletError: ``SWL-608``: none is a daemon that runs, or none has a replica there to restart.
    """
    cluster, node, rows = context.services.cluster, lookup.member_named(context, node_name), [*rows]
    name = rows[0].spec.app if rows[1:] else rows[0].spec.full_name
    daemons = [row for row in rows if row.spec.mode is Mode.DAEMON and not row.stopping]
    if not daemons:
        detail = f"only a fleet or a daemon that runs has a copy on each node, and {name} is neither"
        raise invalid_request(detail, f"to {action} it everywhere, leave the node out")
    refuse_privileged(context, [row.spec for row in daemons])
    if action is Action.RESTART:
        daemons = await _restart(context, daemons, node, name)
    for row in () if action is Action.RESTART else daemons:
        decide = partial(_mark, context, node, is_stopped=action is Action.STOP)
        # It is the same when it is repeated, and so needs no key.
        await scaling.apply_decision(dataclasses.replace(context, key=""), decide, row, "")
    kind = {Action.RESTART: Change.UPDATE, Action.STOP: Change.REMOVE, Action.START: Change.CREATE}[action]
    items = (
        ChangeView(
            name=shown_name(cluster, row.spec),
            change=kind,
            workload_id=row.workload_id,
            version=row.version,
            nodes={node.name: 1},
        )
        for row in daemons
    )
    return DeploymentView(app=rows[0].spec.app, items=tuple(items))


def _mark(
    context: Context, node: NodeRecord, row: WorkloadRecord, *, is_stopped: bool
) -> tuple[Rollout, int]:
    others = context.services.cluster.nodes.keys() & {*row.rollout.stopped_on} - {node.node_uid}
    stopped_on = tuple(sorted({*others, node.node_uid} if is_stopped else others))
    return replace(row.rollout, stopped_on=stopped_on), row.version


async def _restart(
    context: Context, daemons: list[WorkloadRecord], node: NodeRecord, name: str
) -> list[WorkloadRecord]:
    """End the replicas of some daemons on a node, which the scheduler replaces; return those daemons."""
    records = ((row, find_replica(context.services.cluster, row, node.node_uid)) for row in daemons)
    live = {record.assignment_id: row for row, record in records if record and is_live(record)}
    if not live:
        hint = f"to see why, run  stratoswarm why {daemons[0].spec.full_name}"
        raise invalid_request(f"{name} does not run on {node.name}", hint)
    command = PlanAssignments(at_ms=context.now_ms(), actor=context.actor, stop=(*live,))
    await context.writer.apply(
        replace(command, key=context.key, intent=f"restart:{at_node(name, node.name)}")
    )
    return [*live.values()]
