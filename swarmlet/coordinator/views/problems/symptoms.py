"""Finds the symptoms of a cluster: what is wrong with one node or one workload, and its notes. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_replaced, shown_name
from swarmlet.coordinator.state.notes import Note
from swarmlet.coordinator.state.replicas import ENDED_ITSELF
from swarmlet.coordinator.state.workload_status import WorkloadStatus, has_failed_update
from swarmlet.model.brief_views import NodeRow
from swarmlet.model.digest import sha256_hex
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.node_conditions import advice, explain, is_ill
from swarmlet.model.problems import AffectedWorkload, ProblemKind
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState, WorkloadState
from swarmlet.model.workload import ends_by_itself

#: Milliseconds after which a workload that is still starting counts as waiting.
START_MS: Final = 300_000
#: Milliseconds that a running workload has to open its ports.
LISTEN_MS: Final = 20_000
_AWAY: Final = {NodeState.DOWN: ProblemKind.NODES_DOWN, NodeState.SUSPECT: ProblemKind.NODES_LATE}
_QUIET: Final = frozenset({WorkloadState.SUCCEEDED, WorkloadState.STOPPED, WorkloadState.STOPPING})


class Symptom(NamedTuple):
    """One thing that is wrong.

    Attributes:
        key: Names it while it lasts; it is stored when a user dismisses it.
        kind: The kind of its cause.
        cause: Symptoms of one kind with equal causes make one problem.
        detail: Its reason for users.
        next_step: What to do about it.
        since_ms: Its beginning, if that is known.
        node: The node that has it.
        workload: The workload that has it.
        summary: Its own sentence, if its kind has none.
    """

    key: str
    kind: ProblemKind
    cause: str = ""
    detail: str = ""
    next_step: str = ""
    since_ms: int | None = None
    node: NodeRow | None = None
    workload: AffectedWorkload | None = None
    summary: str = ""

    @property
    def subject(self) -> str:
        """The node or the workload that has it; a workload by its name, which a replacement keeps."""
        return self.node.node_uid if self.node else self.workload.name if self.workload else self.key


class Stranded(NamedTuple):
    """A workload that lacks replicas because these nodes are away."""

    workload: AffectedWorkload
    node_uids: frozenset[str]


def of_node(node: NodeRow) -> Iterator[Symptom]:
    """Yield the symptoms of a node."""
    uid = node.node_uid
    if kind := _AWAY.get(node.state):
        key = f"{kind}:{uid}:{node.since_ms}"
        yield Symptom(key, kind, next_step=node.next_step, since_ms=node.since_ms, node=node)
        return
    kind = ProblemKind.NODES_AILING
    ailments = [name for name in node.ailments if is_ill([name])]
    for name in ailments:
        yield Symptom(f"{name}:{uid}", kind, name, explain([name]), advice([name]), node=node)
    if not ailments and node.next_step and node.availability is Availability.ACTIVE:
        yield Symptom(f"node:{uid}", kind, node.reason, node.reason, node.next_step, node=node)


def of_note(note: Note) -> Symptom:
    """Return a note of the cluster as a symptom."""
    key = f"note:{sha256_hex(note.key.encode())[:16]}"
    return Symptom(key, note.kind, key, note.detail, note.step.strip(), summary=note.summary)


def of_addresses(
    cluster: ClusterState, row: WorkloadRecord, status: WorkloadStatus, reasons: Iterable[str], now_ms: int
) -> Iterator[Symptom]:
    """Yield a symptom for each reason why visitors do not reach a workload that has run for a while."""
    if status.state is not WorkloadState.RUNNING or now_ms - status.since_ms < LISTEN_MS:
        return
    name = shown_name(cluster, row.spec)
    workload = AffectedWorkload(row.workload_id, name, status.running, row.wanted)
    for why in dict.fromkeys(reasons):
        key = f"address:{row.workload_id}:{sha256_hex(why.encode())[:16]}"
        yield Symptom(
            key, ProblemKind.WORK_UNREACHABLE, why, why, f"stratoswarm why {name}", workload=workload
        )


def of_workload(
    cluster: ClusterState, row: WorkloadRecord, status: WorkloadStatus, now_ms: int
) -> Iterator[Symptom | Stranded]:
    """Yield the symptoms of a workload, unless somebody has stopped or replaced it."""
    if row.stopping or status.state in _QUIET or is_replaced(cluster, row):
        return
    name, rollout = shown_name(cluster, row.spec), row.rollout
    workload = AffectedWorkload(row.workload_id, name, status.running, row.wanted)
    if has_failed_update(row):
        serves = f"; version {row.version} serves" if status.running and row.version != rollout.failed else ""
        yield Symptom(
            f"update:{row.workload_id}:{rollout.failed}",
            ProblemKind.UPDATE_FAILED,
            row.spec.app or row.workload_id,
            rollout.reason + serves,
            f"see what it wrote:  stratoswarm logs --previous {name}",
            rollout.since_ms,
            workload=workload,
        )
    latest = cluster.latest(row.workload_id)
    current = [latest[number] for number in row.numbers if number in latest]
    away = {one.node_uid for one in current if one.state not in ENDED_ITSELF and _is_away(cluster, one)}
    if away:
        yield Stranded(workload, frozenset(away))
    failed = rollout.failed if has_failed_update(row) else None  # the update is the cause for its replicas
    present = [record for record in current if record.node_uid not in away and record.version != failed]
    present = [one for one in present if one.version == row.version or one.state not in ENDED_ITSELF]
    if trouble := _trouble(row, status, present, now_ms, is_stranded=bool(away)):
        kind, detail, step = trouble
        is_service = not ends_by_itself(row.spec) and row.spec.mode is not Mode.CRON
        has_started = any(record.restarts or record.state in ENDED_ITSELF for record in present)
        if is_service and has_started and not status.running:
            kind = ProblemKind.WORK_DOWN
        key = f"work:{row.workload_id}:{row.version}:{status.state is WorkloadState.FAILED:d}"
        # Only workloads that wait share their cause: equal exit codes prove nothing.
        cause = detail if kind is ProblemKind.WORK_WAITS else key
        restarts = status.state is WorkloadState.STARTING and has_started  # each try has another time
        since_ms = None if restarts else status.since_ms
        summary = (
            f"The update of {name} is held up" if rollout.obstacle and kind is ProblemKind.WORK_AILING else ""
        )
        yield Symptom(
            key, kind, cause, detail, f"{step} {name}", since_ms, workload=workload, summary=summary
        )


def _is_away(cluster: ClusterState, record: AssignmentRecord) -> bool:
    node = cluster.nodes.get(record.node_uid)
    return node is not None and node.state in _AWAY


def _trouble(
    row: WorkloadRecord,
    status: WorkloadStatus,
    present: list[AssignmentRecord],
    now_ms: int,
    *,
    is_stranded: bool,
) -> tuple[ProblemKind, str, str] | None:
    """Return kind, reason and command for what is wrong with a workload itself, if anything is."""
    logs, why = "see what it wrote:  stratoswarm logs", "stratoswarm why"
    if status.state is WorkloadState.FAILED:
        return ProblemKind.WORK_FAILED, status.reason, logs
    for record in present:
        restarts = record.state is AssignmentState.PREPARING and record.restarts
        if (restarts and row.spec.mode is not Mode.CRON) or record.state is AssignmentState.FAILED:
            return ProblemKind.WORK_AILING, f"replica {record.replica}: {record.reason}", logs
    if is_stranded:
        return None
    is_slow = status.state is WorkloadState.STARTING and now_ms - status.since_ms > START_MS
    if status.state is WorkloadState.PENDING or is_slow:
        return ProblemKind.WORK_WAITS, status.reason, why
    is_steady = status.state is WorkloadState.RUNNING and not (ends_by_itself(row.spec) or row.rollout.active)
    is_ailing = (is_steady or row.rollout.obstacle) and status.reason
    return (ProblemKind.WORK_AILING, status.reason, why) if is_ailing else None
