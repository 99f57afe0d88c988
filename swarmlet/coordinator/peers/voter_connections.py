"""Serves the connections of nodes that vote, in the thread of the group.

A node opens one connection to each coordinator, and sends its certificate and its member number.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
import struct
from collections.abc import Callable, Iterator, Mapping
from typing import Final

import msgspec

from swarmlet._native import KIND_CONTROL
from swarmlet.coordinator.authority.api_authority import node_of
from swarmlet.coordinator.host.tasks import cancel_all
from swarmlet.link.dialer import notice_silence
from swarmlet.link.outbox import Outbox
from swarmlet.link.pieces import Assembly
from swarmlet.link.tls import Context, Tunnel
from swarmlet.link.voting import LONGEST, UNHEARD_S, Ballot, Enter, Word, ballots, decode, encode

_PIECE: Final = 64 * 1024
#: Length, kind, flags and stream of a frame, and the longest one (docs/develop/protocol.md).
_HEAD: Final = struct.Struct(">IBBH")
_LONGEST_FRAME: Final = 64 * 1024
#: Seconds for a node to identify itself.
_ENTER_S: Final = 5.0
#: Most connections of nodes that have not identified themselves yet.
_MOST_NEW: Final = 32
#: Most messages that wait for a node.
_WAITING: Final = 256

logger = logging.getLogger("swarmlet.coordinator.api.group.ballots")


class _NodeConnection:
    """A connection to a node: frames in and out of TLS."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, context: Context) -> None:
        self._reader, self._writer = reader, writer
        self._tunnel = Tunnel(context)
        self._plain = bytearray()
        self.waiting: Outbox[Word] = Outbox(_WAITING)

    async def handshake(self, data: bytes) -> str:
        """Do the handshake, which began with these bytes; return the node on the other side."""
        while not self._tunnel.handshake(data):
            self._writer.write(self._tunnel.to_send())
            data = await self._read()
        self._writer.write(self._tunnel.to_send())
        self._plain += self._tunnel.decrypt(b"")
        return node_of(self._tunnel.peer_certificate())

    async def receive(self) -> Word:
        """Return the next message.

        Raises:
            ConnectionError: The connection ended, or sends something else.
            MsgspecError: The message is malformed.
        """
        while (payload := self._payload()) is None:
            self._plain += self._tunnel.decrypt(await self._read())
        return decode(payload)

    async def send_queued(self) -> None:
        """Send queued messages until stopped."""
        async for word in self.waiting.messages():
            payload = encode(word)
            self._writer.write(self._tunnel.encrypt(_HEAD.pack(len(payload), KIND_CONTROL, 0, 0) + payload))
            await self._writer.drain()

    async def _read(self) -> bytes:
        data = await self._reader.read(_PIECE)
        if not data:
            raise ConnectionResetError
        return data

    def _payload(self) -> bytes | None:
        if len(self._plain) < _HEAD.size:
            return None
        length, kind, _, _ = _HEAD.unpack_from(self._plain)
        if kind != KIND_CONTROL or length > _LONGEST_FRAME:
            raise ConnectionError("invalid WebSocket frame")
        end = _HEAD.size + length
        if len(self._plain) < end:
            return None
        payload = bytes(self._plain[_HEAD.size : end])
        del self._plain[:end]
        return payload


class Ballots:
    """Exchanges messages with the nodes that vote. Any thread may use it.

    Args:
        loop: The event loop of the thread that serves the nodes.
        context: Returns the TLS context for connections to nodes.
        receive: Handles each message of the group without waiting.
        enter: Called in that thread with the number of a node that has none of the log.
    """

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        context: Callable[[], Context],
        receive: Callable[[bytes], None],
        enter: Callable[[int], object],
    ) -> None:
        self._loop = loop
        self._context = context
        self._receive = receive
        self._enter = enter
        #: The node of each member that only votes.
        self.known: Mapping[int, str] = {}
        self._lines: dict[int, _NodeConnection] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._unidentified = 0

    def accept(self, connection: socket.socket, first: bytes) -> None:
        """Serve a connection from which these bytes have been read."""
        self._loop.call_soon_threadsafe(self._begin, connection, first)

    def send(self, number: int, message: bytes) -> None:
        """Send a message of the group to a node, if the node is connected."""
        self._queue(number, ballots(message))

    def send_to(self, number: int, word: Word) -> bool:
        """Send a message to a node; return false if the node is not connected."""
        self._queue(number, iter([word]))
        return number in self._lines

    def answering(self) -> frozenset[int]:
        """Return the numbers of the connected nodes."""
        return frozenset(self._lines)

    # ---- the thread

    def _queue(self, number: int, words: Iterator[Word]) -> None:
        def put() -> None:
            if (line := self._lines.get(number)) is not None:
                for word in words:
                    line.waiting.put(word)

        with contextlib.suppress(RuntimeError):  # the thread has ended
            self._loop.call_soon_threadsafe(put)

    def _begin(self, connection: socket.socket, first: bytes) -> None:
        if self._unidentified >= _MOST_NEW:
            connection.close()
            return
        task = self._loop.create_task(self._serve(connection, first))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _serve(self, connection: socket.socket, first: bytes) -> None:
        notice_silence(connection)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(UNHEARD_S * 1000))
        reader, writer = await asyncio.open_connection(sock=connection)
        try:
            line = _NodeConnection(reader, writer, self._context())
            number = await self._identify(line, first)
            if number:
                await self._exchange(number, line)
        except (OSError, TimeoutError, msgspec.MsgspecError, UnicodeDecodeError) as failure:
            logger.debug("a voting node disconnected", extra={"why": str(failure)})
        finally:
            writer.close()

    async def _identify(self, line: _NodeConnection, first: bytes) -> int:
        """Return the member number of a node; 0 if this coordinator does not know the node as a member."""
        self._unidentified += 1
        try:
            async with asyncio.timeout(_ENTER_S):
                node, word = await line.handshake(first), await line.receive()
        finally:
            self._unidentified -= 1
        if not isinstance(word, Enter) or not node or self.known.get(word.number) != node:
            return 0
        self._lines[word.number] = line
        if word.is_new:
            self._enter(word.number)
        return word.number

    async def _exchange(self, number: int, line: _NodeConnection) -> None:
        """Pass messages on in both directions until the connection ends."""
        saying = asyncio.ensure_future(line.send_queued())
        assembly = Assembly(LONGEST)
        try:
            while self._lines.get(number) is line and not saying.done():
                word = await line.receive()
                if isinstance(word, Ballot) and (message := assembly.add(word)) is not None:
                    self._receive(message)
        finally:
            await cancel_all([saying])
            if self._lines.get(number) is line:
                del self._lines[number]
