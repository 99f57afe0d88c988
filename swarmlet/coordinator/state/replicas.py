"""The replicas of one workload, indexed for decisions about a few of many. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from typing import Any

from swarmlet.errors import Code
from swarmlet.model.causes import UNHEALTHY, cause_of, is_unseen
from swarmlet.model.membership import ONLINE, PAST, Availability, NodeState
from swarmlet.model.records import AssignmentRecord, NodeRecord, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.states import TERMINAL, AssignmentState
from swarmlet.model.volumes import LOST
from swarmlet.model.workload import Kind, RestartPolicy, WorkloadSpec

#: States of a replica that ended by itself; its node decides whether it restarts.
ENDED_ITSELF = frozenset({AssignmentState.SUCCEEDED, AssignmentState.FAILED})


#: For a restricted user, the uid of a node that lost their label after it got one of their replicas.
ELSEWHERE = "elsewhere"
_NO_SERVICES = frozenset({Mode.BATCH, Mode.CRON, Mode.DAEMON})
_ENDED_MOST = 256


class Replicas:
    """The newest assignment of each replica, and which of them need a decision.

    Args:
        numbers: The numbers of the wanted replicas.
        version: The wanted version.
    """

    __slots__ = ("ended", "homes", "latest", "numbers", "seeking", "seen", "unsettled", "version")

    def __init__(self, numbers: Collection[int], version: int = 1) -> None:
        self.numbers = numbers
        self.version = version
        self.latest: dict[int, AssignmentRecord] = {}
        #: The last assignments that ended by themselves, oldest first.
        self.ended: list[AssignmentRecord] = []
        #: Replicas that may need a decision; all others stay as they are.
        self.unsettled = set(numbers)
        #: How many live replicas each node has, where it has any.
        self.homes: Counter[str] = Counter()
        #: Ids of assignments that have just failed for want of their command, until the scheduler has looked
        #: for other nodes (``scheduling/missing_commands.py``).
        self.seeking: set[str] = set()
        #: Cache of an exchange between its steps (``updates/rollout.py``).
        self.seen: dict[int, Any] = {}

    def want(self, numbers: Collection[int], version: int) -> None:
        """Set the wanted replicas and their version."""
        if version != self.version:
            self.version = version
            ended = (number for number, record in self.latest.items() if record.state in ENDED_ITSELF)
            self.unsettled.update(number for number in ended if number in self.numbers)
        if numbers == self.numbers:
            return
        old_numbers, new_numbers = frozenset(self.numbers), frozenset(numbers)
        self.numbers = new_numbers if not isinstance(numbers, range) else numbers
        # A replica that is wanted again may have ended meanwhile, and an unwanted one may still run.
        self.unsettled |= old_numbers ^ new_numbers

    def put(self, record: AssignmentRecord, node: NodeRecord | None) -> None:
        """Add or update an assignment; ``node`` is its node, if that is known."""
        newest = self.latest.get(record.replica)
        if newest is not None and newest.epoch > record.epoch:
            return
        self.latest[record.replica] = record
        if record.state in ENDED_ITSELF and newest is not None and is_live(newest):
            self.ended.append(record)
            del self.ended[:-_ENDED_MOST]
        wanted = record.replica in self.numbers
        if is_settled(record, node, wanted=wanted, outdated=record.version != self.version):
            self.unsettled.discard(record.replica)
        else:
            self.unsettled.add(record.replica)

    def drop(self, record: AssignmentRecord) -> None:
        """Remove an assignment."""
        newest = self.latest.get(record.replica)
        if newest is not None and newest.epoch == record.epoch:
            del self.latest[record.replica]
            if record.replica in self.numbers:
                self.unsettled.add(record.replica)

    def count(self, node_uid: str, change: int) -> None:
        """Count a replica that started or ended on a node."""
        self.homes[node_uid] += change
        if not self.homes[node_uid]:
            del self.homes[node_uid]


def is_live(record: AssignmentRecord) -> bool:
    """Return whether an assignment has not ended by its last report."""
    return record.state not in TERMINAL


def lacks_volume(record: AssignmentRecord) -> bool:
    """Return whether a replica does not begin because its node has lost one of its volumes."""
    return bool(record.reason) and cause_of(record).code == LOST and is_live(record) and not record.stop


def lacks_command(record: AssignmentRecord) -> bool:
    """Return whether a replica failed because its command does not exist."""
    return record.state is AssignmentState.FAILED and cause_of(record).code == Code.COMMAND_NOT_FOUND


def may_seek_command(workload: WorkloadRecord) -> bool:
    """Return whether a workload is a service that is free to move, with a command from its node's PATH."""
    spec = workload.spec
    is_on_path = spec.kind is Kind.PROCESS and "/" not in spec.command[0] and not spec.before
    is_service = spec.restart is not RestartPolicy.NEVER and spec.mode not in _NO_SERVICES
    is_tied = spec.volumes or spec.together or spec.sidecar_of or workload.changing or workload.stopping
    return is_on_path and is_service and not is_tied


def is_finishing(record: AssignmentRecord, spec: WorkloadSpec) -> bool:
    """Return whether a batch task or cron job runs that would start from the beginning on another node."""
    return spec.mode in {Mode.BATCH, Mode.CRON} and record.state is AssignmentState.RUNNING


def is_well(record: AssignmentRecord, spec: WorkloadSpec, node: NodeRecord | None) -> bool:
    """Return whether a replica runs and is healthy by its last report."""
    is_running = record.state is AssignmentState.RUNNING
    return is_running and was_in_place(record, spec) and node is not None and node.state in ONLINE


def passes_checks(record: AssignmentRecord, spec: WorkloadSpec, node: NodeRecord | None) -> bool:
    """Return whether a replica runs and is healthy, also by the check of its image if its node runs that."""
    return is_well(record, spec, node) and cause_of(record).kind not in UNHEALTHY


def is_in_place(record: AssignmentRecord, spec: WorkloadSpec, node: NodeRecord | None) -> bool:
    """Return whether a replica is in order: healthy, or ready on its node for the next cron job."""
    return was_in_place(record, spec) and node is not None and node.state in ONLINE


def was_in_place(record: AssignmentRecord, spec: WorkloadSpec) -> bool:
    """Return whether a replica was in order at its last report; its node may be offline by now."""
    if is_unseen(record):
        return False
    if record.state is AssignmentState.RUNNING:
        return not record.stop and (spec.health is None or record.healthy_ms is not None)
    return not record.stop and spec.mode is Mode.CRON and record.state is AssignmentState.PREPARING


def is_settled(
    record: AssignmentRecord, node: NodeRecord | None, *, wanted: bool = True, outdated: bool = False
) -> bool:
    """Return whether a replica needs no decision: it ended by itself, or may stay on its node."""
    if not wanted:
        return record.stop or not is_live(record)
    if record.state in ENDED_ITSELF:
        return not outdated
    if not is_live(record) or node is None or node.state in PAST or node.state is NodeState.DOWN:
        return False
    return record.stop or (not node.is_draining and not lacks_volume(record))


def is_same_home(before: NodeRecord | None, after: NodeRecord) -> bool:
    """Return whether a change of a node does not affect its replicas."""
    return before is not None and _home_state(before) == _home_state(after)


def _home_state(node: NodeRecord) -> tuple[bool, ...]:
    is_drained = node.availability is Availability.DRAINING
    return node.state in PAST, node.state is NodeState.DOWN, is_drained, bool(node.notice)
