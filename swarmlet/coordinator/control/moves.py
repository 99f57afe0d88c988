"""Moves apps and replicas to other nodes with their volumes, and drains nodes that have volumes."""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.coordinator.apps.operations import Claim, OperationKind
from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.control import lookup, operations
from swarmlet.coordinator.control.access.privileged_apps import refuse_privileged
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.applications import pool_of
from swarmlet.coordinator.control.transfers import record
from swarmlet.coordinator.control.workloads.scaling import refuse_fleet, replica_to_move
from swarmlet.coordinator.store.commands import SetAvailability
from swarmlet.coordinator.transfers import move_plans
from swarmlet.coordinator.transfers.application_lookup import (
    application_named,
)
from swarmlet.coordinator.transfers.move_plans import Unit
from swarmlet.coordinator.transfers.moves import Move, MovePlan, PlannedMove
from swarmlet.errors import invalid_request
from swarmlet.model.backups import (
    MoveRequest,
    TransferList,
)
from swarmlet.model.membership import PAST, Availability
from swarmlet.model.names import to_node_name
from swarmlet.model.records import NodeRecord

Task = MovePlan


async def move(context: Context, request: MoveRequest) -> TransferList:
    """Begin to move work with its volumes; the list is empty if it has none."""
    if repeated := await operations.find_repeated(context):
        return repeated
    cluster, node = context.services.cluster, lookup.member_named(context, request.node)
    units = (
        _requested_units(context, request, node) if request.workload else move_plans.units_on(cluster, node)
    )
    if not units:
        return TransferList(items=())
    if request.workload:
        refuse_privileged(context, (row.spec for unit in units for row, _ in unit.members))
    claim = Claim.of_rows(row for unit in units for row, _ in unit.members)
    context.services.transfers.jobs.refuse_busy(claim)
    pool, wanted = pool_of(cluster), node if request.workload else None
    moves = [(unit, move_plans.target_for(cluster, pool, unit, wanted)) for unit in units]
    for unit, target in moves:
        await record(context, unit.name, f"migrate --to {target.name}", unit.source.name)

    planned = tuple(PlannedMove.of_unit(unit, target) for unit, target in moves)
    plan = MovePlan(planned, drains="" if request.workload else node.node_uid)
    name = f"the move of {units[0].name}" if request.workload else f"the drain of {node.name}"
    return await operations.begin(context, OperationKind.MOVE, name, plan, claim)


async def run(context: Context, plan: Task, job: Job) -> None:
    """Carry out the moves of a plan; after a change of the leader, from the one that has committed last."""
    steps = context.services.transfers.steps
    if committed := job.read_change(MovePlan):
        await Move(steps, committed, job).resume()
        plan = MovePlan(committed.moves[1:], committed.drains)
    for first in range(len(plan.moves)):
        await Move(steps, replace(plan, moves=plan.moves[first:]), job).run()
    if node := context.services.cluster.nodes.get(plan.drains):
        await _drain(context, node)


def _requested_units(context: Context, request: MoveRequest, target: NodeRecord) -> list[Unit]:
    cluster = context.services.cluster
    application = application_named(cluster, to_node_name(request.workload) or "")
    refuse_fleet(application.workloads[0] if application else lookup.workload(context, request.workload))
    if application and any(row.stopping for row in application.workloads):
        name = application.name
        hint = (
            f"deploy the app and then move it, or run  stratoswarm volume backup {name} {name}.tar &&"
            f" stratoswarm volume restore {name}.tar --to {target.name} --replace"
        )
        raise invalid_request(f"{name} is stopped, and a move can be verified only while it runs", hint)
    row = next((row for row in application.workloads if row.spec.together), None) if application else None
    row = row or lookup.workload(context, request.workload)
    if not row.spec.keeps_volumes:
        return []
    unit = move_plans.unit_of(cluster, row, 0 if row.spec.together else replica_to_move(row, request.replica))
    if unit is not None and unit.source.node_uid == target.node_uid:
        others = (
            node
            for node in cluster.nodes.values()
            if node.node_uid != target.node_uid and node.state not in PAST
        )
        earlier = " && ".join(filter(None, (move_plans.removal(cluster, unit, node) for node in others)))
        hint = f"nothing needs to move; to delete the old copy of its data:  {earlier}"
        raise invalid_request(
            f"{unit.name} is already on {target.name}", hint if earlier else "nothing needs to move"
        )
    return [] if unit is None else [unit]


async def _drain(context: Context, node: NodeRecord) -> None:
    """Drain a node whose volumes have moved, unless it got new ones meanwhile."""
    cluster = context.services.cluster
    if new := move_plans.units_on(cluster, cluster.nodes[node.node_uid]):
        detail = f"{new[0].name} started on {node.name} during the drain, and has volumes on that node"
        raise invalid_request(detail, f"stratoswarm nodes drain {node.name}")
    await context.writer.apply(
        SetAvailability(
            at_ms=context.services.clock.wall_ms(),
            actor=context.actor,
            node_uid=node.node_uid,
            availability=Availability.DRAINING,
        )
    )
