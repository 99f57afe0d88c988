"""Answers ``kubectl logs`` with the lines of one replica."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncGenerator, Collection
from datetime import UTC, datetime
from typing import Final

from aiohttp import web

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.logs import replica_text, workload_lines
from swarmlet.coordinator.host.tasks import wait_for_first
from swarmlet.coordinator.http.call import Query
from swarmlet.coordinator.kube.pods import Located
from swarmlet.coordinator.kube.protocol.status import sentence_of
from swarmlet.errors import SwarmletError, invalid_request
from swarmlet.model.log_lines import PARTS, LastLines, Line, LineKind, Range, Reader, beginning_of

ENDED_BY_STOP: Final = (
    "the coordinator is stopping or handing over to another leader, and the pod keeps running; run the"
    " command again"
)
_MOST: Final = 1 << 40
_REMARKS: Final = frozenset({LineKind.NOTE, LineKind.ASIDE})


def _range_of(query: Query, now_ms: int) -> Range:
    """Return the part of the output that a query of Kubernetes names; raises ``SWL-608`` for a bad one."""
    follow, tail, since_ms = query.flag("follow"), None, None
    if query.get("tailLines", "-1") != "-1":
        tail = query.number("tailLines", 0, replica_text.MOST_LINES)
    if (seconds := query.number("sinceSeconds", 1, _MOST)) is not None:
        since_ms = max(0, now_ms - seconds * 1000)
    if "sinceTime" in query:
        try:
            since_ms = max(0, int(datetime.fromisoformat(query["sinceTime"]).timestamp() * 1000))
        except (ValueError, OverflowError):
            raise invalid_request(
                "sinceTime is not a valid timestamp", "--since-time 2026-01-31T12:00:00Z"
            ) from None
    return Range(follow, tail, since_ms)


class Formatter:
    """Turns the lines of a replica into the text of one container, which kubectl prints as it is.

    Args:
        steps: The names of the replica's steps, whose output lies between that of its program.
        container: One of these; any other name means the program.
        timestamps: Whether each line begins with its time.
    """

    def __init__(self, steps: Collection[str] = (), container: str = "", *, timestamps: bool = False) -> None:
        own = container if container in steps else ""
        #: For each remark that begins a section of the output, whether that section is shown.
        self._sections = {beginning_of(step).encode(): step == own for step in (*steps, "")}
        self._is_shown = not own
        self._timestamps = timestamps
        self._is_at_start = True

    def text(self, line: Line) -> bytes:
        """Return the text of a line, or of a part of one."""
        if line.kind is LineKind.NOTE and line.text in self._sections:
            self._is_shown = self._sections[line.text]
            return b""
        if line.kind is LineKind.SO_FAR or not (self._is_shown or line.kind is LineKind.ASIDE):
            return b""
        if line.kind in _REMARKS:
            return self.remark(line.text.decode(errors="replace"), line.at_ms)
        head = self._stamp(line.at_ms) if self._is_at_start else b""
        self._is_at_start = line.kind not in PARTS
        return head + line.text + (b"\n" if self._is_at_start else b"")

    def remark(self, text: str, at_ms: int) -> bytes:
        """Return a line of the cluster among those of the replica."""
        gap, self._is_at_start = b"" if self._is_at_start else b"\n", True
        return gap + self._stamp(at_ms) + f"[swarmlet: {text}]\n".encode()

    def _stamp(self, at_ms: int) -> bytes:
        if not self._timestamps:
            return b""
        at = datetime.fromtimestamp(min(at_ms // 1000, _MOST >> 3), UTC)
        return f"{at:%Y-%m-%dT%H:%M:%S}.{at_ms % 1000:03}000000Z ".encode()


async def _lines(context: Context, container: Located, wanted: Range) -> AsyncGenerator[bytes, None]:
    return await workload_lines.lines(context, container.row.workload_id, container.replica, wanted)


async def _texts(
    context: Context, container: Located, wanted: Range, formatter: Formatter
) -> AsyncGenerator[bytes, None]:
    reader = Reader()
    async with contextlib.aclosing(await _lines(context, container, wanted)) as chunks:
        async for chunk in chunks:
            if text := b"".join(map(formatter.text, reader.feed(chunk))):
                yield text


async def _last_texts(
    context: Context, container: Located, wanted: Range, formatter: Formatter
) -> AsyncGenerator[bytes, None]:
    """Yield the ``tail`` of a step's output, and what follows; a node would count the lines of others too."""
    last, reader, newest_ms = LastLines(wanted.tail), Reader(), 0
    async with contextlib.aclosing(
        await _lines(context, container, Range(since_ms=wanted.since_ms))
    ) as chunks:
        async for chunk in chunks:
            for line in reader.feed(chunk):
                newest_ms = max(newest_ms, line.at_ms)
                if text := formatter.text(line):
                    last.add(line._replace(text=text))
    if text := b"".join(line.text for line in last.end()):
        yield text
    if wanted.follow:
        later = Range(follow=True, since_ms=newest_ms + 1 if newest_ms else wanted.since_ms)
        async with contextlib.aclosing(_texts(context, container, later, formatter)) as texts:
            async for text in texts:
                yield text


def new_output(context: Context, container: Located) -> AsyncGenerator[bytes, None]:
    """Yield what a container writes from now on."""
    return _texts(context, container, Range(follow=True, tail=0), Formatter())


async def logs(request: web.Request, context: Context, container: Located) -> web.StreamResponse:
    """Answer with the output of a container; a later failure is its last line.

    Raises:
        SwarmletError: The output cannot be read; no answer was sent yet.
    """
    asked = Query(request.query)
    wanted = _range_of(asked, context.now_ms())
    row, name = lookup.workload(context, container.row.workload_id), asked.get("container", "")
    steps = [step.name for step in row.spec.before or ()]
    formatter = Formatter(steps, name, timestamps=asked.flag("timestamps"))
    room = asked.number("limitBytes", 1, _MOST)
    newest = context.services.cluster.latest(row.workload_id).get(container.replica)
    # The output of a replica that started again on its node has its earlier runs.
    if asked.flag("previous") and not (newest and newest.restarts):
        texts = await replica_text.text(context, row.workload_id, container.replica, wanted, previous=True)
    elif name in steps and wanted.tail is not None:
        texts = _last_texts(context, container, wanted, formatter)
    else:
        texts = _texts(context, container, wanted, formatter)
    response = web.StreamResponse(headers={"Content-Type": "text/plain; charset=utf-8"})
    response.enable_chunked_encoding()
    problem = ENDED_BY_STOP

    async def send(room: int) -> None:
        nonlocal problem
        if wanted.follow:
            await response.prepare(request)  # clients wait for the head only for some seconds
        async for text in texts:
            await response.prepare(request)
            await response.write(text[:room])
            if (room := room - len(text)) <= 0:
                break
        problem = ""

    try:
        async with contextlib.aclosing(texts):
            await wait_for_first(send(room or _MOST), context.services.stopping.wait())
    except SwarmletError as failure:
        if not response.prepared:
            raise
        problem = sentence_of(failure)
    await response.prepare(request)
    if problem and request.transport is not None:
        await response.write(formatter.remark(problem, context.services.clock.wall_ms()))
        request.transport.close()  # without the last chunk, kubectl ends with an error
    else:
        await response.write_eof()
    return response
