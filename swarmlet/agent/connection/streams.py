"""Serves the streams of a connection: sends output to the coordinator, and connects streams to local targets.

Each stream has one task. Output is sent as fast as the coordinator's reader grants credit, so a slow reader
slows only its own stream. For connected streams the native engine moves the bytes; this module handles their
start and end. The workloads decide about the content and the end of a stream.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import struct
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Protocol

from swarmlet._native import KIND_CONTROL, KIND_DATA
from swarmlet.agent.connection.node import Node
from swarmlet.errors import Code, SwarmletError
from swarmlet.link.engine import MOST_CONNECTIONS, WINDOW, ConnectionClosedError, first_window
from swarmlet.link.events import Carried
from swarmlet.link.fixed_text import memory_source
from swarmlet.link.messages import encode
from swarmlet.link.stream_descriptors import Reuse, StreamDescriptors
from swarmlet.link.stream_messages import LogsOpen, StreamClose, StreamOpen, StreamOpened
from swarmlet.link.stream_targets import AnyTarget, ConnectionTarget, MetricsTarget, RootTarget, UpdateTarget
from swarmlet.workloads.supervisor import Supervisor

logger = logging.getLogger(__name__)

#: Most streams that follow output, and most others beside those to ports: as many as the coordinator opens.
MOST_FOLLOWERS, MOST_STREAMS = 2048, 256
#: Most bytes in a data frame; small enough that control frames need not wait long.
MOST_CHUNK = 16_384
_CREDIT = struct.Struct(">I")
#: More credit than the coordinator ever grants; it limits the number for a faulty peer.
_MOST_CREDIT = 1 << 31

#: Sends a frame, waiting for room: kind, stream, payload.
SendFrame = Callable[[int, int, bytes], Awaitable[None]]


class Carry(Protocol):
    """:meth:`swarmlet.link.engine.Connection.carry`."""

    def __call__(  # noqa: PLR0913 - as the engine has it
        self,
        stream: int,
        source: int | None,
        sink: int | None,
        *,
        window: int,
        ends_with_source: bool,
        reuse: Reuse,
    ) -> asyncio.Future[Carried]:
        """Move bytes in both directions until they end."""
        ...


class Streams:
    """The open streams of one connection; their tasks belong to ``group``."""

    def __init__(
        self,
        workloads: Supervisor,
        node: Node,
        send: SendFrame,
        carry: Carry,
        group: asyncio.TaskGroup,
    ) -> None:
        self._workloads = workloads
        self._node = node
        self._send = send
        self._carry = carry
        self._group = group
        self._tasks: dict[int, asyncio.Task[None]] = {}
        self._to_ports: set[int] = set()
        self._followers: set[int] = set()
        self._credit: dict[int, int] = {}
        self._credit_changed = asyncio.Condition()
        #: Streams that are releasing their targets. Cancelling that would leave a command running.
        self._releasing: set[int] = set()

    def open(self, request: LogsOpen | StreamOpen) -> bool:
        """Start a stream; return false when its number is in use or there are too many."""
        is_port = isinstance(request, StreamOpen) and isinstance(request.end, ConnectionTarget)
        follows = isinstance(request, LogsOpen) and request.follow
        ports, followers = len(self._to_ports), len(self._followers)
        if is_port:
            is_full = ports >= MOST_CONNECTIONS
        elif follows:
            is_full = followers >= MOST_FOLLOWERS
        else:
            is_full = len(self._tasks) - ports - followers >= MOST_STREAMS
        if request.stream in self._tasks or is_full:
            return False
        if is_port:
            self._to_ports.add(request.stream)
        if follows:
            self._followers.add(request.stream)
        if isinstance(request, LogsOpen):
            self._credit[request.stream] = 0
            serve = partial(self._send_output, request)
        else:
            serve = partial(self._join, request)
        task = self._tasks[request.stream] = self._group.create_task(self._run(request.stream, serve))
        # The task cannot do this itself: a task that is cancelled before its start runs none of its code.
        task.add_done_callback(lambda _task: self._remove(request.stream))
        return True

    def _remove(self, stream: int) -> None:
        self._tasks.pop(stream, None)
        self._credit.pop(stream, None)
        self._to_ports.discard(stream)
        self._followers.discard(stream)
        self._releasing.discard(stream)

    async def grant(self, stream: int, payload: bytes) -> None:
        """Add the credit of a frame to its stream; ignore frames for ended streams."""
        if stream not in self._credit or len(payload) != _CREDIT.size:
            return
        async with self._credit_changed:
            self._credit[stream] = min(self._credit[stream] + _CREDIT.unpack(payload)[0], _MOST_CREDIT)
            self._credit_changed.notify_all()

    def close(self, stream: int) -> None:
        """Cancel a stream that the coordinator no longer needs."""
        task = self._tasks.get(stream)
        if task is not None and stream not in self._releasing:
            task.cancel()

    def close_all(self) -> None:
        """Cancel all streams at the end of the connection."""
        for stream in self._tasks:
            self.close(stream)

    async def _run(self, number: int, serve: Callable[[], Awaitable[int | None]]) -> None:
        try:
            closing = StreamClose(number, exit_code=await serve())
        except SwarmletError as failure:
            closing = StreamClose(number, failure.code, failure.fields)
        except (ConnectionClosedError, TimeoutError):
            return  # the connection is gone
        except Exception as fault:
            # A fault in one stream must not end the agent and its workloads.
            logger.exception("a stream failed", extra={"stream": number})
            closing = StreamClose(number, Code.INTERNAL, {"detail": type(fault).__name__})
        with contextlib.suppress(ConnectionClosedError, TimeoutError):
            await self._send(KIND_CONTROL, number, encode(closing))  # after all that was sent on it

    async def _send_output(self, request: LogsOpen) -> int | None:
        from swarmlet.model.log_lines import Range  # noqa: PLC0415 - only when somebody reads logs

        wanted = Range(request.follow, request.tail, request.since_ms)
        chunks = self._workloads.output(request.assignment_id, wanted, lines=request.lines)
        async with contextlib.aclosing(chunks):
            async for chunk in chunks:
                await self._send_chunk(request.stream, chunk)
        return None

    async def _join(self, request: StreamOpen) -> int | None:
        number, carried = request.stream, None
        window = first_window(len(self._to_ports)) if number in self._to_ports else WINDOW
        async with self._open(request.end) as (source, sink, ended, ends_with_source, copied, reuse):
            try:
                # Start this before the answer: the coordinator may send data right after it.
                carried = self._carry(
                    number, source, sink, window=window, ends_with_source=ends_with_source, reuse=reuse
                )
                copied()
                await self._send(KIND_CONTROL, 0, encode(StreamOpened(number, window)))
                return await ended(await carried)
            finally:
                self._releasing.add(number)
                if carried is not None:  # the task may have been cancelled before it awaited this
                    carried.cancel()

    def _open(self, target: AnyTarget) -> AbstractAsyncContextManager[StreamDescriptors]:
        if isinstance(target, MetricsTarget):
            return memory_source(self._node.metrics())
        if isinstance(target, UpdateTarget):
            return self._node.serve_update(target)
        if isinstance(target, RootTarget):
            return self._node.serve_root(target)
        return self._workloads.join(target)

    async def _send_chunk(self, number: int, chunk: bytes) -> None:
        rest = memoryview(chunk)
        while rest:
            async with self._credit_changed:
                await self._credit_changed.wait_for(lambda: self._credit[number] > 0)
                size = min(self._credit[number], MOST_CHUNK, len(rest))
                self._credit[number] -= size
            await self._send(KIND_DATA, number, bytes(rest[:size]))
            rest = rest[size:]
