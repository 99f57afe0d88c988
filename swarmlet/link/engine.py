"""The asyncio layer over the native engine: it waits for events and dispatches them. Has no rules.

A coordinator passes a callback and receives every event. A node dials and uses a :class:`Connection`, which
turns the events of one outbound connection into awaitable calls, each with a deadline.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from swarmlet import _native
from swarmlet.link import messages
from swarmlet.link.events import (
    Carried,
    Closed,
    Drained,
    Event,
    Failed,
    Frame,
    Gossip,
    GossipBody,
    Opened,
    decode,
)

if TYPE_CHECKING:
    from swarmlet.link.stream_descriptors import Reuse

#: Events handled before other tasks run. The descriptor stays readable while more events wait.
BATCH: Final = 256

#: The most bytes of a stream that the peer may send without new credit.
WINDOW: Final = 256 * 1024

#: The window with which a stream to a port begins beside many others; the engine lets it grow with use.
_SMALL_WINDOW: Final = 16 * 1024
_FEW_STREAMS: Final = 240

#: The most streams to ports on one connection; the numbers of streams are 16 bits wide.
MOST_CONNECTIONS: Final = 16_384

#: The most waiting frames of one connection, and their bytes: all its streams may end at once.
MOST_WAITING: Final = 4 * MOST_CONNECTIONS
MOST_WAITING_BYTES: Final = 16 * 1024 * 1024


def first_window(streams: int) -> int:
    """Return the window of a new stream to a port beside so many others: stalled ones fill theirs."""
    return WINDOW if streams <= _FEW_STREAMS else _SMALL_WINDOW


class ConnectionClosedError(Exception):
    """The connection ended; ``closed`` has the reason."""

    def __init__(self, closed: Closed) -> None:
        self.closed = closed
        super().__init__(f"{closed.reason}: {closed.detail}" if closed.detail else closed.reason)


class Link:
    """One native engine on the running event loop.

    Args:
        on_event: Called in order, in the loop, for every event that no :class:`Connection` handles. Its
            exceptions go to the loop's exception handler, and the next event follows.
        event_capacity: The most events that wait in the engine before it stops reading connections.
    """

    def __init__(self, on_event: Callable[[Event], None], *, event_capacity: int = 16384) -> None:
        self.engine = _native.Engine(event_capacity=event_capacity)
        self._on_event = on_event
        self._dialled: dict[int, Connection] = {}
        self._loop = asyncio.get_running_loop()
        self._fd = self.engine.event_fd
        self._reading = True
        self._loop.add_reader(self._fd, self._take_batch)

    def dial(  # noqa: PLR0913 - as the engine has it
        self,
        address: str,
        tls: _native.ClientTls,
        *,
        timeout_ms: int = 10000,
        handshake_ms: int | None = None,
        unheard_ms: int | None = None,
        source: str | None = None,
    ) -> Connection:
        """Start a connection to ``ip:port``; await :meth:`Connection.opened` next.

        The arguments are those of ``_native.Engine.connect``.

        Raises:
            NativeError: ``address-unavailable``, ``engine-stopped``.
        """
        number = self.engine.connect(
            address,
            tls,
            timeout_ms=timeout_ms,
            handshake_ms=handshake_ms,
            unheard_ms=unheard_ms,
            source=source,
        )
        return self.adopt(number)

    def adopt(self, number: int) -> Connection:
        """Let a :class:`Connection` handle the further events of a connection, also of an accepted one."""
        connection = self._dialled[number] = Connection(self, number)
        return connection

    async def stop(self) -> None:
        """Close every connection, end the engine's thread and dispatch the remaining events."""
        if not self._reading:
            return
        # The thread flushes its queues, which may take half a second.
        await asyncio.get_running_loop().run_in_executor(None, self.engine.stop)
        while self._reading and self._take_batch():
            pass
        self._stop_reading()

    def _stop_reading(self) -> None:
        if self._reading:
            self._reading = False
            self._loop.remove_reader(self._fd)

    def _take_batch(self) -> bool:
        """Dispatch one batch of events; return false when there was none."""
        try:
            batch = self.engine.poll(BATCH)
        except _native.NativeError as cause:
            self._stop_reading()
            self._fail(str(cause.args[-1]))
            return False
        for item in batch:
            self._dispatch(decode(item))
        return bool(batch)

    def _dispatch(self, event: Event) -> None:
        connection = None
        if not isinstance(event, (Failed, Gossip, GossipBody)):
            connection = self._dialled.get(event.conn)
        if connection is not None and connection.handle(event):
            if isinstance(event, Closed):
                del self._dialled[event.conn]
            return
        try:
            self._on_event(event)
        except Exception as cause:  # noqa: BLE001 - one bad event must not discard the rest of the batch
            context = {"message": "handling a link event failed", "exception": cause}
            self._loop.call_exception_handler(context)

    def _fail(self, detail: str) -> None:
        for number, connection in self._dialled.items():
            connection.handle(Closed(number, "stopped", detail))
        self._dialled.clear()
        self._dispatch(Failed(detail))


class Connection:
    """One outbound connection for coroutines. Only one task may wait on it at a time.

    Lease events go to the link's callback, since leases outlive connections.
    """

    def __init__(self, link: Link, number: int) -> None:
        self.number = number
        self._engine = link.engine
        self._opened: Opened | None = None
        self._closed: Closed | None = None
        self._frames: deque[Frame] = deque()
        self._waiting_bytes = 0
        self._has_carried = False
        self._cause: Closed | None = None
        self._blocked = False
        self._event_arrived = asyncio.Event()
        self._carried: dict[int, asyncio.Future[Carried]] = {}

    async def opened(self, timeout: float) -> Opened:  # noqa: ASYNC109 - every wait here has a deadline
        """Wait until the handshake is done.

        Args:
            timeout: Seconds to wait.

        Raises:
            ConnectionClosedError: The handshake failed; the reason explains it.
            TimeoutError: The handshake takes longer.
        """
        async with asyncio.timeout(timeout):
            while self._opened is None:
                await self._wait()
            return self._opened

    async def receive_frame(self, timeout: float) -> Frame:  # noqa: ASYNC109
        """Wait for the next frame, control or data.

        Args:
            timeout: Seconds to wait.

        Raises:
            ConnectionClosedError: The connection ended, and all frames before the end were received.
            TimeoutError: No frame arrived.
        """
        if not self._frames:
            async with asyncio.timeout(timeout):
                await self._frame_arrived()
        return self._take_frame()

    async def next_frame(self) -> Frame:
        """Wait for the next frame without a deadline: heartbeats end a connection that is dead."""
        await self._frame_arrived()
        return self._take_frame()

    async def _frame_arrived(self) -> None:
        while not self._frames:
            await self._wait()

    def _take_frame(self) -> Frame:
        self._waiting_bytes -= len(self._frames[0].payload)
        return self._frames.popleft()

    async def receive(self, timeout: float) -> messages.AnyMessage:  # noqa: ASYNC109
        """Wait for the next control message; data frames before it are dropped.

        Args:
            timeout: Seconds to wait.

        Raises:
            ConnectionClosedError: The connection ended, and all messages before the end were received.
            TimeoutError: No message arrived.
            msgspec.DecodeError: The frame has no message of this version (``ValidationError`` included).
        """
        async with asyncio.timeout(timeout):
            while True:
                frame = await self.receive_frame(timeout)
                if frame.kind == _native.KIND_CONTROL:
                    return messages.decode(frame.payload)

    async def send(self, message: messages.AnyMessage, timeout: float = 10.0) -> None:  # noqa: ASYNC109
        """Queue a control message, and wait for space in the queue.

        Args:
            message: The message.
            timeout: Seconds to wait for space.

        Raises:
            ConnectionClosedError: The connection ended.
            TimeoutError: The peer does not read.
        """
        await self.send_frame(_native.KIND_CONTROL, 0, messages.encode(message), timeout)

    async def send_frame(
        self,
        kind: int,
        stream: int,
        payload: bytes,
        timeout: float = 10.0,  # noqa: ASYNC109
    ) -> None:
        """Queue one frame, and wait for space. Arguments and errors as in :meth:`send`."""
        if self.try_send(kind, stream, payload):
            return
        async with asyncio.timeout(timeout):
            while True:
                # Set before the attempt: the queue may have drained before ``try_send`` returns.
                self._blocked = True
                if self.try_send(kind, stream, payload):
                    self._blocked = False
                    return
                while self._blocked:
                    await self._wait()

    def try_send(self, kind: int, stream: int, payload: bytes) -> bool:
        """Queue one frame; return false without space or connection."""
        return self._closed is None and self._engine.send(self.number, kind, stream, payload)

    def carry(  # noqa: PLR0913 - as the engine has it
        self,
        stream: int,
        source: int | None,
        sink: int | None,
        *,
        window: int = WINDOW,
        ends_with_source: bool = False,
        reuse: Reuse = None,
    ) -> asyncio.Future[Carried]:
        """Copy bytes between a stream and descriptors from now on; the peer may send ``window`` bytes.

        The arguments are those of ``_native.Engine.carry``. Cancelling the returned future drops the stream.

        Raises:
            ConnectionClosedError: There is no connection; the future raises the same when the connection ends
                first.
        """
        is_started = self._closed is None and self._engine.carry(
            self.number,
            stream,
            source,
            sink,
            window=window,
            most_window=WINDOW,
            told=True,
            ends_with_source=ends_with_source,
            reuse=reuse,
        )
        if not is_started:
            raise ConnectionClosedError(self._closed or Closed(self.number, "closed", ""))
        self._has_carried = True
        ended = self._carried[stream] = asyncio.get_running_loop().create_future()

        def over(_: asyncio.Future[Carried]) -> None:
            del self._carried[stream]
            if ended.cancelled():
                self._engine.drop_stream(self.number, stream)

        ended.add_done_callback(over)
        return ended

    def close(self, reason: str = "closed") -> None:
        """Flush the queue and close the connection; an ended connection stays as it is."""
        self._engine.close(self.number, reason)

    def explain_end(self, reason: str, detail: str) -> None:
        """Give the coming end of the connection a reason that the native engine cannot know."""
        self._cause = Closed(self.number, reason, detail)

    async def closed(self, timeout: float) -> Closed:  # noqa: ASYNC109
        """Wait for the end of the connection.

        Args:
            timeout: Seconds to wait.

        Raises:
            TimeoutError: The connection has not ended.
        """
        async with asyncio.timeout(timeout):
            while self._closed is None:
                self._event_arrived.clear()
                await self._event_arrived.wait()
            return self._closed

    def handle(self, event: Event) -> bool:
        """Handle an event of this connection; return false for events that it does not handle."""
        match event:
            case Opened():
                self._opened = event
            case Frame():
                self._keep(event)
            case Drained():
                self._blocked = False
            case Carried() if event.stream in self._carried:
                _settle(self._carried[event.stream], event)
                return True  # nobody else waits for it
            case Closed():
                self._closed = self._cause or event
                for ended in list(self._carried.values()):
                    _settle(ended, ConnectionClosedError(self._closed))
            case _:
                return False
        self._event_arrived.set()
        return True

    def _keep(self, frame: Frame) -> None:
        if frame.kind == _native.KIND_DATA and self._has_carried:
            return  # of a stream that has just ended
        if len(self._frames) < MOST_WAITING and self._waiting_bytes < MOST_WAITING_BYTES:
            self._waiting_bytes += len(frame.payload)
            self._frames.append(frame)
        elif self._cause is None:
            self.explain_end("protocol", "the peer sent more data than can be buffered")
            self._engine.close(self.number, "protocol")

    async def _wait(self) -> None:
        """Wait for the next event; raise once the connection ended."""
        if self._closed is not None:
            raise ConnectionClosedError(self._closed)
        self._event_arrived.clear()
        await self._event_arrived.wait()


def _settle(ended: asyncio.Future[Carried], result: Carried | ConnectionClosedError) -> None:
    if ended.done():
        return
    if isinstance(result, Carried):
        ended.set_result(result)
    else:
        ended.set_exception(result)
