"""Reads the body of a request from its socket, past the HTTP server, in fewer and larger pieces.

aiohttp passes a body on in small parts, each by way of the event loop. After the head, the number of further
bytes is known. A thread reads them as long as they keep arriving, and the event loop waits in between.
"""

from __future__ import annotations

import asyncio
import os
import select
import socket
from collections.abc import Iterator
from typing import Any

from aiohttp import web

#: Bytes that are read at once, and bytes after which other uploads have their turn.
_PIECE = 1024 * 1024
_TURN = 16 * _PIECE
#: Milliseconds for which a thread waits for more data.
_PATIENCE_MS = 20
#: Set in a request whose body was read here: its connection is good for the answer alone. Request keys exist
#: since aiohttp 3.14.
TAPPED: Any = web.RequestKey("tapped", bool) if hasattr(web, "RequestKey") else "tapped"


class Tap:
    """The unread rest of one body."""

    def __init__(self, request: web.Request, length: int) -> None:
        """Start to read the body, of ``length`` bytes, of a request from which nothing was read yet."""
        request[TAPPED] = True
        self._content, self._transport = request.content, request.transport
        self._first = bytearray()
        while data := request.content.read_nowait():
            self._first += data
        #: Bytes that have not arrived yet.
        self.left = length
        self._socket: socket.socket | None = None
        if len(self._first) < length and request.transport is not None:
            request.transport.pause_reading()
            descriptor = request.transport.get_extra_info("socket").fileno()
            self._socket = socket.socket(fileno=os.dup(descriptor))
        self._buffer = bytearray(min(_PIECE, length))
        #: Whether the sender has gone.
        self.is_cut = False

    def close(self) -> None:
        """Return the socket to the server, for the answer alone; the server drops the rest of the body."""
        if self._socket is not None:
            self._socket.close()
            self._socket = None
            if not self.left:
                self._content.feed_eof()
            elif self._transport is not None:
                self._transport.resume_reading()

    async def ready(self) -> None:
        """Wait for more data."""
        if self._first or self._socket is None:
            return
        loop, readable = asyncio.get_running_loop(), asyncio.Event()
        loop.add_reader(self._socket.fileno(), readable.set)
        try:
            await readable.wait()
        finally:
            loop.remove_reader(self._socket.fileno())

    def pieces(self) -> Iterator[bytes | bytearray | memoryview]:
        """Yield data that arrives without a pause, on a thread; each piece is valid until the next one."""
        if self._first:
            self.left -= len(self._first)
            first, self._first = self._first, bytearray()
            yield first
        turn, view = _TURN, memoryview(self._buffer)
        while self._socket is not None and self.left and turn > 0:
            try:
                count = self._socket.recv_into(view[: self.left])
            except BlockingIOError:
                waiting = select.poll()
                waiting.register(self._socket, select.POLLIN)
                if not waiting.poll(_PATIENCE_MS):
                    return
                continue
            if not count:
                self.is_cut = True
                return
            self.left -= count
            turn -= count
            yield view[:count]
