"""Stands in for the native engine between a coordinator and its nodes: messages, leases and streams."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import itertools
import os
import socket
from collections.abc import AsyncIterator, Callable
from typing import TYPE_CHECKING

from swarmlet import _native
from swarmlet.coordinator.nodes.connections import node_bytes
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link import events as ev
from swarmlet.link import messages as m
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.link.stream_messages import StreamClose

if TYPE_CHECKING:
    from tests.sim.app_life.node import Node

_READING = (0, 1, 120, 4000, 1, 2, 3, 4, 5)


class Line:
    """The connections of one run of a coordinator. It is that coordinator's ``Link``, and its engine."""

    def __init__(self, on_event: Callable[[ev.Event], None]) -> None:
        self.engine = self
        self.native = _native.Engine()  # for all that needs no node
        self._on_event = on_event
        self._loop = asyncio.get_running_loop()
        self._numbers = itertools.count(1)
        self._nodes: dict[int, Node] = {}
        self._admitted: dict[bytes, int] = {}
        self._lease_ms: dict[bytes, int] = {}
        self._lapses: dict[bytes, asyncio.TimerHandle] = {}
        self._is_cut = False

    def __getattr__(self, name: str):
        return getattr(self.native, name)

    # ---- for nodes

    def connect(self, node: Node) -> int:
        conn = next(self._numbers)
        self._nodes[conn] = node
        peer = ev.Peer("node", node_bytes(node.uid), bytes.fromhex(node.serial).lstrip(b"\0"), 2**50, False)  # noqa: FBT003
        self._tell(ev.Opened(conn, f"192.0.2.{node.number}:{conn}", bytes(32), peer, 1))
        return conn

    def say(self, conn: int, message: m.AnyMessage) -> None:
        if conn in self._nodes:
            self._tell(ev.Frame(conn, _native.KIND_CONTROL, 0, m.encode(message)))

    def _tell(self, event: ev.Event) -> None:
        self._loop.call_soon(lambda: self._is_cut or self._on_event(event))

    def cut(self) -> None:
        """End all connections at once, as the death of the coordinator does."""
        self._is_cut = True
        for conn in [*self._nodes]:
            self.close(conn)

    # ---- for the coordinator

    async def stop(self) -> None:
        self.cut()
        self.native.stop()

    def send(self, conn: int, kind: int, _stream: int, payload: bytes) -> bool:
        if conn in self._nodes and kind == _native.KIND_CONTROL:
            self._nodes[conn].inbox.put_nowait(m.decode(payload))
        return conn in self._nodes

    def close(self, conn: int, reason: str = "reset") -> None:
        if (node := self._nodes.pop(conn, None)) is None:
            return
        node.disconnect()
        self._tell(ev.Closed(conn, reason, ""))
        if self._admitted.get(uid := node_bytes(node.uid)) == conn:
            del self._admitted[uid]
            self._tell(ev.Lease(conn, uid, "suspect", 0))
            self.expect(uid, self._lease_ms[uid])

    def admit(self, conn: int, node: bytes, _heartbeat_ms: int, lease_ms: int) -> None:
        if conn in self._nodes and self._admitted.get(node) != conn:
            self._tell(ev.Lease(conn, node, "back" if node in self._lapses else "joined", 0))
            self.forget(node)
            self._admitted[node], self._lease_ms[node] = conn, lease_ms

    def expect(self, node: bytes, lease_ms: int) -> None:
        self._lapses[node] = self._loop.call_later(
            lease_ms / 1000, self._tell, ev.Lease(0, node, "lost", lease_ms)
        )

    def forget(self, node: bytes) -> None:
        if lapse := self._lapses.pop(node, None):
            lapse.cancel()

    def readings(self, nodes):
        return [(0, _READING) if node in self._admitted else None for node in nodes]

    @contextlib.asynccontextmanager
    async def open_stream(self, node_uid: str, target) -> AsyncIterator[Stream]:
        """Open a target on a node, as ``Streams.open_stream`` does."""
        broken = error(Code.NODE_UNREACHABLE, node=node_uid, detail="the connection to the node was closed")
        if (conn := self._admitted.get(node_bytes(node_uid))) is None:
            raise broken
        stream = Stream(broken)
        serving = self._nodes[conn].spawn(stream.serve(self._nodes[conn].open_target(target)))
        try:
            await stream.opened(serving)
            yield stream
        finally:
            serving.cancel()


class Stream:
    """Copies bytes between the descriptors of a node's target and those of the coordinator."""

    def __init__(self, broken: SwarmletError) -> None:
        self._broken = broken
        self._is_open = asyncio.Event()
        self._up, self._down = asyncio.Queue[bytes](), asyncio.Queue[bytes]()
        self._serving: asyncio.Task | None = None

    async def serve(self, target: contextlib.AbstractAsyncContextManager[StreamDescriptors]):
        """Run the node's end; return its failure, if it has one."""
        try:
            async with target as (source, sink, ended, ends_with_source, *_):
                self._is_open.set()
                writing = asyncio.ensure_future(_write(self._down, sink))
                try:
                    await _read(source, self._up)
                    failure = 0 if ends_with_source else await writing
                finally:
                    await _cancel(writing)
                await ended(ev.Carried(0, 0, 0, 0, failure))
        except SwarmletError as refusal:
            return refusal
        return None

    async def opened(self, serving: asyncio.Task) -> None:
        self._serving = serving
        serving.add_done_callback(lambda _: (self._is_open.set(), self._up.put_nowait(b"")))
        await self._is_open.wait()
        if serving.done():
            self._raise_failure()

    async def carry(self, source: int | None, sink: int | None) -> StreamClose:
        reading = asyncio.ensure_future(_read(source, self._down, ends=True))
        try:
            if not await _write(self._up, sink):
                await asyncio.wait([self._serving])
                self._raise_failure()
        finally:
            await _cancel(reading)
        return StreamClose(0)

    async def take_over(self, connection: socket.socket) -> None:
        with connection:
            await self.carry(connection.fileno(), connection.fileno())

    def _raise_failure(self) -> None:
        if failure := self._broken if self._serving.cancelled() else self._serving.result():
            raise failure


async def _cancel(task: asyncio.Future) -> None:
    task.cancel()
    await asyncio.wait([task])


@contextlib.asynccontextmanager
async def _watch(descriptor: int, *, for_writing: bool) -> AsyncIterator[tuple[int, Callable]]:
    """Yield a copy of a descriptor, and what waits until it is ready."""
    loop, copy = asyncio.get_running_loop(), os.dup(descriptor)
    add, remove = (
        (loop.add_writer, loop.remove_writer) if for_writing else (loop.add_reader, loop.remove_reader)
    )

    async def wait() -> None:
        add(copy, (ready := asyncio.Event()).set)
        try:
            await ready.wait()
        finally:
            remove(copy)

    os.set_blocking(copy, False)
    try:
        yield copy, wait
    finally:
        os.close(copy)


async def _read(source: int | None, chunks: asyncio.Queue[bytes], *, ends: bool = False) -> None:
    """Queue the bytes of a descriptor; if the stream ``ends`` with them, also an empty chunk."""
    if source is not None:
        async with _watch(source, for_writing=False) as (descriptor, wait):
            with contextlib.suppress(ConnectionError):
                while not await wait() and (chunk := os.read(descriptor, 65536)):
                    chunks.put_nowait(chunk)
    if ends:
        chunks.put_nowait(b"")


async def _write(chunks: asyncio.Queue[bytes], sink: int | None) -> int:
    """Write chunks until an empty one, and end the descriptor; return the number of an error, or 0."""
    if sink is None:
        while await chunks.get():
            pass
        return 0
    async with _watch(sink, for_writing=True) as (descriptor, wait):
        try:
            while chunk := await chunks.get():
                while chunk:
                    await wait()
                    chunk = chunk[os.write(descriptor, chunk) :]
        except ConnectionError:
            return errno.EPIPE
        with contextlib.suppress(OSError), socket.socket(fileno=os.dup(descriptor)) as end:
            end.shutdown(socket.SHUT_WR)
    return 0
