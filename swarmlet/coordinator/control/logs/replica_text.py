"""Streams a replica's output: text as it arrives from the node, also unfinished lines."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Container, Iterable, Mapping

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.nodes.relay import GONE, BrokenStreamError
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.state.replicas import ELSEWHERE
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.model.log_lines import Range
from swarmlet.model.membership import NodeState
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.states import TERMINAL, AssignmentState

MOST_LINES = 1_000_000
#: The latest time that a request may name, in Unix milliseconds.
LATEST_MS = 1 << 53


async def text(
    context: Context, ref: str, replica: int | None, wanted: Range, *, previous: bool
) -> AsyncGenerator[bytes, None]:
    """Return the output of a replica's newest assignment, or with ``previous`` of an earlier one."""
    row = lookup.workload(context, ref)
    latest = context.services.cluster.latest(row.workload_id)
    if not previous:
        record = latest.get(min(row.numbers, default=0) if replica is None else replica)
        if record is None and not row.stopping:
            raise missing(context, row)
        return _output(context, row, record, wanted)
    cluster = context.services.cluster
    online = {uid for uid, node in cluster.nodes.items() if node.state is NodeState.READY}
    record = earlier_one(row, cluster.of_workload(row.workload_id), latest, replica, online)
    if record is None:
        restarted = any(known.restarts for known in latest.values())
        detail = (
            f"{row.spec.full_name} restarted on the same node, so its current log already includes the"
            " earlier runs"
            if restarted
            else f"no previous run of {row.spec.full_name} is recorded"
        )
        raise invalid_request(detail, f"stratoswarm logs {row.spec.full_name}")
    return _output(context, row, record, wanted._replace(follow=False))


def earlier_one(
    row: WorkloadRecord,
    records: Iterable[AssignmentRecord],
    latest: Mapping[int, AssignmentRecord],
    replica: int | None,
    online: Container[str] = (),
) -> AssignmentRecord | None:
    """Return the assignment that best explains why a version failed; without one, the last that ended.

    Args:
        row: The workload.
        records: All known assignments of the workload.
        latest: The newest assignment of each replica.
        replica: The only one to look at, if any.
        online: The nodes that can send logs. Their replicas of a failed version come first.
    """
    candidates = [record for record in records if replica in {None, record.replica}]
    failed = [
        record for record in candidates if record.version == row.rollout.failed and not row.rollout.stuck
    ]
    ended = [
        record for record in candidates
        if record.state in TERMINAL
        and not (latest.get(record.replica) is record and record.replica in row.numbers)
    ]  # fmt: skip

    def evidence(record: AssignmentRecord) -> tuple[bool, bool, bool, int]:
        return (
            has_run(record),
            record.state is AssignmentState.FAILED or record.restarts > 0,
            bool(failed) and record.node_uid in online,
            record.state_since_ms,
        )

    return max(failed or ended, key=evidence, default=None)


def missing(context: Context, row: WorkloadRecord) -> SwarmletError:
    """Return the error of a workload that runs nowhere yet."""
    detail = (
        context.services.planning.explained(row).pending_reason or "the replica is not assigned to a node yet"
    )
    return error(Code.NO_NODE_FITS, workload=shown_name(context.services.cluster, row.spec), reasons=detail)


async def _output(
    context: Context, row: WorkloadRecord, record: AssignmentRecord | None, wanted: Range
) -> AsyncGenerator[bytes, None]:
    if record is None:
        return  # it was stopped before it had a node
    try:
        opened = context.services.members.output(record.node_uid, record.assignment_id, wanted, lines=False)
        with opened as stream:
            async for chunk in stream.read():
                yield chunk
    except BrokenStreamError as broken:
        if broken.code not in GONE or has_run(record):
            raise unreadable(context, row, record, broken) from broken


def has_run(record: AssignmentRecord) -> bool:
    """Return whether a replica ever ran: one that could not be started has a reason and no exit code."""
    never_ran = record.state is AssignmentState.FAILED and record.exit_code is None and not record.restarts
    return not never_ran


def unreadable(
    context: Context, row: WorkloadRecord, record: AssignmentRecord, broken: BrokenStreamError
) -> SwarmletError:
    """Return the error of a replica whose output a node does not send."""
    node = context.services.cluster.nodes.get(record.node_uid)
    name = record.node_uid if node is None else node.name
    if broken.code in GONE and record.state in TERMINAL:
        return error(Code.OUTPUT_GONE, workload=shown_name(context.services.cluster, row.spec), node=name)
    why = {"detail": str(broken)}
    if record.node_uid == ELSEWHERE:
        why = {"detail": "you may no longer use that node", "instead": "ask an administrator"}
    workload = shown_name(context.services.cluster, row.spec)
    return error(Code.OUTPUT_UNREACHABLE, workload=workload, node=name, **why)
