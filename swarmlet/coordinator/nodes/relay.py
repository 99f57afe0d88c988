"""Passes the output of a replica from its node to a user, as fast as the user reads it.

The node may send only as many bytes as it was granted (credit); credit is granted again as the reader reads.
So a slow reader slows only its own stream, and holds at most :data:`WINDOW` bytes here. A stream ends when
either side closes it, when the node's connection ends, or when the reader goes away; later data is dropped.
"""

from __future__ import annotations

import asyncio
import contextlib
import struct
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from typing import TYPE_CHECKING

from msgspec.structs import replace

from swarmlet import _native
from swarmlet.errors import CATALOGUE, Code, SwarmletError
from swarmlet.link.engine import MOST_CONNECTIONS, WINDOW, first_window
from swarmlet.link.events import Carried
from swarmlet.link.node_stream import QUIET_S, SILENT, NodeStream
from swarmlet.link.stream_messages import LogsOpen, StreamClose, StreamOpen, StreamOpened
from swarmlet.link.stream_targets import AnyTarget, ConnectionTarget, ContentTarget

if TYPE_CHECKING:
    from swarmlet.coordinator.nodes.connections import Peer

#: Streams of one connection at a time, beside those to ports and those that follow output.
MOST_STREAMS = 256
#: Streams that follow output: enough for all watches of a coordinator, and for the logs that it keeps.
MOST_FOLLOWERS = 2048
_LAST_NUMBER = 65_535
_CREDIT = struct.Struct(">I")
#: Seconds that a node has to answer a trivial request.
ANSWER_S = 4.0
#: An unknown assignment: a node refuses at once to send its output.
_NOTHING = "nothing"
#: Errors of a node that has no output of an assignment any more, or has forgotten the assignment.
GONE = frozenset({Code.OUTPUT_GONE, Code.WORKLOAD_NOT_FOUND})


class BrokenStreamError(Exception):
    """A stream cannot be opened, or broke; the text gives the reason for users.

    ``code`` is from the error catalogue, if the node sent one.
    """

    def __init__(self, reason: str, code: str = "") -> None:
        super().__init__(reason)
        self.code = code


class Stream:
    """One stream while it is open: fed by the connection, read by one task."""

    def __init__(
        self, number: int, grant: Callable[[int], bool], answers: Callable[[], Awaitable[bool]] | None = None
    ) -> None:
        self.number = number
        self._grant = grant
        self._is_responsive = answers
        #: Whether the node has answered since the stream began; after that a workload may be quiet for ever.
        self.is_there = answers is None
        self._chunks: deque[bytes] = deque()
        self._buffered = 0
        self._ungranted = 0
        self._has_ended = False
        self._failure: BrokenStreamError | None = None
        self._changed = asyncio.Event()

    def feed(self, data: bytes) -> None:
        """Add data from the node. A node that sends more than it was granted ends the stream."""
        if self._has_ended or not data:
            return  # empty data costs no credit, so it must not be kept
        if self._buffered + len(data) > 2 * WINDOW:
            self.end(BrokenStreamError("the node sent more data than the coordinator requested"))
            return
        self._buffered += len(data)
        self._chunks.append(data)
        self._changed.set()

    def end(self, failure: BrokenStreamError | None) -> None:
        """End the stream; ``failure`` is the reason unless the output is complete."""
        if not self._has_ended:
            self._has_ended = True
            self._failure = failure
            self._changed.set()

    async def read(self) -> AsyncIterator[bytes]:
        """Yield the data until the stream ends.

        Raises:
            BrokenStreamError: The stream broke; all earlier data was yielded.
        """
        while True:
            while self._chunks:
                chunk = self._chunks.popleft()
                yield chunk
                self._release(len(chunk))
            if self._failure is not None:
                raise self._failure
            if self._has_ended:
                return
            self._changed.clear()
            await self.wait()

    async def wait(self) -> None:
        """Wait for data or the end.

        Raises:
            BrokenStreamError: The node does not answer at all.
        """
        if self._is_responsive is not None and not self.is_there:
            try:
                async with asyncio.timeout(QUIET_S):
                    await self._changed.wait()
            except TimeoutError:
                if not await self._is_responsive() and not self._changed.is_set():
                    raise BrokenStreamError(SILENT) from None
            self.is_there = True
            return
        await self._changed.wait()

    def _release(self, size: int) -> None:
        self._buffered -= size
        self._ungranted += size
        self.settle(least=WINDOW // 4)

    def settle(self, least: int = 1) -> None:
        """Grant the node credit for the bytes that were read, if these are at least ``least``."""
        if not self._has_ended and self._ungranted >= least and self._grant(self._ungranted):
            self._ungranted = 0


class Relay:
    """The open streams of one connection; its node takes ``most_to_ports`` of those to ports."""

    def __init__(self, peer: Peer, most_to_ports: int = MOST_CONNECTIONS) -> None:
        self._most_to_ports, self._to_ports = most_to_ports, 0
        #: Ended streams of which the node does not know yet, because the connection had no room.
        self._unclosed: deque[int] = deque()
        self._peer = peer
        self._streams: dict[int, Stream] = {}
        self._node_streams: dict[int, NodeStream] = {}
        self._followers = 0
        self._last = 0
        #: Numbers of ended streams that would be next too soon; each is passed over once.
        self._too_soon: set[int] = set()
        self._probing, self._probes, self._has_answered = asyncio.Lock(), 0, False

    @contextlib.contextmanager
    def output(self, request: LogsOpen) -> Iterator[Stream]:
        """Open the output that ``request`` describes for the length of a block, with a new stream number.

        Raises:
            BrokenStreamError: The node cannot be reached now.
        """
        stream = self._add_stream(follows=request.follow)
        self._followers += request.follow
        try:
            sent = self._peer.send(replace(request, stream=stream.number))
            if not (sent and self._grant(stream.number, WINDOW)):
                raise BrokenStreamError("the connection to the node is busy")
            yield stream
        finally:
            self._followers -= request.follow
            self._free(stream.number)
            if self._streams.pop(stream.number, None) is not None:
                self._close(stream.number)

    @contextlib.asynccontextmanager
    async def open_stream(
        self, end: AnyTarget, broken: Callable[[str], SwarmletError]
    ) -> AsyncIterator[NodeStream]:
        """Open a stream to a target on the node for the length of a block.

        Args:
            end: The target.
            broken: Makes the error for a connection that ends, or has no room.

        Raises:
            SwarmletError: The node cannot open the target, or cannot be reached.
        """
        is_port = isinstance(end, ConnectionTarget)
        try:
            number = self._number(is_port=is_port)
        except BrokenStreamError as busy:
            raise broken(str(busy)) from None
        window = first_window(self._to_ports) if is_port else WINDOW
        node_stream = self._node_streams[number] = NodeStream(number, self._peer, broken, window)
        self._to_ports += is_port
        try:
            if not self._peer.send(StreamOpen(number, end)):
                raise broken("the connection to the node is busy")
            # Files queue up on a slow line, so silence is no sign of a dead node.
            await node_stream.opened(None if isinstance(end, ContentTarget) else self._is_responsive)
            yield node_stream
        finally:
            self._to_ports -= is_port
            node_stream.leave()
            # Keep the stream until here: the engine's last event may come after the node's last message.
            self._node_streams.pop(number, None)
            self._free(number)
            if not node_stream.is_closed:
                self._close(number)

    def opened(self, message: StreamOpened) -> None:
        """Pass on that the node has opened a stream."""
        node_stream = self._node_streams.get(message.stream)
        if node_stream is not None:
            node_stream.on_opened(message)

    def carried(self, event: Carried) -> None:
        """Pass on that the native engine has ended a stream."""
        node_stream = self._node_streams.get(event.stream)
        if node_stream is not None:
            node_stream.on_carried(event)

    def data(self, number: int, payload: bytes) -> None:
        """Add a data frame to its stream; drop one for a closed stream."""
        stream = self._streams.get(number)
        if stream is not None:
            stream.feed(payload)

    def closed(self, message: StreamClose) -> None:
        """End a stream that the node closed."""
        node_stream = self._node_streams.get(message.stream)
        if node_stream is not None:
            node_stream.on_closed(message)
        stream = self._streams.pop(message.stream, None)
        if stream is not None:
            code = message.error
            stream.end(None if code is None else BrokenStreamError(_error_text(code), code))

    def drained(self) -> None:
        """Send outstanding ends and credit, because the connection has room again."""
        self._close()
        for stream in self._streams.values():
            stream.settle()

    def close(self) -> None:
        """End every stream, because the connection ended."""
        for stream in self._streams.values():
            stream.end(BrokenStreamError("the connection to the node was closed"))
        self._streams.clear()
        for node_stream in self._node_streams.values():
            node_stream.lost()
        self._node_streams.clear()

    async def _is_responsive(self) -> bool:
        """Return whether the node answers a trivial request; one request serves all who ask meanwhile."""
        before = self._probes
        async with self._probing:
            if self._probes == before:
                self._has_answered = await self._probe()
                self._probes += 1
            return self._has_answered

    async def _probe(self) -> bool:
        try:
            with self.output(LogsOpen(0, _NOTHING, tail=0)) as stream:
                stream.is_there = True  # otherwise :meth:`Stream.wait` would call this method
                async with asyncio.timeout(ANSWER_S):
                    await stream.wait()
        except (BrokenStreamError, TimeoutError):
            return False
        return True

    def _close(self, *numbers: int) -> None:
        """Tell the node of the end of these streams, and of earlier ones, as far as there is room."""
        self._unclosed.extend(numbers)
        while self._unclosed and self._peer.send(StreamClose(self._unclosed[0])):
            self._unclosed.popleft()

    def _number(self, *, is_port: bool = False, follows: bool = False) -> int:
        if is_port:
            count, most = self._to_ports, self._most_to_ports
        elif follows:
            count, most = self._followers, MOST_FOLLOWERS
        else:
            count = len(self._streams) + len(self._node_streams) - self._to_ports - self._followers
            most = MOST_STREAMS
        if count >= most:
            raise BrokenStreamError(f"{most} streams from the node are already open, which is the limit")
        # Numbers are reused last, so that late frames of a closed stream do not reach a new one.
        self._last = self._last % _LAST_NUMBER + 1
        while self._last in self._streams or self._last in self._node_streams or self._last in self._too_soon:
            self._too_soon.discard(self._last)
            self._last = self._last % _LAST_NUMBER + 1
        return self._last

    def _free(self, number: int) -> None:
        if 0 < (number - self._last) % _LAST_NUMBER < _LAST_NUMBER // 2:
            self._too_soon.add(number)

    def _add_stream(self, *, follows: bool) -> Stream:
        number = self._number(follows=follows)
        stream = Stream(number, lambda count: self._grant(number, count), self._is_responsive)
        self._streams[number] = stream
        return stream

    def _grant(self, number: int, count: int) -> bool:
        return self._peer.send_frame(_native.KIND_CREDIT, number, _CREDIT.pack(count))


def _error_text(code: str) -> str:
    entry = CATALOGUE.get(code)
    return (
        f"the node returned the error {code}"
        if entry is None or "{" in entry.what
        else f"the node returned an error: {entry.what} ({code})"
    )
