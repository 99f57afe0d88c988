"""``GET /v1/stream``: the rows of a page and their changes, over one WebSocket.

The page says ``{"id": 1, "topic": "nodes"}`` and gets ``{"id": 1, "at": MS, "snapshot": [...]}``, then
``{"id": 1, "at": MS, "changes": [...], "gone": [...]}`` once a second while something changes. ``{"id": 1,
"end": true}`` ends that. The topic ``logs`` answers with ``lines``, each ``[replica, time, kind, text]``.

Where no WebSocket gets through, ``?watch=[{"id": 1, "topic": "nodes"}]`` brings the same messages as
server-sent events. A page that wants other topics asks anew.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Final, NamedTuple

import msgspec
from aiohttp import WSMsgType, web

from swarmlet.coordinator.api.topics import TOPICS
from swarmlet.coordinator.api.watch_cache import Board
from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.roles import Access
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.fleets import places
from swarmlet.coordinator.control.logs import workload_lines
from swarmlet.coordinator.host.tasks import cancel_all, wait_for_first
from swarmlet.coordinator.http import answers
from swarmlet.coordinator.http.call import Call, Query
from swarmlet.errors import SwarmletError, invalid_request
from swarmlet.model.log_lines import Reader

#: Most topics of one page at a time, and most bytes of a request. An app's logs need one for each service.
MOST: Final = 48
_LONGEST: Final = 4096
#: Seconds for a page without a header to send its token.
_PROOF_S: Final = 2.0
#: Seconds between two signs of life in server-sent events; proxies end an answer that is silent for 30.
_BEAT_S: Final = 15.0
#: nginx holds an answer back without the second header.
_EVENTS: Final = {
    "Content-Type": "text/event-stream",
    "X-Accel-Buffering": "no",
    "Cache-Control": "no-store, no-transform",
}
#: Most lines in one message.
_LINES: Final = 2000
_encoder: Final = msgspec.json.Encoder()
_Key = tuple[str, str, int, str]


class Asked(msgspec.Struct, forbid_unknown_fields=True):
    """One message of a page."""

    id: int
    topic: str = ""
    ref: str = ""
    #: For logs: one replica, and the number of lines of each, or the time (Unix milliseconds), to begin with.
    replica: int | None = None
    tail: int = 200
    since: int | None = None
    end: bool = False


class _Proof(msgspec.Struct, forbid_unknown_fields=True):
    auth: str


class Live(NamedTuple):
    """An answer that continues as a WebSocket, or as server-sent events about the ``watched`` topics."""

    context: Context
    watched: list[Asked] | None = None


class Shell(NamedTuple):
    """An answer that continues as a WebSocket with a shell in a replica (``shell.py``)."""

    context: Context
    ref: str
    replica: int | None


async def shell(call: Call[None]) -> Shell:
    """``GET /v1/workloads/{ref}/shell``."""
    lookup.workload(call.context, call.ref)
    return Shell(call.context, call.ref, call.query.replica(call.context, call.ref))


async def stream(call: Call[None]) -> Live:
    """``GET /v1/stream``.

    Raises:
        SwarmletError: ``SWL-608`` for a malformed ``watch``.
    """
    if "watch" not in call.query:
        return Live(call.context)
    try:
        return Live(call.context, msgspec.json.decode(call.query["watch"], type=list[Asked]))
    except (msgspec.MsgspecError, UnicodeError) as fault:
        raise invalid_request(str(fault), 'watch=[{"id": 1, "topic": "nodes"}]') from None


class Boards:
    """The boards that pages watch now, by topic, reference, role and scope."""

    def __init__(self) -> None:
        self._boards: dict[_Key, Board] = {}

    def of(self, context: Context, request: Asked) -> tuple[_Key, Board]:
        """Return the board of a topic and its key."""
        topic = TOPICS[request.topic]
        key = request.topic, request.ref if topic.has_ref else "", context.role, context.access.scope
        if key not in self._boards:
            self._boards[key] = Board(context.services.clock, lambda: topic.look(context, request.ref))
        return key, self._boards[key]

    def drop(self, key: _Key) -> None:
        """Remove a board that no page watches."""
        self._boards.pop(key, None)


def no_websocket(other_way: str) -> SwarmletError:
    """Return the error for a request that is no WebSocket; ``other_way`` ends its advice."""
    return invalid_request(
        "this endpoint requires a WebSocket connection", f"connect with a WebSocket client{other_way}"
    )


async def opened(request: web.Request) -> web.WebSocketResponse:
    """Return the WebSocket of a request.

    Raises:
        SwarmletError: ``SWL-608`` for a request that is no WebSocket.
    """
    page = web.WebSocketResponse(heartbeat=30, max_msg_size=_LONGEST)
    if not page.can_prepare(request):
        raise no_websocket(", or list the topics in  ?watch=")
    await page.prepare(request)
    return page


async def introduced(page: web.WebSocketResponse, admit: Callable[[str], Access]) -> Access | None:
    """Return the access of a page from its first message, as a browser cannot send a header along.

    Closes the page and returns ``None`` without a valid token in time.
    """
    try:
        first = await page.receive_str(timeout=_PROOF_S)
        return admit(msgspec.json.decode(first, type=_Proof).auth)
    except (TimeoutError, TypeError, msgspec.MsgspecError, SwarmletError):
        await page.close(code=4401, message=b"no good token")
        return None


async def converse(page: web.WebSocketResponse, context: Context, boards: Boards) -> web.StreamResponse:
    """Serve a page until it disconnects or the coordinator stops."""
    stopping = context.services.stopping
    talk = _Talk(page.send_str, context, boards)
    try:
        await wait_for_first(talk.listen(page), stopping.wait())
    finally:
        await talk.end()
    await page.close(code=1001 if stopping.is_set() else 1000)
    return page


async def answer(request: web.Request, live: Live, boards: Boards) -> web.StreamResponse:
    """Serve a page in the way that it asked for, until it disconnects or the coordinator stops."""
    if live.watched is None:
        return await converse(await opened(request), live.context, boards)
    events = web.StreamResponse(headers=_EVENTS)
    await events.prepare(request)
    talk = _Talk(lambda message: events.write(f"data: {message}\n\n".encode()), live.context, boards)
    try:
        for asked in live.watched:
            await talk.take(asked)
        await wait_for_first(_beat(events), live.context.services.stopping.wait())
    finally:
        await talk.end()
    return events


async def _beat(events: web.StreamResponse) -> None:
    """Send signs of life until the page is gone."""
    with contextlib.suppress(ConnectionError):
        while True:
            await events.write(b":\n\n")
            await asyncio.sleep(_BEAT_S)


def _request_in(text: str) -> Asked | None:
    """Return the request in a message; ``None`` for a proof from a page that is known already.

    Every page begins with a proof: it cannot see that a proxy has signed its user in.
    """
    try:
        return msgspec.json.decode(text, type=Asked)
    except msgspec.ValidationError:
        with contextlib.suppress(msgspec.ValidationError):
            msgspec.json.decode(text, type=_Proof)
            return None
        raise


class _Talk:
    """One page and the topics that it watches."""

    def __init__(self, tell: Callable[[str], Awaitable[None]], context: Context, boards: Boards) -> None:
        self._tell = tell
        self._context = context
        self._boards = boards
        self._tasks: dict[int, asyncio.Task[None]] = {}

    async def listen(self, page: web.WebSocketResponse) -> None:
        async for message in page:
            if message.type is not WSMsgType.TEXT:
                return
            try:
                request = _request_in(message.data)
            except (msgspec.MsgspecError, UnicodeError) as fault:
                await self._refuse(None, invalid_request(str(fault), '{"id": 1, "topic": "nodes"}'))
                continue
            if request is not None:
                await self.take(request)

    async def take(self, request: Asked) -> None:
        """Begin or end a topic, in place of the one with the same id."""
        previous = self._tasks.pop(request.id, None)
        if previous is not None:
            previous.cancel()
        if not request.end:
            await self._begin(request)

    async def end(self) -> None:
        await cancel_all(self._tasks.values())

    async def _begin(self, request: Asked) -> None:
        topic = TOPICS.get(request.topic)
        refusal = None if topic is None else self._context.access.refusal(topic.role, part=topic.part)
        if topic is None and request.topic != "logs":
            known = ", ".join((*TOPICS, "logs"))
            failure = invalid_request(f"there is no topic {request.topic[:40]!r}", f"use one of: {known}")
        elif refusal is not None:
            failure = refusal
        elif len(self._tasks) >= MOST:
            failure = invalid_request(
                f"a connection can watch at most {MOST} topics", "stop watching one of the topics"
            )
        else:
            showing = self._show_lines(request) if topic is None else self._show_board(request)
            self._tasks[request.id] = asyncio.create_task(self._send(request.id, showing))
            return
        await self._refuse(request.id, failure)

    async def _send(self, number: int, showing: AsyncGenerator[bytes, None]) -> None:
        """Send the parts of a topic as fast as the page reads."""
        try:
            async with contextlib.aclosing(showing):
                async for part in showing:
                    head = f'{{"id":{number},"at":{self._context.services.clock.wall_ms()},'
                    await self._tell(head + part.decode() + "}")
            await self._tell(f'{{"id":{number},"end":true}}')
        except SwarmletError as failure:
            await self._refuse(number, failure)
        except ConnectionError:
            return  # the page is gone

    async def _refuse(self, number: int | None, failure: SwarmletError) -> None:
        answer = {"id": number, "error": msgspec.Raw(answers.body_of(failure))}
        with contextlib.suppress(ConnectionError):
            await self._tell(_encoder.encode(answer).decode())

    async def _show_board(self, request: Asked) -> AsyncGenerator[bytes, None]:
        key, board = self._boards.of(self._context, request)
        watcher = board.join()
        word = "snapshot"
        try:
            while True:
                await watcher.woken.wait()
                if watcher.failure is not None:
                    raise watcher.failure
                changes = watcher.take_changes()
                rows = b",".join(row for row in changes.values() if row is not None)
                gone = [name for name, row in changes.items() if row is None]
                yield (
                    f'"{word}":['.encode()
                    + rows
                    + b"]"
                    + (b',"gone":' + _encoder.encode(gone) if gone else b"")
                )
                word = "changes"
        finally:
            if not board.leave(watcher):
                self._boards.drop(key)

    async def _show_lines(self, request: Asked) -> AsyncGenerator[bytes, None]:
        """Yield the output of a workload's replicas as it arrives."""
        begin = ("tail", request.tail) if request.since is None else ("since", request.since)
        query = Query({"follow": "true", begin[0]: str(begin[1])})
        if request.replica is not None:
            query["replica"] = str(request.replica)
        context, ref, on_node = places.enter_for_workload(self._context, request.ref, places.Devices.ONE)
        reader, replica = Reader(), query.replica(context, ref) if "replica" in query else on_node
        text = await workload_lines.lines(context, ref, replica, query.output_range())
        async with contextlib.aclosing(text):
            async for data in text:
                rows = [
                    (line.replica, line.at_ms, line.kind, line.text.decode("utf-8", "replace"))
                    for line in reader.feed(data)
                ]
                for start in range(0, len(rows), _LINES):
                    yield b'"lines":' + _encoder.encode(rows[start : start + _LINES])
