"""Opens streams into a replica: to a port, a command or its files. The last two are recorded first."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import NamedTuple

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.name_checks import refuse_offsite
from swarmlet.coordinator.control.access.privileged_apps import refuse_privileged
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.state.replicas import ELSEWHERE, is_well
from swarmlet.coordinator.store.work_commands import EnterReplica
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.link.node_stream import Carrier
from swarmlet.link.stream_targets import CommandTarget, FilesTarget, PortTarget, ReplicaTarget
from swarmlet.model.membership import ONLINE
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.requests import AttachRequest, ExecRequest, FilesRequest
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import awaits_client


class Upgrade(NamedTuple):
    """A stream on a node, with which the caller's connection is joined."""

    node_stream: AbstractAsyncContextManager[Carrier]
    #: Whether the stream ends at once when the caller disconnects.
    ends_with_caller: bool = False


@asynccontextmanager
async def _opened(
    context: Context, row: WorkloadRecord, record: AssignmentRecord, target: ReplicaTarget
) -> AsyncIterator[Carrier]:
    """Open a target on a replica's node; its errors get the name under which users know the workload."""
    try:
        async with context.services.members.open_stream(record.node_uid, target) as node_stream:
            yield node_stream
    except SwarmletError as failure:
        if failure.fields.get("workload") != row.spec.name:
            raise
        name = shown_name(context.services.cluster, row.spec)
        raise error(failure.code, **{**failure.fields, "workload": name}) from None


def _entered(context: Context, ref: str) -> WorkloadRecord:
    """Return a workload that the sender may enter, whether it runs or not."""
    row = lookup.workload(context, ref)
    refuse_privileged(context, [row.spec])
    return row


async def port(context: Context, ref: str, number: int | None, replica: int | None) -> Upgrade:
    """Connect to a port of a replica; by default to its own port, and to the first replica that is well."""
    row = _entered(context, ref)
    record = _well_replica(context, row, replica)
    target = PortTarget(record.assignment_id, number)
    return Upgrade(_opened(context, row, record, target))


def _well_replica(context: Context, row: WorkloadRecord, number: int | None) -> AssignmentRecord:
    """Return the requested replica, or the first that is well.

    Raises:
        SwarmletError: ``SWL-520``: none runs.
    """
    cluster = context.services.cluster
    latest = cluster.latest(row.workload_id)
    candidates = latest if number is None else {number: latest[number]} if number in latest else {}
    for _, record in sorted(candidates.items()):
        if is_well(record, row.spec, cluster.nodes.get(record.node_uid)):
            return record
    detail = (
        "no replica is running and healthy"
        if number is None
        else f"replica {number} does not exist, or is not running and healthy"
    )
    raise error(Code.NONE_RUNS, workload=shown_name(cluster, row.spec), detail=detail)


async def execute(context: Context, ref: str, request: ExecRequest) -> Upgrade:
    """Run a command inside a replica, by ``model/exec_frames.py``."""
    row = _entered(context, ref)
    record = running(context, row, request.replica)
    # A command line may hold a secret: its first word and its length say enough.
    await record_entry(context, record, request.command[0], len(request.command))
    size = None if request.terminal is None else (request.terminal[0], request.terminal[1])
    target = CommandTarget(record.assignment_id, request.command, size)
    return Upgrade(_opened(context, row, record, target), ends_with_caller=True)


async def attach(context: Context, ref: str, request: AttachRequest) -> Upgrade:
    """Start the container of the sender's one-off task and connect to it, by ``model/exec_frames.py``."""
    row = _entered(context, ref)
    if not (row.spec.one_off and awaits_client(row.spec)) or row.created_by != context.actor:
        hint = f"stratoswarm exec {row.spec.full_name} -- COMMAND"
        raise invalid_request(f"{row.spec.full_name} is not a one-off task that you started", hint)
    record = running(context, row, None)
    await record_entry(context, record, next(iter(row.spec.command), "its own command"))
    rows, columns = request.terminal or (0, 0)
    target = CommandTarget(record.assignment_id, (), (rows, columns) if row.spec.one_off.terminal else None)
    return Upgrade(_opened(context, row, record, target), ends_with_caller=True)


async def files(context: Context, ref: str, request: FilesRequest) -> Upgrade:
    """Copy files into a replica or out of it, as archives."""
    row = _entered(context, ref)
    record = running(context, row, request.replica)
    await record_entry(context, record, f"cp {'to' if request.into else 'from'} {request.path}")
    target = FilesTarget(record.assignment_id, request.path, request.into)
    return Upgrade(_opened(context, row, record, target), ends_with_caller=True)


async def record_entry(context: Context, record: AssignmentRecord, program: str, words: int = 0) -> None:
    """Record who enters a replica, before the user enters it."""
    spec = context.services.cluster.workloads[record.workload_id].spec
    refuse_offsite(context.access, [spec])
    refuse_privileged(
        context, [spec, context.services.cluster.version(record.workload_id, record.version).spec]
    )
    node = context.services.cluster.nodes.get(record.node_uid)
    command = EnterReplica(
        at_ms=context.services.clock.wall_ms(),
        actor=context.actor,
        workload_id=record.workload_id,
        name=spec.full_name,
        replica=record.replica,
        node=record.node_uid if node is None else node.name,
        program=program[:255],
        words=words,
    )
    await context.writer.apply(command)


def running(context: Context, row: WorkloadRecord, number: int | None) -> AssignmentRecord:
    """Return a replica that runs, healthy or not: the one with this number, or the first.

    Raises:
        SwarmletError: ``SWL-520``: none runs.
    """
    cluster = context.services.cluster
    latest = cluster.latest(row.workload_id)
    candidates = latest if number is None else {number: latest[number]} if number in latest else {}
    unreachable = ""
    for _, record in sorted(candidates.items()):
        node = cluster.nodes.get(record.node_uid)
        if record.node_uid == ELSEWHERE:
            unreachable = unreachable or f"replica {record.replica} is on a node that you may no longer use"
        if record.state is not AssignmentState.RUNNING or record.stop or node is None:
            continue
        if node.state in ONLINE:
            return record
        unreachable = (
            unreachable or f"replica {record.replica} is on {node.name}, which is {node.state.in_words}"
        )
    numbers = f"{row.numbers[0]} to {row.numbers[-1]}" if len(row.numbers) > 1 else "0"
    unknown = f"there is no replica {number}, only {numbers}"
    not_running = "no replica is running" if number is None else f"replica {number} is not running"
    raise error(
        Code.NONE_RUNS,
        workload=shown_name(cluster, row.spec),
        detail=unreachable or (not_running if number is None or number in latest else unknown),
    )
