"""Watches a journey: a visitor who never asks the product, and beside it what the product claims."""

from __future__ import annotations

import contextlib
import http.client
import json
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

from tests.integration.journeys import app
from tests.integration.journeys.plan import Journey

#: Seconds within which a schedule for every minute has written again.
_TICK_S = 80


class Answer(NamedTuple):
    """What the store says of itself; for a schedule, ``version`` is that of the last run."""

    version: int
    start: str
    setting: str
    pages: str
    records: frozenset[str]


class Visit(NamedTuple):
    """One request, which tried to write ``record``; without an answer it failed."""

    at: float
    record: str
    answer: Answer | None
    works: bool


class Claim(NamedTuple):
    """What the product said at one time: the summaries of ``problems``, and what ``ps`` shows as wrong."""

    at: float
    problems: tuple[str, ...]
    marked: tuple[str, ...]


class Message(NamedTuple):
    at: float
    title: str
    text: str


@dataclass
class Timeline:
    visits: list[Visit] = field(default_factory=list)
    claims: list[Claim] = field(default_factory=list)
    messages: list[Message] = field(default_factory=list)
    #: The times during which a user has stopped the app.
    pauses: list[tuple[float, float]] = field(default_factory=list)
    #: The times from the deployment of a bad version until the good one is back.
    bad_updates: list[tuple[float, float]] = field(default_factory=list)


class Observer(threading.Thread):
    """Sends a request each second, and looks at the status every third time."""

    def __init__(
        self, connect: Callable[[], http.client.HTTPConnection], ask, received: list, journey: Journey
    ) -> None:
        super().__init__(name="observer", daemon=True)
        self._connect, self._ask, self._received = connect, ask, received
        self._ticks = journey.work == "schedule"
        self._headers = app.FORWARDED if journey.reach == "front-proxy" else {"Host": app.DOMAIN}
        self.timeline, self.over = Timeline(), threading.Event()

    def run(self) -> None:
        timeline, looked = self.timeline, 0.0
        while not self.over.wait(1):
            timeline.visits.append(self._visit(f"record-{len(timeline.visits)}"))
            for one in self._received[len(timeline.messages) :]:
                timeline.messages.append(Message(time.monotonic(), json.loads(one.text)["title"], one.text))
            if time.monotonic() - looked >= 3:
                looked = time.monotonic()
                self._look()

    def _visit(self, record: str) -> Visit:
        with (
            contextlib.suppress(OSError, http.client.HTTPException, ValueError),
            contextlib.closing(self._connect()) as client,
        ):
            client.request("GET", f"/add/{record}", headers=self._headers)
            with client.getresponse() as response:
                version, start, setting, pages, *records = response.read().decode().split()
            answer, works = Answer(int(version), start, setting, pages, frozenset(records)), True
            if self._ticks:
                _, version, at = next((one for one in reversed(records) if "tick" in one), "tick-0-0").split(
                    "-"
                )
                answer, works = answer._replace(version=int(version)), time.time() - int(at) < _TICK_S
                works |= self._is_waiting(answer)
            return Visit(time.monotonic(), record, answer, works)
        return Visit(time.monotonic(), record, None, works=False)

    def _is_waiting(self, answer: Answer) -> bool:
        """Return whether the store is too new for a schedule to have written to it."""
        return time.time() - int(answer.start.partition(".")[0]) < _TICK_S

    def _look(self) -> None:
        problems, rows = self._ask("/v1/problems"), self._ask("/v1/workloads?view=brief&all=true")
        if problems and rows:
            newest = {row["name"]: row for row in reversed(rows["items"])}
            marked = (
                f"{name}: {row['state']} {row['reason']}" for name, row in newest.items() if _is_marked(row)
            )
            summaries = (f"{one['kind']}: {one['summary']}: {one['detail']}" for one in problems["items"])
            self.timeline.claims.append(Claim(time.monotonic(), (*summaries,), (*marked,)))


def _is_marked(row: dict) -> bool:
    """Return whether a reader of ``ps`` sees that something is wrong with a workload."""
    if row.get("down") or row.get("condition"):
        return True
    if row["state"] == "running":
        return row["running"] < row["wanted"] or bool(row["reason"])
    return row["state"] not in {"scheduled", "succeeded"}
