"""Keeps the measurements of nodes of the last hour and the last week, in a limited amount of memory. Pure.

Each value has 16 bits. With more nodes there are fewer values per node, further apart. The values can be
taken out and restored.
"""

from __future__ import annotations

import math
from array import array
from collections.abc import Collection, Iterable, Sequence
from typing import Final, NamedTuple

from swarmlet.model.health import Reading

#: Most bytes for the values of all nodes together.
BUDGET: Final = 30_000_000
#: Seconds between two values, and the number of values, for the hour and for the week.
HOUR: Final = (10, 360)
WEEK: Final = (300, 2016)
_BYTES: Final = 2
_UNKNOWN: Final = 0xFFFF
#: Steps for each doubling of a size, which limit the error to a thirtieth of a percent.
_FINE: Final = 1300
_UNKNOWN_C: Final = -32768


class Values(NamedTuple):
    """The values of one time; ``None`` is unknown."""

    cpu_permille: float | None = None
    memory_permille: float | None = None
    temperature_c: float | None = None
    disk_free: float | None = None
    #: Bytes a second, both ways.
    network: float | None = None


_NOTHING: Final = Values()
_GAP: Final = array("H", [_UNKNOWN]) * len(_NOTHING)


class _Series:
    """The values of one node at equal intervals; the newest overwrite the oldest."""

    __slots__ = ("last", "length", "packed", "step")

    def __init__(self, step: int, length: int) -> None:
        self.step = step
        self.length = length
        #: The number of the newest value, which is its time in steps; 0 while there is no value.
        self.last = 0
        self.packed = array("H", [_UNKNOWN]) * (length * len(_NOTHING))

    def put(self, step_number: int, values: Values) -> None:
        self.put_packed(step_number, _pack(values))

    def put_packed(self, step_number: int, numbers: Sequence[int]) -> None:
        if self.last:
            for missed in range(max(self.last + 1, step_number - self.length + 1), step_number):
                self.packed[self.place(missed)] = _GAP
        self.packed[self.place(step_number)] = array("H", numbers)
        self.last = step_number

    def place(self, step_number: int) -> slice:
        offset = step_number % self.length * len(_NOTHING)
        return slice(offset, offset + len(_NOTHING))

    def read(self, first: int, last: int) -> list[Values]:
        """Return the values from one number to another, both included."""
        kept = range(max(1, self.last - self.length + 1), self.last + 1)
        return [
            self._at(step_number) if step_number in kept else _NOTHING
            for step_number in range(first, last + 1)
        ]

    def _at(self, step_number: int) -> Values:
        return _unpack(self.packed[self.place(step_number)])

    def halved(self) -> _Series:
        """Return a series over the same time with every second value.

        It only copies slices: the series of more than a thousand nodes are halved at once, on the event loop.
        """
        series, width = _Series(self.step * 2, self.length // 2), len(_NOTHING)
        series.last, kept = self.last // 2, series.packed
        end = self.place(self.last).stop
        pairs = (self.packed[end:] + self.packed[:end])[-2 * len(kept) :]  # the oldest first
        for column in range(width):
            kept[column::width] = pairs[width + column :: 2 * width]
        end = series.place(series.last).stop
        series.packed = kept[-end:] + kept[:-end]
        return series


class _NodeHistory:
    """The history of one node."""

    __slots__ = ("before", "hour", "week")

    def __init__(self, scale: int) -> None:
        self.hour = _Series(HOUR[0] * scale, HOUR[1] // scale)
        self.week = _Series(WEEK[0] * scale, WEEK[1] // scale)
        #: Time and network total of the last reading, to compute rates from totals since boot.
        self.before: tuple[float, int] | None = None


class History:
    """The values of all nodes. Times are Unix seconds."""

    def __init__(self, budget: int = BUDGET) -> None:
        self._budget = budget
        self._scale = 1
        #: The time of the first value.
        self.begun_s = math.inf
        self._courses: dict[str, _NodeHistory] = {}

    @property
    def step_s(self) -> int:
        """Return the seconds between two kept readings."""
        return HOUR[0] * self._scale

    def put(self, node_uid: str, now_s: float, reading: Reading) -> None:
        """Add a reading of a node."""
        course = self._course(node_uid, now_s)
        total_bytes = reading.net_rx + reading.net_tx
        values = _values(reading, _rate(course.before, now_s, total_bytes))
        course.before = now_s, total_bytes
        hour, week = course.hour, course.week
        step_number = int(now_s // hour.step)
        if step_number > hour.last:
            hour.put(step_number, values)
        finished = int(now_s // week.step) - 1
        if finished > week.last:
            ratio = week.step // hour.step
            week.put(finished, mean(hour.read(finished * ratio, (finished + 1) * ratio - 1)))

    def _course(self, node_uid: str, now_s: float) -> _NodeHistory:
        """Return the history of a node; one from the future, after a wrong clock, begins anew."""
        course = self._courses.get(node_uid)
        if course is None or course.week.last * course.week.step > now_s + course.week.step:
            course = self._courses[node_uid] = _NodeHistory(self._scale)
            self._fit()
        self.begun_s = min(self.begun_s, now_s)
        return course

    def finished(self, now_s: float) -> tuple[int, dict[str, Sequence[int]]]:
        """Return the time of the week's last finished step, and the packed values that nodes have of it."""
        step = WEEK[0] * self._scale
        number = int(now_s // step) - 1
        return number * step, _packed_at(number, ((uid, one.week) for uid, one in self._courses.items()))

    def current(self, now_s: float) -> tuple[int, dict[str, Sequence[int]]]:
        """Return the same for the current step of the hour."""
        number = int(now_s // self.step_s)
        hours = ((uid, course.hour) for uid, course in self._courses.items())
        return number * self.step_s, _packed_at(number, hours)

    def restore(self, node_uid: str, at_s: int, numbers: Sequence[int], *, week: bool = True) -> None:
        """Add packed values of :meth:`finished`, or else of :meth:`current`; the oldest first."""
        course = self._courses.get(node_uid) or self._course(node_uid, at_s)
        series, self.begun_s = course.week if week else course.hour, min(self.begun_s, at_s)
        if at_s // series.step > series.last:
            series.put_packed(at_s // series.step, numbers)

    def keep(self, node_uids: Collection[str]) -> None:
        """Remove the histories of all other nodes."""
        for removed_uid in self._courses.keys() - node_uids:
            del self._courses[removed_uid]

    def of(self, node_uid: str, now_s: float, *, week: bool = False) -> tuple[float, int, list[Values]]:
        """Return the time of the first value, the seconds between two, and the values, oldest first."""
        course = self._courses.get(node_uid) or _NodeHistory(self._scale)
        series = course.week if week else course.hour
        last = int(now_s // series.step) - week
        first = last - series.length + 1
        return first * series.step, series.step, series.read(first, last)

    def _fit(self) -> None:
        """Keep fewer values of each node once there are too many nodes."""
        bytes_per_node = (HOUR[1] + WEEK[1]) * len(_NOTHING) * _BYTES
        while (
            len(self._courses) * bytes_per_node // self._scale > self._budget and HOUR[1] // self._scale > 8
        ):
            self._scale *= 2
            for course in self._courses.values():
                course.hour, course.week = course.hour.halved(), course.week.halved()


def _packed_at(step_number: int, series: Iterable[tuple[str, _Series]]) -> dict[str, Sequence[int]]:
    """Return the packed values of the nodes whose newest step is this one, unless all are unknown."""
    newest = ((uid, one.packed[one.place(step_number)]) for uid, one in series if one.last == step_number)
    return {uid: numbers for uid, numbers in newest if numbers != _GAP}


def mean(values: Collection[Values]) -> Values:
    """Return the mean of the known values."""
    columns = ([value for value in column if value is not None] for column in zip(*values, strict=True))
    return Values(*(sum(column) / len(column) if column else None for column in columns))


def _rate(before: tuple[float, int] | None, now_s: float, total_bytes: int) -> float | None:
    """Return the bytes per second since the last reading; ``None`` when the node rebooted in between."""
    if before is None or now_s <= before[0] or total_bytes < before[1]:
        return None
    return (total_bytes - before[1]) / (now_s - before[0])


def _values(reading: Reading, network: float | None) -> Values:
    celsius = reading.temperature_centi
    return Values(
        cpu_permille=reading.cpu_permille,
        memory_permille=1000 * reading.memory_used / reading.memory_total if reading.memory_total else None,
        temperature_c=None if celsius == _UNKNOWN_C else celsius / 100,
        disk_free=reading.disk_free,
        network=network,
    )


def _pack(values: Values) -> list[int]:
    cpu, memory, celsius, disk, network = values
    return [
        _whole(cpu),
        _whole(memory),
        _whole(None if celsius is None else (celsius + 100) * 10),
        _whole(None if disk is None else math.log2(1 + disk) * _FINE),
        _whole(None if network is None else math.log2(1 + network) * _FINE),
    ]


def _whole(value: float | None) -> int:
    return _UNKNOWN if value is None else min(max(round(value), 0), _UNKNOWN - 1)


def _unpack(packed: array[int]) -> Values:
    cpu, memory, celsius, disk, network = (None if number == _UNKNOWN else number for number in packed)
    return Values(
        cpu,
        memory,
        None if celsius is None else round(celsius / 10 - 100, 1),
        None if disk is None else round(2 ** (disk / _FINE) - 1),
        None if network is None else round(2 ** (network / _FINE) - 1),
    )
