"""Opens the outputs that a node keeps of an ended task."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.workloads.streams import Upgrade, record_entry
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.link.node_stream import Carrier
from swarmlet.link.stream_targets import OutputsTarget
from swarmlet.model.causes import cause_of
from swarmlet.model.membership import PAST
from swarmlet.model.outputs import is_output, keep_s, lacks_output, name_leftovers, place_leftover, undeclared
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.requests import OutputsRequest
from swarmlet.model.rollout import format_numbers
from swarmlet.model.states import AssignmentState
from swarmlet.tokens.durations import instant


async def download(context: Context, ref: str, request: OutputsRequest) -> Upgrade:
    """Send a file or a folder among the outputs of an ended task, as an archive.

    Raises:
        SwarmletError: ``SWL-562`` the path was not kept, ``SWL-563`` the outputs are gone, ``SWL-564`` their
            node is away; ``SWL-608`` the request names no task of several.
    """
    row, cluster = lookup.workload(context, ref), context.services.cluster
    name = shown_name(cluster, row.spec)
    is_leftover = not is_output(row.spec, request.path)
    if is_leftover and not any(
        lacks_output(cause_of(one)) for one in cluster.latest(row.workload_id).values()
    ):
        raise undeclared(name, row.spec, request.path)
    record = _ended_task(context, row, name, request)
    if is_leftover:
        _refuse_leftover(context, row, record, request.path)
    until_ms = record.state_since_ms + keep_s(row.spec) * 1000
    until_s = until_ms // 1000
    node, again = (
        cluster.nodes.get(record.node_uid),
        f"to run the task again, use  stratoswarm trigger {name}",
    )
    if context.now_ms() >= until_ms:
        detail = f"they expired at {instant(until_s)}"
        raise error(
            Code.OUTPUTS_GONE,
            workload=name,
            detail=detail,
            hint=f"{again}  (outputs_keep sets how long outputs are kept)",
        )
    if node is None or node.state in PAST or record.state is AssignmentState.LOST:
        detail = "the node that stored them has left the cluster, or was lost before the task finished"
        raise error(Code.OUTPUTS_GONE, workload=name, detail=detail, hint=again)
    await record_entry(context, record, f"cp from {request.path}")
    task = f"{name}.{record.replica}" if row.wanted > 1 else name
    if is_leftover:
        target = OutputsTarget(name_leftovers(record.assignment_id), place_leftover(request.path), task)
    else:
        target = OutputsTarget(record.assignment_id, request.path, task)
    return Upgrade(_opened(context, record, target, until_s), ends_with_caller=True)


def _refuse_leftover(context: Context, row: WorkloadRecord, record: AssignmentRecord, path: str) -> None:
    """Refuse a path that is no output, unless the task lacks one and the user may read all its files."""
    name = shown_name(context.services.cluster, row.spec)
    if not lacks_output(cause_of(record)):
        raise undeclared(name, row.spec, path)
    if not context.access.exec:
        detail = "it is not an output, and the task's other files may contain secrets"
        hint = "ask a user with the exec permission to copy it"
        raise error(Code.OUTPUT_NOT_KEPT, workload=name, path=path, detail=detail, hint=hint)


def _ended_task(
    context: Context, row: WorkloadRecord, name: str, request: OutputsRequest
) -> AssignmentRecord:
    """Return the newest assignment of the requested task, or of the only one, if it has ended."""
    number = row.numbers[0] if request.replica is None and len(row.numbers) == 1 else request.replica
    if number is None or number not in row.numbers:
        problem = "choose which task's outputs to copy" if number is None else f"there is no task {number}"
        raise invalid_request(f"{name} has the tasks {format_numbers(row.numbers)}: {problem}", "--replica 0")
    record = context.services.cluster.latest(row.workload_id).get(number)
    if record is None or is_live(record):
        detail = f"task {number} has not {'run' if record is None else 'ended'}"
        hint = f"to follow the task until it finishes, run  stratoswarm logs -f {name}"
        raise error(Code.OUTPUT_NOT_KEPT, workload=name, path=request.path, detail=detail, hint=hint)
    return record


@asynccontextmanager
async def _opened(
    context: Context, record: AssignmentRecord, target: OutputsTarget, until_s: int
) -> AsyncIterator[Carrier]:
    """Open the outputs on their node; say how long a node that is away keeps them."""
    try:
        async with context.services.members.open_stream(record.node_uid, target) as node_stream:
            yield node_stream
    except SwarmletError as failure:
        if failure.code != Code.NODE_UNREACHABLE:
            raise
        raise error(
            Code.OUTPUTS_AWAY, workload=target.workload, until=instant(until_s), **failure.fields
        ) from None
