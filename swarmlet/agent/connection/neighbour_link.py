"""Runs one connection between two nodes, on which each opens streams to replicas of the other."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import AsyncIterator
from typing import Final

import msgspec

from swarmlet import _native
from swarmlet.agent.connection.node import Node
from swarmlet.agent.connection.streams import Streams
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.engine import Connection, ConnectionClosedError, first_window
from swarmlet.link.events import Carried
from swarmlet.link.messages import AnyMessage, decode, encode
from swarmlet.link.network_messages import Neighbour, NetworkHello
from swarmlet.link.node_stream import NodeStream
from swarmlet.link.stream_messages import StreamClose, StreamOpen, StreamOpened
from swarmlet.link.stream_targets import PortTarget
from swarmlet.workloads.supervisor import Supervisor

#: The streams of the node that dialled have the odd numbers, those of the other one the even ones.
_NUMBERS: Final = 65_536


class NeighbourLink:
    """An open connection with the node of ``row``."""

    def __init__(
        self, engine: _native.Engine, connection: Connection, row: Neighbour, *, has_dialled: bool
    ) -> None:
        self.engine, self.conn = engine, connection.number
        self.connection = connection
        self.row = row
        self._parity = int(has_dialled)
        self._numbers = (number % _NUMBERS for number in itertools.count(self._parity, 2))
        self._own: dict[int, NodeStream] = {}
        self._send_lock = asyncio.Lock()
        #: Whether the other node has accepted this one, and the connection has not ended.
        self.is_up = not has_dialled

    async def run(self, node: Node, workloads: Supervisor) -> None:
        """Handle the other node's messages until the connection ends."""
        async with asyncio.TaskGroup() as group:
            theirs = Streams(workloads, node, self._send, self.connection.carry, group)
            try:
                with contextlib.suppress(ConnectionClosedError, TimeoutError, msgspec.MsgspecError):
                    while True:
                        frame = await self.connection.next_frame()
                        if frame.kind == _native.KIND_CONTROL:
                            await self._handle(decode(frame.payload), theirs, workloads)
            finally:
                self.end()
                theirs.close_all()
                for stream in self._own.values():
                    stream.lost()

    def greet(self) -> None:
        """Tell the node that dialled that it may open streams."""
        self.send_frame(_native.KIND_CONTROL, 0, encode(NetworkHello()))

    def end(self) -> None:
        """Close the connection, and open nothing more for the other node."""
        self.is_up, self.row = False, msgspec.structs.replace(self.row, workloads=())
        self.connection.close()

    async def _handle(self, message: AnyMessage, theirs: Streams, workloads: Supervisor) -> None:
        match message:
            case NetworkHello():
                self.is_up = True
            case StreamOpen(number, target):
                is_allowed = isinstance(target, PortTarget) and workloads.network.get().serves(
                    self.row.workloads, target
                )
                is_theirs = 0 < number < _NUMBERS and number % 2 != self._parity
                if not (is_allowed and is_theirs and theirs.open(message)):
                    await self._send(
                        _native.KIND_CONTROL, 0, encode(StreamClose(number, Code.WORKLOAD_NOT_FOUND))
                    )
            case StreamOpened(number) if number in self._own:
                self._own[number].on_opened(message)
            case StreamClose(number) if number in self._own:
                self._own[number].on_closed(message)
            case StreamClose(number):
                theirs.close(number)

    @contextlib.asynccontextmanager
    async def open_stream(self, target: PortTarget) -> AsyncIterator[NodeStream]:
        """Open a stream to a replica of the other node for the length of a block.

        Raises:
            SwarmletError: The node refuses, or cannot be reached.
        """
        number = next(number for number in self._numbers if number and number not in self._own)
        if not self.send_frame(_native.KIND_CONTROL, 0, encode(StreamOpen(number, target))):
            raise self._broken("the connection to the node is busy")
        stream = self._own[number] = NodeStream(number, self, self._broken, first_window(len(self._own)))
        try:
            await stream.opened()
            yield stream
        finally:
            stream.leave()
            del self._own[number]
            if not stream.is_closed:
                with contextlib.suppress(ConnectionClosedError, TimeoutError):
                    await self._send(_native.KIND_CONTROL, 0, encode(StreamClose(number)))

    def carried(self, event: Carried) -> None:
        """Pass on that the native engine has ended a stream of this node."""
        if stream := self._own.get(event.stream):
            stream.on_carried(event)

    # ---- what a stream needs (``link/node_stream.py``)

    def send_frame(self, kind: int, stream: int, payload: bytes) -> bool:
        """Queue a frame; return false when there is no room or no connection."""
        return self.connection.try_send(kind, stream, payload)

    async def _send(self, kind: int, stream: int, payload: bytes) -> None:
        if not self._send_lock.locked() and self.send_frame(kind, stream, payload):
            return
        async with self._send_lock:
            try:
                await self.connection.send_frame(kind, stream, payload)
            except TimeoutError:
                self.connection.close("timed-out")
                raise

    def _broken(self, reason: str) -> SwarmletError:
        return error(Code.NODE_UNREACHABLE, node=self.row.node_uid, detail=reason)
