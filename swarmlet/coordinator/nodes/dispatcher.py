"""Decides which assignments to send to a connected node, and in which order. Pure.

The store counts the generations of the desired state. A session begins with a snapshot. After that only
changes are sent, each with the generation it builds on, so that a node that missed a change requests a
snapshot (:class:`~swarmlet.link.messages.Resync`). Messages arrive at least once and take effect once,
because every assignment is identified by (assignment_id, epoch) (N2).

A slow line takes minutes for the snapshot of a node with many replicas. So a snapshot continues where the
line was full, and later changes follow it. Replicas to stop are sent between its parts, as a change on top of
the node's generation, which stays the same.

Ended replicas stay listed for a while, as ones to stop. A node keeps the output of listed replicas, and would
run a forgotten one again if it were listed as wanted.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from functools import cache, partial
from itertools import islice
from types import MappingProxyType
from typing import NamedTuple, TypeVar

from msgspec import UNSET, UnsetType, msgpack
from msgspec.structs import replace

from swarmlet.coordinator.feasibility.facts import may_queue, tasks_at_once
from swarmlet.coordinator.feasibility.filters import MOST_REPLICAS
from swarmlet.coordinator.host.time_zones import scheduled
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.daemon_homes import is_health_awaited, list_awaited
from swarmlet.coordinator.state.dependencies import Dependencies
from swarmlet.coordinator.state.devices import list_switches
from swarmlet.coordinator.state.instances import list_unstopped
from swarmlet.coordinator.state.kept_containers import hands_over, keeps_container
from swarmlet.coordinator.store.apply.recovery import has_lineage
from swarmlet.link.messages import MOST_ASSIGNMENTS, Desired, Switch
from swarmlet.model.agent_facts import UNISOLATED
from swarmlet.model.assignment_size import PART_BYTES, fits, size_of
from swarmlet.model.pulls import Pulled
from swarmlet.model.records import AssignmentRecord, InstanceId, WorkloadRecord
from swarmlet.model.spec import AwaitedDaemon, ImageHealth, Mode, StartOrder
from swarmlet.model.states import TERMINAL, AssignmentState
from swarmlet.model.workload import Assignment, Lineage, host_paths, published_targets, with_digests

#: Most messages of a change; a larger one is sent as a snapshot, as a node writes its journal after each.
MOST_CHANGES = 32
#: Limits of the ended replicas that stay listed on a node: their age in milliseconds, and their number.
KEPT_MS = 3_600_000
KEPT_MOST = MOST_ASSIGNMENTS - MOST_REPLICAS


Send = Callable[[Desired], bool]
_Named = TypeVar("_Named", Assignment, str)


class Wanted(NamedTuple):
    """A node's assignments of one generation, by id; ``stops`` are those that it still has to stop.

    ``made_of`` has the record of each assignment that is valid until its record changes. ``switches``
    go with every message.
    """

    generation: int
    assignments: Mapping[str, Assignment]
    stops: Collection[str] = ()
    made_of: Mapping[str, AssignmentRecord] = MappingProxyType({})
    switches: tuple[Switch, ...] | UnsetType = UNSET

    @property
    def room(self) -> int:
        """The bytes that a message has for assignments."""
        return PART_BYTES - (len(msgpack.encode(self.switches)) if self.switches else 0)

    def is_news(self, before: Assignment | None, assignment: Assignment) -> bool:
        """Return whether to send ``assignment`` to a node that has ``before``, unless it reported the end."""
        has_ended = assignment.stop and assignment.assignment_id not in self.stops
        return before is None or (before is not assignment and before != assignment and not has_ended)


def wanted(cluster: ClusterState, node_uid: str, now_ms: int, before: Wanted | None = None) -> Wanted:
    """Return a node's assignments: those to run, and ended ones whose output it should keep.

    Args:
        cluster: The cluster state.
        node_uid: The node.
        now_ms: Unix milliseconds.
        before: The previous result for this session, to reuse unchanged assignments.
    """
    kept = [
        record
        for record in cluster.ended_on(node_uid)
        if record.state is not AssignmentState.LOST and now_ms - record.state_since_ms <= KEPT_MS
    ]
    kept.sort(key=lambda record: (-record.state_since_ms, record.assignment_id))
    live = sorted(cluster.live_on(node_uid), key=lambda record: record.assignment_id)
    records = [*live, *kept[:KEPT_MOST]]
    if not records:
        return Wanted(cluster.generations.get(node_uid, 0), {}, {}.keys(), {})
    made_of, reused = ({}, {}) if before is None else (before.made_of, before.assignments)
    application = cache(partial(Dependencies, cluster))
    assignments = {
        record.assignment_id: reused[record.assignment_id]
        if made_of.get(record.assignment_id) is record
        else _with_order(cluster, _assignment(cluster, record, now_ms), record, application)
        for record in records
    }
    stops = {record.assignment_id: None for record in live if assignments[record.assignment_id].stop}
    # The times of a cron workload are computed again each time, and so is what a new replica waits for.
    unchanged = {
        record.assignment_id: record
        for record in records
        if assignments[record.assignment_id].spec.schedule is None
        and not (assignments[record.assignment_id].order and record.state is AssignmentState.ASSIGNED)
    }
    return Wanted(
        cluster.generations.get(node_uid, 0),
        assignments,
        stops.keys(),
        unchanged,
        list_switches(cluster, node_uid) or UNSET,
    )


def _assignment(cluster: ClusterState, record: AssignmentRecord, now_ms: int) -> Assignment:
    spec, needed = cluster.sent_spec_and_permissions(record)
    stored = cluster.version(record.workload_id, record.version).spec
    if spec.image is not None:
        pulled = stored.pulled
        if pulled and pulled.since_ms and pulled.holds_for(record.created_ms):
            spec = with_digests(spec, pulled, own=True)
        if pulled and pulled.late_steps and record.created_ms >= pulled.steps_since_ms:
            spec = with_digests(spec, Pulled(steps=pulled.late_steps), own=False)
    if spec.schedule is not None:
        requested_s = cluster.workloads[record.workload_id].rollout.asked
        spec = scheduled(spec, now_ms, _since(cluster, record), requested_s)
    # A node stops the replicas whose permission its owner has withdrawn.
    is_permitted = needed <= cluster.agent_of(record.node_uid).facts
    stop = not is_permitted or record.stop or record.state in TERMINAL
    member = cluster.groups.find(record.node_uid) if not stop and may_queue(stored) else None
    return Assignment(
        assignment_id=record.assignment_id,
        workload_id=record.workload_id,
        replica=record.replica,
        epoch=record.epoch,
        spec=spec,
        stop=stop,
        published=published_targets(stored) or UNSET,
        kept=stored.logs is not None or UNSET,
        at_once=UNSET if member is None else tasks_at_once(member[1].facts),
        siblings=_list_siblings(cluster, record.node_uid, cluster.workloads[record.workload_id].instance)
        or UNSET,
        host_paths=host_paths(stored) or UNSET,
        file_capabilities=(stored.container and stored.container.file_capabilities) or UNSET,
        engine_privileges=bool(stored.privileges) or UNSET,
        keeps_container=keeps_container(stored) or UNSET,
        hands_over=(record.stop and is_permitted and hands_over(cluster, record)) or UNSET,
        lineage=_trace_lineage(cluster.workloads[record.workload_id], record.version),
    )


def _list_siblings(cluster: ClusterState, node_uid: str, instance_id: InstanceId) -> tuple[str, ...]:
    """Return the names of an app's workloads, if the node needs them because it cannot isolate processes."""
    if not instance_id or UNISOLATED not in cluster.agent_of(node_uid).facts:
        return ()
    return tuple(sorted(row.spec.name for row in list_unstopped(cluster, instance_id)))


def _trace_lineage(row: WorkloadRecord, version: int) -> Lineage | UnsetType:
    """Return the place of a version in its workload's history; a task without lasting data has none."""
    if not has_lineage(row.spec):
        return UNSET
    if (restored := row.rollout.restored) is None or row.stopping:
        return Lineage(row.created_ms, version)
    return Lineage(row.created_ms, version, restored.restore, restored.version)


def _with_order(
    cluster: ClusterState,
    assignment: Assignment,
    record: AssignmentRecord,
    application: Callable[[InstanceId], Dependencies],
) -> Assignment:
    """Return an assignment with its ``order``, if it has a place in the order of its application."""
    if assignment.stop:
        return assignment
    spec, order = cluster.version(record.workload_id, record.version).spec, None
    workload = cluster.workloads[record.workload_id]
    if spec.together and (spec.together.after or spec.together.image_health):
        order = application(workload.instance).start_order(
            replace(workload, spec=spec, version=record.version)
        )
    elif spec.mode is Mode.DAEMON and spec.app:
        order = StartOrder(image_health=ImageHealth() if is_health_awaited(cluster, workload) else None)
    if spec.after:
        rows = list_awaited(cluster, workload.instance, spec, record.node_uid)
        awaited = {row.spec.own_name: AwaitedDaemon(row.spec.name, when) for row, when in rows}
        order = replace(order or StartOrder(), daemons=awaited)
    if order is None:
        return assignment
    ordered = replace(assignment, order=order)
    return ordered if fits(ordered) else assignment


def _since(cluster: ClusterState, record: AssignmentRecord) -> int:
    """Return the Unix second from which a replica runs its cron jobs: the end of its predecessor."""
    records = (other for other in cluster.of_workload(record.workload_id) if other.replica == record.replica)
    before = next((other for other in records if other.epoch < record.epoch), None)
    began_ms = cluster.workloads[record.workload_id].created_ms if before is None else before.state_since_ms
    return began_ms // 1000


class _Snapshot:
    """A snapshot that is being sent; each part has the assignments as they are when it is sent."""

    def __init__(self, desired: Wanted) -> None:
        self.generation = desired.generation
        self.names = list(islice(desired.assignments, MOST_ASSIGNMENTS))
        self.at = 0
        self.parts = 0
        self.sent: dict[str, Assignment] = {}

    def next(self, desired: Wanted) -> tuple[Desired, int]:
        """Return the next part, and the index at which the following part begins."""
        rest = self.names[self.at :]
        part = _fitting(
            (desired.assignments[name] for name in rest if name in desired.assignments), desired.room
        )
        last_id = part[-1].assignment_id if part else None
        index = len(self.names) if last_id is None else self.names.index(last_id, self.at) + 1
        has_more = any(name in desired.assignments for name in self.names[index:])
        number = self.parts + 1
        message = Desired(self.generation, 0, full=True, assignments=part, more=has_more, part=number)
        return replace(message, switches=desired.switches), index


class Dispatch:
    """The assignments that the coordinator has sent to one node in one session."""

    __slots__ = ("_base", "_node_state", "_sent_generation", "_snapshot", "_stopped", "_switches", "latest")

    def __init__(self) -> None:
        #: The last computed assignments; with thousands of replicas computing them takes a while.
        self.latest: Wanted | None = None
        #: The generation that the node will have applied when it reads the next message.
        self._base = 0
        #: The assignments that the node will have then; ``None`` until a whole snapshot was sent.
        self._node_state: dict[str, Assignment] | None = None
        #: The generation that was sent completely.
        self._sent_generation: int | None = None
        self._snapshot: _Snapshot | None = None
        self._stopped: set[str] = set()
        #: The switches that the node was told of last.
        self._switches: tuple[Switch, ...] | UnsetType = UNSET

    @property
    def is_due(self) -> bool:
        """Return whether the node still waits for a snapshot, or for the rest of one."""
        return self._node_state is None

    def greeted(self, generation: int) -> None:
        """Record the generation that the node has applied."""
        self._base = generation

    def restart(self, generation: int) -> None:
        """Start a snapshot again, because a node that has applied ``generation`` requested one."""
        self._base = generation
        self._node_state = self._snapshot = None
        self._stopped.clear()

    def send_changes(self, desired: Wanted, send: Send) -> None:
        """Send the node what it lacks of ``desired`` while there is room; call it again when there is more.

        Args:
            desired: The assignments that the node should have.
            send: Queues a message; returns false when there is no room for it.
        """
        has_room = True
        while has_room and (self._node_state is None or self._sent_generation != desired.generation):
            has_room = (
                self._send_part(desired, send)
                if self._node_state is None
                else self._send_change(desired, self._node_state, send)
            )

    # ---- a snapshot

    def _send_part(self, desired: Wanted, send: Send) -> bool:
        """Send one message of a snapshot; return false when there was no room."""
        snapshot = self._snapshot = self._snapshot or _Snapshot(desired)
        part, index = snapshot.next(desired)
        if part.more and not self._stopped.issuperset(desired.stops):
            return self._send_stops(desired, send)
        if not send(part):
            return False
        snapshot.at, snapshot.parts = index, snapshot.parts + 1
        snapshot.sent.update((assignment.assignment_id, assignment) for assignment in part.assignments)
        if not part.more:
            self._node_state, self._base, self._snapshot = snapshot.sent, snapshot.generation, None
            self._switches = desired.switches
            self._sent_generation = None  # later changes, and assignments beyond the limit, follow
            self._stopped.clear()
        return True

    def _send_stops(self, desired: Wanted, send: Send) -> bool:
        """Send the replicas to stop before the next part."""
        unsent = (desired.assignments[name] for name in desired.stops if name not in self._stopped)
        stops = _fitting(unsent, desired.room)
        if not send(
            Desired(self._base, self._base, full=False, assignments=stops, switches=desired.switches)
        ):
            return False
        self._stopped.update(assignment.assignment_id for assignment in stops)
        return True

    # ---- changes

    def _send_change(self, desired: Wanted, node_state: dict[str, Assignment], send: Send) -> bool:
        """Send one change, stops first; return false when there was no room."""
        changed = [
            assignment
            for name, assignment in desired.assignments.items()
            if desired.is_news(node_state.get(name), assignment)
        ]
        removed = [name for name in node_state if name not in desired.assignments]
        if size_of(changed) + size_of(removed) > MOST_CHANGES * PART_BYTES:
            self._node_state = None
            return True
        if not changed and not removed and desired.switches == self._switches:
            self._sent_generation = desired.generation
            return True
        changed.sort(key=lambda assignment: not assignment.stop)
        part = _fitting(changed, desired.room)
        removed_ids = _fitting(removed, desired.room - size_of(part), is_empty=not part)
        is_complete = len(part) == len(changed) and len(removed_ids) == len(removed)
        # The node keeps its old generation until the change is complete: before that it is not up to date.
        generation = desired.generation if is_complete else self._base
        change = Desired(generation, self._base, full=False, assignments=part, removed=removed_ids)
        if not send(replace(change, switches=desired.switches)):
            return False
        self._base, self._switches = generation, desired.switches
        node_state.update((assignment.assignment_id, assignment) for assignment in part)
        for name in removed_ids:
            del node_state[name]
        if is_complete:
            self._sent_generation = desired.generation
        return True


def _fitting(values: Iterable[_Named], room: int, *, is_empty: bool = True) -> tuple[_Named, ...]:
    """Return the first values that fit into ``room`` bytes; at least one if their message ``is_empty``."""
    fitting: list[_Named] = []
    for value in values:
        room -= size_of((value,))
        if room < 0 and (fitting or not is_empty):
            break
        fitting.append(value)
    return tuple(fitting)
