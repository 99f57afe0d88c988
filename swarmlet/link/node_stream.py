"""Connects a target on a node with descriptors here. The native engine moves the bytes."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import socket
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

from swarmlet._native import KIND_DATA, Engine, NativeError, Permit
from swarmlet.errors import SwarmletError, retold
from swarmlet.link.engine import WINDOW
from swarmlet.link.events import Carried
from swarmlet.link.stream_messages import StreamClose, StreamOpened

if TYPE_CHECKING:
    from swarmlet.link.stream_descriptors import Reuse

#: Seconds of silence after which to check whether a node answers at all.
QUIET_S = 3.0
SILENT = "the node is not responding"
AT_ONCE = "it ended at once"
#: Most bytes of an answer that is read whole.
_MOST_BYTES = 4 * 1024 * 1024


class Carrier(Protocol):
    """A stream that waits for the descriptors of its other end."""

    async def carry(self, source: int | None, sink: int | None) -> object:
        """Exchange bytes with the descriptors until the stream ends; raise its failure."""
        ...


class Peer(Protocol):
    """A connection to a node, with its number in its engine."""

    engine: Engine
    conn: int

    def send_frame(self, kind: int, stream: int, payload: bytes) -> bool:
        """Queue a frame; return false when there is no room or no connection."""


class NodeStream:
    """One stream from the request to its end; fed by the connection, used by one task."""

    def __init__(self, number: int, peer: Peer, broken: Callable[[str], SwarmletError], window: int) -> None:
        """Prepare the stream; ``broken`` makes the error for a connection that ends early."""
        self._number = number
        self._peer = peer
        self._window = window
        self._broken = broken
        loop = asyncio.get_running_loop()
        self._answered = asyncio.Event()
        self._credit = 0
        self._carried: asyncio.Future[Carried] = loop.create_future()
        self._closed: asyncio.Future[StreamClose] = loop.create_future()
        self._is_carrying = False
        self._sent_ahead = 0

    async def opened(self, answers: Callable[[], Awaitable[bool]] | None = None) -> None:
        """Wait until the node has opened the stream.

        Args:
            answers: Returns whether the node answers at all; called after a long silence.

        Raises:
            SwarmletError: The node could not open the stream, or its connection ended.
        """
        if answers is not None:
            try:
                async with asyncio.timeout(QUIET_S):
                    await self._answered.wait()
            except TimeoutError:
                if not await answers() and not self._answered.is_set():
                    raise self._broken(SILENT) from None
        await self._answered.wait()
        if self._closed.done():
            raise _refusal(self._closed.result()) or self._broken(AT_ONCE)

    async def carry(self, source: int | None, sink: int | None) -> StreamClose:
        """Carry bytes between the stream and descriptors to their end; return the node's last message.

        Raises:
            SwarmletError: The node could not continue, or its connection ended.
        """
        self._begin(source, sink)
        return await self._end()

    def send_ahead(self, header: bytes) -> bool:
        """Send a few bytes before those that will be carried; return false when there is no room."""
        self._sent_ahead = len(header)
        return self._peer.send_frame(KIND_DATA, self._number, header)

    async def take_over(self, connection: socket.socket, reuse: Reuse = None) -> None:
        """Carry a connection until it ends or fails, and close it here at once; raises as :meth:`carry`."""
        self._require_open()
        with connection:
            self._begin(connection.fileno(), connection.fileno(), ends_with_error=True, reuse=reuse)
        await self._end()

    async def join(self, replica: NodeStream, permit: Permit | None) -> None:
        """Relay between this caller's stream and a replica's until both end; raises as :meth:`carry`."""
        self._start(partial(self._peer.engine.relay, self._to_relay(), replica._to_relay(), WINDOW, permit))
        replica._is_carrying = True
        await self._end()
        await replica._end()

    def _to_relay(self) -> tuple[int, int, int, int]:
        self._require_open()
        return self._peer.conn, self._number, self._credit, self._window

    def _require_open(self) -> None:
        if self._closed.done():  # while its user waited for another stream
            raise _refusal(self._closed.result()) or self._broken(AT_ONCE)

    def _begin(self, source: int | None, sink: int | None, **options: Any) -> None:
        options |= {"credit": max(0, self._credit - self._sent_ahead), "window": self._window}
        carry = self._peer.engine.carry
        self._start(
            partial(carry, self._peer.conn, self._number, source, sink, most_window=WINDOW, **options)
        )

    def _start(self, start: Callable[[], bool]) -> None:
        try:
            self._is_carrying = start()
        except NativeError as failure:
            raise self._broken(f"the coordinator cannot relay the stream: {failure.args[-1]}") from None
        if not self._is_carrying:
            raise self._broken("the connection to the node was closed")

    async def _end(self) -> StreamClose:
        carried = await self._carried
        self._is_carrying = False
        if carried.errno not in {0, errno.ECANCELED}:
            return StreamClose(self._number)  # the reader or writer here has gone
        closed = await self._closed
        refusal = _refusal(closed)
        if refusal is not None:
            raise refusal
        return closed

    def set_silent(self, *, silent: bool) -> None:
        """Say whether the node is silent; a carried connection then ends as soon as it awaits an answer."""
        if self._is_carrying:
            self._peer.engine.set_silent(self._peer.conn, self._number, silent=silent)

    def leave(self) -> None:
        """Stop the stream, because its user here has finished."""
        if self._is_carrying:
            self._peer.engine.drop_stream(self._peer.conn, self._number, gently=False)

    @property
    def is_closed(self) -> bool:
        """Return whether the node has closed the stream."""
        return self._closed.done()

    # ---- events of the connection

    def on_opened(self, message: StreamOpened) -> None:
        """Record that the node has opened the stream."""
        if not self._answered.is_set():
            self._credit = message.credit
            self._answered.set()

    def on_carried(self, event: Carried) -> None:
        """Record that the native engine has ended the stream."""
        if not self._carried.done():
            self._carried.set_result(event)

    def on_closed(self, message: StreamClose) -> None:
        """Record the node's last message; all its data came before."""
        if not self._closed.done():
            self._closed.set_result(message)
            self._answered.set()
        if self._is_carrying:
            self._peer.engine.drop_stream(self._peer.conn, self._number, gently=message.error is None)

    def lost(self) -> None:
        """End the stream, because the connection ended."""
        failure = self._broken("the connection to the node was closed")
        self.on_closed(StreamClose(self._number, failure.code, failure.fields))
        # The engine's own event will not reach this stream any more.
        self.on_carried(Carried(0, self._number, 0, 0, errno.ECANCELED))


async def read_answer(node_stream: NodeStream) -> bytes:
    """Return the answer on a stream; stop reading after the most bytes that a node may send."""
    local, remote = socket.socketpair()
    local.setblocking(False)  # noqa: FBT003 - the parameter has no name
    loop = asyncio.get_running_loop()

    async def read() -> bytes:
        data = b""
        while len(data) < _MOST_BYTES and (more := await loop.sock_recv(local, 65536)):
            data += more
        return data

    with local, remote:
        reading = asyncio.ensure_future(read())
        carrying = asyncio.ensure_future(node_stream.carry(remote.fileno(), remote.fileno()))
        try:
            await asyncio.wait([reading, carrying], return_when=asyncio.FIRST_COMPLETED)
            if not reading.done():
                carrying.result()  # raises what went wrong
                with contextlib.suppress(OSError):
                    remote.shutdown(socket.SHUT_WR)
            return await reading
        finally:
            reading.cancel()
            carrying.cancel()
            await asyncio.gather(reading, carrying, return_exceptions=True)


def _refusal(closed: StreamClose) -> SwarmletError | None:
    """Return the error that a node sent, if it sent one."""
    if closed.error is None:
        return None
    return retold(closed.error, closed.fields)
