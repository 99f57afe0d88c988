"""Handlers that let a user enter a replica; each use is recorded before it begins."""

from __future__ import annotations

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.call import Call
from swarmlet.coordinator.control.node_streams import Upgrade
from swarmlet.coordinator.state.replicas import HEARD_OF
from swarmlet.coordinator.store.work_commands import EnterReplica
from swarmlet.errors import Code, error
from swarmlet.link.stream_targets import CommandTarget, FilesTarget
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.requests import ExecRequest, FilesRequest
from swarmlet.model.workload import AssignmentState


async def execute(call: Call) -> Upgrade:
    """``POST /v1/workloads/{ref}/exec``: run a command inside a replica, by ``model/parts.py``."""
    request: ExecRequest = call.body
    row = lookup.workload(call)
    record = running(call, row, request.replica)
    # A command line may hold a secret: its first word and its length say enough.
    await _record_entry(call, record, row.spec.name, request.command[0], len(request.command))
    size = None if request.terminal is None else (request.terminal[0], request.terminal[1])
    target = CommandTarget(record.assignment_id, request.command, size)
    return Upgrade(call.services.members.open_stream(record.node_uid, target), ends_with_caller=True)


async def files(call: Call) -> Upgrade:
    """``POST /v1/workloads/{ref}/files``: copy files into a replica or out of it, as archives."""
    request: FilesRequest = call.body
    row = lookup.workload(call)
    record = running(call, row, request.replica)
    await _record_entry(call, record, row.spec.name, f"cp {'to' if request.into else 'from'} {request.path}")
    target = FilesTarget(record.assignment_id, request.path, request.into)
    return Upgrade(call.services.members.open_stream(record.node_uid, target), ends_with_caller=True)


async def _record_entry(
    call: Call, record: AssignmentRecord, name: str, program: str, words: int = 0
) -> None:
    """Record who enters a replica, before the user enters it."""
    node = call.services.cluster.nodes.get(record.node_uid)
    command = EnterReplica(
        at_ms=call.services.clock.wall_ms(),
        actor=call.actor,
        workload_id=record.workload_id,
        name=name,
        replica=record.replica,
        node=record.node_uid if node is None else node.name,
        program=program[:255],
        words=words,
    )
    await call.services.state_writer.apply(command)


def running(call: Call, row: WorkloadRecord, number: int | None) -> AssignmentRecord:
    """Return a replica that runs, healthy or not: the one with this number, or the first.

    Raises:
        SwarmletError: ``SWL-520``: none runs.
    """
    cluster = call.services.cluster
    latest = cluster.latest(row.workload_id)
    candidates = latest if number is None else {number: latest[number]} if number in latest else {}
    unreachable = ""
    for _, record in sorted(candidates.items()):
        node = cluster.nodes.get(record.node_uid)
        if record.state is not AssignmentState.RUNNING or record.stop or node is None:
            continue
        if node.state in HEARD_OF:
            return record
        unreachable = (
            unreachable or f"replica {record.replica} is on {node.name}, which is {node.state.in_words}"
        )
    numbers = f"{row.numbers[0]} to {row.numbers[-1]}" if len(row.numbers) > 1 else "0"
    unknown = f"there is no replica {number}, only {numbers}"
    not_running = "no replica of it runs" if number is None else f"replica {number} does not run"
    raise error(
        Code.NONE_RUNS,
        workload=row.spec.name,
        detail=unreachable or (not_running if number is None or number in latest else unknown),
    )
