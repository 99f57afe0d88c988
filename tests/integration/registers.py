"""People who write and read registers in bad weather, and whether one order explains what they were told.

A label of a node is a register. Whoever gets no answer may have written all the same.
"""

from __future__ import annotations

import bisect
import itertools
import math
import random
import secrets
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any, NamedTuple, Self

from tests.integration.asking import requested

#: What a register holds that nobody has written.
NOTHING = ""
#: Refusals that say for certain that nothing was written.
_NOT_WRITTEN = frozenset({"SWL-721", "SWL-722"})


class Act(NamedTuple):
    """Somebody wrote or read a value between two moments; ``answered`` is infinite where nobody knows."""

    value: str
    writes: bool
    asked: float
    answered: float


def wrote(value: str, asked: float, answered: float) -> Act:
    """Return the writing of a value."""
    return Act(value, writes=True, asked=asked, answered=answered)


def saw(value: str, asked: float, answered: float) -> Act:
    """Return the reading of a value."""
    return Act(value, writes=False, asked=asked, answered=answered)


def contradiction(acts: Iterable[Act]) -> str | None:
    """Return why no order of the acts on one register explains what was read; ``None`` where one does.

    Every value is written once. Then there is an order if and only if no value was read before it was
    written, no two had to stand at one moment, and none had to come and go while another one stood (Gibbons
    and Korach, "Testing Shared Memories", 1997).
    """
    written = {NOTHING: wrote(NOTHING, -math.inf, -math.inf)}
    reads: dict[str, list[Act]] = defaultdict(list)
    for act in acts:
        if act.writes:
            written[act.value] = act
        else:
            reads[act.value].append(act)
    for value, readers in reads.items():
        if value not in written:
            return f"{value!r} was read, and nobody wrote it"
        if any(one.answered < written[value].asked for one in readers):
            return f"{value!r} was read before it was written"
    spans = []
    for value, write in written.items():
        about = [write, *reads[value]]
        spans.append((min(one.answered for one in about), max(one.asked for one in about), value))
    stood = sorted(span for span in spans if span[0] < span[1])
    for (_, until, one), (since, _, other) in itertools.pairwise(stood):
        if since < until:
            return f"{one!r} and {other!r} stood at one time"
    for last, first, value in spans:
        if last >= first:  # it may have stood for a moment only, somewhere between these two
            over = bisect.bisect_left(stood, (first,)) - 1
            if over >= 0 and last < stood[over][1]:
                return f"{value!r} came and went while {stood[over][2]!r} stood"
    return None


class People:
    """Threads that write and read labels of a node, through any coordinator, for a ``with`` block."""

    #: Seconds for which a request waits for its answer.
    TIMEOUT_S = 10.0

    def __init__(self, places: Sequence[Path], node: str, registers: int = 3) -> None:
        self._places = places
        #: The longest pause of a thread between two requests, in seconds.
        self.pause_s = 0.2
        self._path = f"/v1/nodes/{node}"
        self._lock = threading.Lock()
        self._over = threading.Event()
        self.acts: dict[str, list[Act]] = defaultdict(list)
        self.answers: Counter[str] = Counter()
        #: When the last write was acknowledged, and the longest time without one.
        self.gap_s, self._acknowledged = 0.0, math.nan
        works = [work for number in range(registers) for work in self._works(f"r{number}")]
        self._threads = [threading.Thread(target=self._work, args=work, daemon=True) for work in works]

    def _works(self, register: str) -> list[tuple[Any, str, Sequence[Path]]]:
        """Return the threads of a register: the action, the register, and the coordinators to ask."""
        return [(act, register, self._places) for act in (self._write, self._write, self._read)]

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        """Stop writing and reading."""
        self._over.set()
        for thread in self._threads:
            thread.join(30)

    def contradictions(self) -> dict[str, str]:
        """Return the registers whose answers no order explains, and why."""
        found = {register: contradiction(acts) for register, acts in self.acts.items()}
        return {register: why for register, why in found.items() if why is not None}

    def _work(self, act: Any, register: str, places: Sequence[Path]) -> None:
        dice = random.Random()
        while not self._over.wait(dice.uniform(0.1, 1) * self.pause_s):
            act(register, dice.choice(places))

    def _write(self, register: str, place: Path) -> None:
        value = secrets.token_hex(6)
        asked = time.monotonic()
        code = requested(
            place, "PATCH", f"{self._path}/labels", {"labels": {register: value}}, self.TIMEOUT_S
        )[0]
        now = time.monotonic()
        with self._lock:
            self.answers[f"write {code}"] += 1
            if code == "taken":
                self.gap_s = max(self.gap_s, now - self._acknowledged)
                self._acknowledged = now
            if code not in _NOT_WRITTEN and code != "nobody there":
                self.acts[register].append(wrote(value, asked, now if code == "taken" else math.inf))

    def _read(self, register: str, place: Path) -> None:
        asked = time.monotonic()
        code, node = requested(place, "GET", self._path, timeout_s=self.TIMEOUT_S)
        now = time.monotonic()
        with self._lock:
            self.answers[f"read {code}"] += 1
            if code == "taken":
                value = node["labels"].get(register, NOTHING)
                self.acts[register].append(saw(value, asked, now))
