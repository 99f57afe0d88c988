"""How things are timed: repeated, paired, medians. What a measurement is given and what it gives."""

from __future__ import annotations

import os
import signal
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import msgspec

from tests.integration.harness import TODAY, Programs, World

#: A ratio stands when its median is known within this share.
_SETTLED = 0.1
#: The beginning of a figure that measures only the part of another one which cannot be left out.
FLOOR = "floor: "


class Figure(msgspec.Struct):
    """One measured line of the report.

    ``bar`` is what the design asks for and ``met`` whether it was reached; ``None`` where it names none.
    ``value`` is ``None`` for what could not be measured here; ``note`` says why, or how it was done.
    ``ratio_range`` is the spread of a ratio that did not stand within a tenth, ``by_pip`` the value of an
    installation by pip.
    """

    what: str
    value: float | None
    unit: str
    peer: str = ""
    peer_value: float | None = None
    ratio: float | None = None
    bar: str = ""
    met: bool | None = None
    note: str = ""
    ratio_range: tuple[float, float] | None = None
    by_pip: float | None = None


class Plan(NamedTuple):
    """What a measurement is given: how thorough to be, and a directory of its own that is removed.

    ``trial`` makes a quick run as small as can be: it shows that a measurement works, no more.
    """

    quick: bool
    directory: Path
    trial: bool = False
    programs: Programs = TODAY

    def pick(self, full: int, quick: int, trial: int | None = None) -> int:
        """Return the number for this kind of run; a trial takes the quick one unless it has its own."""
        if self.trial and trial is not None:
            return trial
        return quick if self.quick else full

    def world(self, name: str) -> World:
        """Return a new cluster's world under the directory; the caller ends it."""
        directory = self.directory / name
        directory.mkdir(parents=True)
        world = World(directory)
        # Forked programs start faster than installed ones, and share memory: good enough for a trial only.
        world.forks = self.trial
        world.of_cluster = world.of_devices = self.programs
        return world


class OverdueError(KeyboardInterrupt):
    """A measurement took too long. Code that catches errors, asyncio too, lets an interruption pass."""


@contextmanager
def limited(seconds: float) -> Iterator[None]:
    """Interrupt a block that takes too long, and again each minute while it ends what it started.

    Raises:
        OverdueError: The block was not done after so many seconds.
    """

    def interrupt(_signal: int, _frame: object) -> None:
        raise OverdueError(f"it was not done after {seconds:g} s")

    before = signal.signal(signal.SIGALRM, interrupt)
    signal.setitimer(signal.ITIMER_REAL, seconds, 60)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


def rate(work: Callable[[], int], *, seconds: float = 1.0) -> float:
    """Return how many units a second of this process' processor time ``work`` does.

    ``work`` returns the units of one call. Time in which others had the core does not count.
    """
    work()
    done = 0
    began = time.process_time()
    while (spent := time.process_time() - began) < seconds:
        done += work()
    return done / spent


def paired(plan: Plan, ours: Callable[[], int], peer: Callable[[], int]) -> tuple[float, float, float]:
    """Return the median rates of both and the median of the ratios, measured in turn."""
    seconds = plan.pick(400, 400, 1) / 1000
    pairs = [(rate(ours, seconds=seconds), rate(peer, seconds=seconds)) for _ in range(plan.pick(5, 2, 1))]
    return (
        statistics.median(one for one, _ in pairs),
        statistics.median(other for _, other in pairs),
        statistics.median(one / other for one, other in pairs),
    )


def in_turn(plan: Plan, ours: Callable[[], float], peer: Callable[[], float]) -> list[tuple[float, float]]:
    """Measure both in turn after one round to warm up, until their ratio stands or the rounds are used up."""
    if not plan.trial:
        ours(), peer()
    pairs = [(ours(), peer()) for _ in range(plan.pick(9, 3, 1))]
    while len(pairs) < plan.pick(41, 5, 1) and not is_settled([one / other for one, other in pairs]):
        pairs.append((ours(), peer()))
    return pairs


def is_settled(values: Sequence[float]) -> bool:
    """Return whether the 95 % confidence interval of the median lies within a tenth of it."""
    ordered, middle = sorted(values), statistics.median(values)
    outside = max(0, int(len(values) / 2 - 0.98 * len(values) ** 0.5))  # ranks, by the binomial distribution
    return ordered[outside] >= middle * (1 - _SETTLED) and ordered[-1 - outside] <= middle * (1 + _SETTLED)


def compared(
    what: str,
    pairs: Sequence[tuple[float, float]],
    unit: str,
    peer: str,
    *,
    at_most: float | None = None,
    note: str,
) -> Figure:
    """Return the figure of pairs that were measured in turn; ``at_most`` is the bar for their ratio."""
    ours, theirs = zip(*pairs, strict=True)
    ratios = [one / other for one, other in pairs]
    ratio = statistics.median(ratios)
    return Figure(
        what,
        statistics.median(ours),
        unit,
        peer=peer,
        peer_value=statistics.median(theirs),
        ratio=ratio,
        ratio_range=None if is_settled(ratios) else (min(ratios), max(ratios)),
        bar="" if at_most is None else f"{at_most:g}x",
        met=None if at_most is None else ratio <= at_most,
        note=f"{note}; ours: {spread(ours, unit)}; the peer: {spread(theirs, unit)}",
    )


def synced(directory: Path, count: int) -> float:
    """Return the seconds of so many small writes to one file, each synced to the disk."""
    began = time.perf_counter()
    with os.fdopen(os.open(directory / "synced", os.O_WRONLY | os.O_CREAT), "wb", buffering=0) as file:
        for _ in range(count):
            file.write(b".")
            os.fdatasync(file.fileno())
    return time.perf_counter() - began


def quantile(values: Sequence[float], share: float) -> float:
    """Return a quantile of what was measured (nearest rank)."""
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(share * len(ordered)))]


def spread(values: Sequence[float], unit: str, scale: float = 1.0) -> str:
    """Return how many values there were, and the least and the greatest of them, in words."""
    least, most = min(values) * scale, max(values) * scale
    return f"{len(values)} runs, {least:.4g} to {most:.4g} {unit}"
