"""Copies a container's output into its buffer, even if the engine goes away and comes back.

Containers outlive their engine (Docker's live-restore, Podman's service) and continue to write. The engine's
log has that output, and is read from where the reading broke off. The output gets one remark for each break.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from swarmlet.clock import Clock
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.run import ContainerRun
from swarmlet.workloads.containers.stream import EngineStreamError, read_messages, read_output
from swarmlet.workloads.logs.output import STDERR, LogBuffer
from swarmlet.workloads.logs.output_rate import Pace

logger = logging.getLogger(__name__)

#: Lines of output that are read again from an adopted container.
ADOPTED_LINES = 2000
#: Seconds between two attempts to read the log of an engine that refuses it.
AGAIN_S = 5.0
#: Seconds after a stream's end within which a container's own end is usually reported.
SETTLE_S = 1.0

AWAY = "the container engine is unavailable; missing log lines will appear when it is back"


class Link:
    """The state of the engine's event stream, and how often it broke."""

    def __init__(self) -> None:
        self.up = asyncio.Event()
        self.breaks = 0

    def lost(self) -> None:
        """Record that the event stream broke."""
        self.breaks += 1
        self.up.clear()


class Output:
    """Copies the output of one container."""

    def __init__(
        self, engine: Engine, run: ContainerRun, buffer: LogBuffer, link: Link, clock: Clock
    ) -> None:
        """Copy the output of ``run`` into ``buffer`` until its end is known and all output was read."""
        self._engine = engine
        self._container_path = f"/containers/{run.container_id}"
        self._buffer = buffer
        self._ended = run.ended
        self._link = link
        self._clock = clock
        self._place = LogPosition(self._now())
        self._pace = Pace()
        self._breaks = link.breaks
        self._told = ""
        #: The Unix time before which the log has only earlier runs of the container.
        self._began = self._now() if run.earlier_start else 0.0
        #: Whether a stream failed, so that the log may have output that was not read.
        self._has_gap = False

    async def from_start(self, listening: asyncio.Event) -> None:
        """Read the output of a container before its start; set ``listening`` once no output can be missed.

        The output comes from the container itself: following the log instead loses output of a noisy
        container while the log is rotated.
        """
        try:
            await self._copy("attach?stream=1&stdout=1&stderr=1", "POST", listening=listening)
        except EngineStreamError as failure:
            logger.debug("cannot attach to a container, so its log is read instead: %s", failure)
            self._has_gap = True
        listening.set()
        await self._go_on()

    async def from_before(self, since: float = 0) -> None:
        """Read the last lines of a container that runs already, and all further output.

        Lines before ``since`` (Unix time in seconds) were read before.
        """
        try:
            log = f"logs?follow=1&stdout=1&stderr=1&tail={ADOPTED_LINES}&timestamps=1"
            async with self._engine.stream(f"{self._container_path}/{log}") as reader:
                async for stream, data in read_messages(reader):
                    message = read_message(stream, data)
                    if not 0 < message.at < since:
                        self._take(stream, message.data, message.at)
                    await self._pause(len(data))
        except EngineStreamError as failure:
            self._tell(f"output may be missing here: {failure}")
        await self._go_on()

    async def _go_on(self) -> None:
        """Read the rest from the log whenever a stream ends before the container does."""
        while True:
            await asyncio.wait([self._ended], timeout=SETTLE_S)
            if self._ended.done() and self._link.breaks == self._breaks and not self._has_gap:
                return
            if not self._link.up.is_set():
                self._tell(AWAY)
                await self._link.up.wait()
            # Only a log that is read after the end is known to be whole.
            self._breaks, self._has_gap = self._link.breaks, self._has_gap and not self._ended.done()
            try:
                await self._catch_up()
            except EngineStreamError as failure:
                if failure.status:
                    self._tell(f"output may be missing here: {failure}")
                    await asyncio.wait([self._ended], timeout=AGAIN_S)

    async def _catch_up(self) -> None:
        """Read the unread part of the log, then follow the log from there."""
        since = f"{max(self._place.since(self._now()), self._began):.6f}"
        log = f"logs?stdout=1&stderr=1&since={since}"
        async with self._engine.stream(f"{self._container_path}/{log}&timestamps=1") as reader:
            messages = [read_message(*message) async for message in read_messages(reader)]
        self._told = ""
        for stream, data in self._place.unread(messages):
            self._take(stream, data)
        known = Counter[int]()
        for message in messages:
            known[message.stream] += len(message.data)
        await self._copy(f"{log}&follow=1", known=known)

    async def _copy(
        self,
        target: str,
        method: str = "GET",
        *,
        listening: asyncio.Event | None = None,
        known: Mapping[int, int] | None = None,
    ) -> None:
        """Copy a stream to its end, without the first ``known`` bytes of each kind of output."""
        left = dict(known or {})
        async with self._engine.stream(f"{self._container_path}/{target}", method) as reader:
            if listening is not None:
                listening.set()
            async for stream, data in read_output(reader):
                skipped = min(left.get(stream, 0), len(data))
                left[stream] = left.get(stream, 0) - skipped
                if skipped < len(data):
                    self._take(stream, data[skipped:])
                await self._pause(len(data))

    async def _pause(self, size: int) -> None:
        """Wait after ``size`` bytes were read, until more may follow."""
        now = asyncio.get_running_loop().time
        await asyncio.sleep(self._pace.spend(size, now()))
        while not self._ended.done() and (pause := self._buffer.pause(now())):
            await asyncio.wait([self._ended], timeout=pause)

    def _take(self, stream: int, data: bytes, at: float = 0) -> None:
        self._buffer.append(stream, data, int(at * 1000) or None)
        self._place.read(stream, data, self._now())

    def _tell(self, message: str) -> None:
        if message != self._told:
            self._told = message
            self._buffer.append(STDERR, f"... {message} ...\n".encode())

    def _now(self) -> float:
        return self._clock.wall_ms() / 1000


#: Seconds of the log before the last output to read again: output is read later than it is logged.
BACK_S = 30.0
#: Seconds that a line may be read before it is logged.
AHEAD_S = 2.0
#: Bytes kept of the last line; engines cut longer ones in their logs.
LONGEST = 16 * 1024


class Message(NamedTuple):
    """A line of an engine's log, written at ``at`` (Unix time in seconds)."""

    stream: int
    at: float
    data: bytes


class LogPosition:
    """Tracks how far a container's output was read, and finds the unread part of its log.

    While its engine runs, output is read from the container itself, without times. When the engine comes
    back, its log has the output since then, and some output that was read before: so the last line that was
    read is searched in the log. A program that repeats a line has many matches, so the nearest in time
    counts.
    """

    def __init__(self, began: float) -> None:
        """Begin at ``began`` (Unix time in seconds), before anything was read."""
        self._at: dict[int, float] = {}
        self._last: dict[int, bytes] = {}
        self._latest = began

    def read(self, stream: int, data: bytes, now: float) -> None:
        """Record that ``data`` of ``stream`` was read at ``now``."""
        begin = data.rfind(b"\n", 0, len(data) - 1) + 1
        previous = self._last.get(stream, b"")
        unfinished = begin == 0 and not previous.endswith(b"\n")
        self._last[stream] = ((previous if unfinished else b"") + data[begin:])[:LONGEST]
        self._at[stream] = self._latest = now

    def since(self, now: float) -> int:
        """Return the time from which the log has all unread output, even if the clock was set back."""
        return max(0, int(min(now, self._latest) - BACK_S))

    def unread(self, log: Sequence[Message]) -> list[tuple[int, bytes]]:
        """Return ``(stream, bytes)`` for all unread output in ``log``, which begins at :meth:`since`."""
        last_read = {stream: self._find(log, stream) for stream in {message.stream for message in log}}
        parts = []
        for number, message in enumerate(log):
            read_up_to = last_read[message.stream]
            if number == read_up_to:  # the end of the line may be new
                parts.append((message.stream, message.data[len(self._last[message.stream]) :]))
            elif read_up_to is None or number > read_up_to:
                parts.append((message.stream, message.data))
        return [(stream, data) for stream, data in parts if data]

    def _find(self, log: Sequence[Message], stream: int) -> int | None:
        """Return the index in ``log`` of the last line read of ``stream``; ``None`` for an older line."""
        line = self._last.get(stream)
        if not line:
            return None
        matches = (
            number
            for number, (source, at, data) in enumerate(log)
            if source == stream and at <= self._at[stream] + AHEAD_S and data.startswith(line)
        )
        return min(
            matches, key=lambda number: (abs(log[number].at - self._at[stream]), -number), default=None
        )


def read_message(stream: int, data: bytes) -> Message:
    """Return a line of an engine's log, which begins with its time (RFC 3339); without one its time is 0."""
    time, _, text = data.partition(b" ")
    try:
        return Message(stream, datetime.fromisoformat(time.decode("ascii")).timestamp(), text)
    except ValueError:
        return Message(stream, 0.0, data)


def restarted_at(state: Mapping[str, Any]) -> float:
    """Return a Unix time between the last two runs of a container, by its ``State``; 0 after a single run.

    The middle, as engines log a run's last line after its end, and some its first line before its start.
    """
    try:
        ended, began = (datetime.fromisoformat(state[name]) for name in ("FinishedAt", "StartedAt"))
    except (KeyError, TypeError, ValueError):
        return 0
    return (ended.timestamp() + began.timestamp()) / 2 if ended.year > 1 and ended < began else 0
