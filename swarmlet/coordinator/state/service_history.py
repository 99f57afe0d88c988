"""Keeps the CPU and memory usage of services for the last hour and the last week. Pure.

A history belongs to a service's name in its app, so it continues when the service is stopped and started.
Times are Unix seconds. Each service takes 17 kB.
"""

import math
import struct
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.rollout import Dropped
from swarmlet.model.states import AssignmentState
from swarmlet.model.usage import NodeUsage
from swarmlet.model.workload import keeps_running

#: Seconds between two values, and the number of values, for the hour and for the week.
HOUR: Final = (30, 120)
WEEK: Final = (300, 2016)
#: The most services that have a history; the ones that were deployed first get one.
MOST_SERVICES: Final = 1000
#: The most nodes that are asked in each step of the hour. With more nodes a step lasts several times as long.
_NODES_PER_STEP: Final = 200
_SCALES: Final = (1, 2, 5, 10)
#: Above this, a node's number is not a measurement.
_MOST_VALUE: Final = 1e18
_PAIR: Final = struct.Struct("<2f")
_GAP: Final = _PAIR.pack(math.nan, math.nan)

#: The app of a service, and its name there.
Key = tuple[str, str]


class Usage(NamedTuple):
    """The usage of all replicas of a service: 1000 permille is one core, and memory is in bytes."""

    cpu_permille: float | None = None
    memory_used: float | None = None


class Measured(msgspec.Struct, frozen=True, array_like=True, tag="measured"):
    """The usage of services at one time, each with its key and the creation time of its workload."""

    at_s: int
    services: tuple[tuple[Key, int, Usage], ...]


class Saved(msgspec.Struct, frozen=True, array_like=True, tag="saved"):
    """The whole history of one service; a span is the number of its newest step, and its values."""

    key: Key
    created_ms: int
    hour: tuple[int, bytes]
    week: tuple[int, bytes]


class _Series:
    """Values at equal intervals; the newest overwrite the oldest. A step's number is its time in steps."""

    __slots__ = ("last", "length", "packed")

    def __init__(self, length: int, last: int = 0, packed: bytes = b"") -> None:
        self.length, self.last = length, last
        self.packed = bytearray(packed if len(packed) == length * _PAIR.size else _GAP * length)

    def put(self, number: int, usage: Usage) -> None:
        if abs(number - self.last) >= self.length:
            self.packed = bytearray(_GAP * self.length)
        else:  # steps without a value, or those of a clock that was ahead
            for unknown in range(min(self.last, number) + 1, max(self.last, number) + 1):
                self._set(unknown, Usage())
        self._set(number, usage)
        self.last = number

    def _set(self, number: int, usage: Usage) -> None:
        values = (math.nan if value is None else value for value in usage)
        _PAIR.pack_into(self.packed, number % self.length * _PAIR.size, *values)

    def at(self, number: int) -> Usage:
        if not 0 <= self.last - number < self.length:
            return Usage()
        values = _PAIR.unpack_from(self.packed, number % self.length * _PAIR.size)
        return Usage(*(value if math.isfinite(value) else None for value in values))

    def mean(self, first: int, count: int) -> Usage:
        columns = zip(*map(self.at, range(first, first + count)), strict=True)
        known = ([value for value in column if value is not None] for column in columns)
        return Usage(*(sum(column) / len(column) if column else None for column in known))


class _Course(NamedTuple):
    #: The creation time of the workload with which the history began.
    created_ms: int
    hour: _Series
    week: _Series


class ServiceHistory:
    """The histories of all services."""

    def __init__(self) -> None:
        #: The number of steps of the hour from one measurement to the next.
        self.scale = 1
        self._courses: dict[Key, _Course] = {}

    def add(self, record: Measured | Saved) -> None:
        """Add a measurement, or a history from :meth:`saved`."""
        if isinstance(record, Saved):
            hour, week = _Series(HOUR[1], *record.hour), _Series(WEEK[1], *record.week)
            self._courses[record.key] = _Course(record.created_ms, hour, week)
            return
        ratio, number = WEEK[0] // HOUR[0], record.at_s // WEEK[0]
        for key, created_ms, usage in record.services:
            if key not in self._courses:
                self._courses[key] = _Course(created_ms, _Series(HOUR[1]), _Series(WEEK[1]))
            _, hour, week = self._courses[key]
            hour.put(record.at_s // HOUR[0], usage)
            week.put(number, hour.mean(number * ratio, ratio))

    def saved(self) -> list[Saved]:
        """Return all histories for storing."""
        return [
            Saved(key, created_ms, (hour.last, bytes(hour.packed)), (week.last, bytes(week.packed)))
            for key, (created_ms, hour, week) in self._courses.items()
        ]

    def prune(self, cluster: ClusterState, running: Iterable[Key]) -> bool:
        """Delete the histories of removed services; return whether there were any.

        Stopped services also lose theirs, the oldest first, if the ``running`` ones need the room.
        """
        courses, needed = self._courses, set(running)
        gone = {key for key, course in courses.items() if _is_removed(cluster, key, course.created_ms)}
        stopped = sorted(courses.keys() - needed - gone, key=lambda key: -courses[key].week.last)
        gone.update(stopped[max(0, MOST_SERVICES - len(needed)) :])
        for key in gone:
            del courses[key]
        return bool(gone)

    def of(
        self, cluster: ClusterState, row: WorkloadRecord, now_s: int, *, week: bool
    ) -> tuple[int, int, list[Usage]]:
        """Return the time of the first value, the seconds between two, and the values, oldest first.

        ``cluster`` may be a user's section; the user gets nothing of earlier services outside it.
        """
        (step_s, length), count = (WEEK, 1) if week else (HOUR, self.scale)
        first = (now_s // (step_s * count) + 1) * count - length
        numbers, key = range(first, first + length, count), key_of(row)
        course, values = self._courses.get(key), [Usage()] * len(numbers)
        if course and keeps_running(row.spec) and not _is_removed(cluster.whole, key, course.created_ms):
            series, since_s = course.week if week else course.hour, _visible_since_s(cluster, key)
            values = [series.mean(at, count) if at * step_s >= since_s else Usage() for at in numbers]
        return first * step_s, step_s * count, values


def key_of(row: WorkloadRecord) -> Key:
    """Return the key of a workload's history."""
    return row.spec.app, row.spec.own_name


def _is_removed(cluster: ClusterState, key: Key, created_ms: int) -> bool:
    """Return whether a service was removed since the workload of that time, even if it was deployed anew."""
    rows = [cluster.workloads[item] for item in cluster.names.of(*key)]
    return not rows or any(
        row.rollout.dropped is Dropped.REMOVED and row.created_ms >= created_ms for row in rows
    )


def _visible_since_s(cluster: ClusterState, key: Key) -> float:
    visible = cluster.names.of(*key)
    hidden = [cluster.whole.workloads[item].created_ms for item in cluster.whole.names.of(*key) - visible]
    if not hidden:
        return 0
    created = (cluster.workloads[item].created_ms for item in visible)
    return min((at_ms for at_ms in created if at_ms > max(hidden)), default=math.inf) / 1000


# ---- measurements


class Service(NamedTuple):
    """A service, and its running replicas on nodes that can be asked."""

    row: WorkloadRecord
    replicas: Sequence[AssignmentRecord]


def running_services(cluster: ClusterState, askable: Iterable[str]) -> list[Service]:
    """Return the services that have running replicas on the ``askable`` nodes."""
    nodes, found = set(askable), []
    for row in cluster.listed.values():
        if not row.stopping and keeps_running(row.spec):
            on_nodes = (one for one in cluster.latest(row.workload_id).values() if one.node_uid in nodes)
            if replicas := [one for one in on_nodes if one.state is AssignmentState.RUNNING]:
                found.append(Service(row, replicas))
    return sorted(found, key=lambda service: service.row.created_ms)[:MOST_SERVICES]


def scale_for(nodes: int) -> int:
    """Return the number of steps of the hour from one measurement of so many nodes to the next."""
    return next((scale for scale in _SCALES if nodes <= scale * _NODES_PER_STEP), _SCALES[-1])


class _Total(NamedTuple):
    """The CPU seconds of a replica since its last restart, at a time of its node's clock."""

    at_s: float
    cpu_s: float
    restarts: int


class Meter:
    """Turns the nodes' totals of CPU time into the usage since the previous measurement."""

    def __init__(self) -> None:
        self._at_ms: int | None = None
        self._totals: dict[str, _Total] = {}

    def measure(self, at_ms: int, services: Iterable[Service], answers: Mapping[str, NodeUsage]) -> Measured:
        """Return the usage of services; it is unknown for one with a replica that is not in ``answers``."""
        reported = {
            (node_uid, used.assignment_id): (answer.at_s, used)
            for node_uid, answer in answers.items()
            for used in answer.replicas
            if 0 <= used.cpu_s < _MOST_VALUE and 0 <= used.memory_mb < _MOST_VALUE
        }
        totals, measured = {}, []
        for row, replicas in services:
            shares, memory = [], []
            for replica in replicas:
                if found := reported.get((replica.node_uid, replica.assignment_id)):
                    at_s, used = found
                    total = totals[replica.assignment_id] = _Total(at_s, used.cpu_s, replica.restarts)
                    shares.append(self._permille(replica, total, at_ms))
                    memory.append(used.memory_mb * 1e6)
            if len(memory) == len(replicas):
                cpu = None if None in shares else sum(filter(None, shares))
                measured.append((key_of(row), row.created_ms, Usage(cpu, sum(memory))))
        self._at_ms, self._totals = at_ms, totals
        return Measured(at_ms // 1000, tuple(measured))

    def _permille(self, replica: AssignmentRecord, total: _Total, at_ms: int) -> float | None:
        if before := self._totals.get(replica.assignment_id):
            seconds = total.at_s - before.at_s
            cpu_s = total.cpu_s - (before.cpu_s if total.restarts == before.restarts else 0)
        elif self._at_ms is not None and replica.created_ms >= self._at_ms:
            seconds, cpu_s = (at_ms - self._at_ms) / 1000, total.cpu_s  # it was placed in this step
        else:
            return None
        return 1000 * cpu_s / seconds if seconds >= 1 and cpu_s >= 0 else None
