"""A read-only registry for the length of one pull: it serves one image, only to this machine.

The registry supports the few routes of the distribution API that a pull needs, by HTTP on loopback, under a
secret path. The engine requests only missing layers.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from typing import Final, NamedTuple
from weakref import WeakSet

from swarmlet.errors import SwarmletError

#: Most seconds and bytes of a request.
_REQUEST_S: Final = 30.0
_REQUEST_MOST: Final = 64 * 1024
_REQUEST = re.compile(r"(GET|HEAD) (/v2/\S*) HTTP/1\.[01]\r\n")
_RANGE = re.compile(r"\r\nrange: *bytes=([0-9]{1,15})-\r\n", re.IGNORECASE)


class Held(NamedTuple):
    """A part of the image."""

    kind: str
    size: int


#: Yields a part from an offset on, while it is received from the coordinator.
Read = Callable[[str, int, int], AsyncGenerator[bytes, None]]


class Registry:
    """Serves the parts of an image.

    Args:
        parts: The parts of the image, by digest.
        read: Yields the bytes of a part for its digest, its size and an offset.
    """

    def __init__(self, parts: Mapping[str, Held], read: Read) -> None:
        self._parts = parts
        self._read = read
        self._path = f"{os.urandom(16).hex()}/image"
        #: Whether the engine reached this registry.
        self.reached = False
        #: Why a part could not be sent.
        self.failure: SwarmletError | None = None
        #: Set with that: an engine would ask again for a minute.
        self.failed = asyncio.Event()
        self._connections = WeakSet[asyncio.WriteTransport]()

    @contextlib.asynccontextmanager
    async def open(self) -> AsyncIterator[str]:
        """Serve for the length of an ``async with`` block; yield the image's name without its digest."""
        server = await asyncio.start_server(self._answer, "127.0.0.1", 0, limit=_REQUEST_MOST)
        try:
            yield f"127.0.0.1:{server.sockets[0].getsockname()[1]}/{self._path}"
        finally:
            server.close()
            for connection in [*self._connections]:  # an engine may go on with a pull that has failed
                if connection.get_write_buffer_size() or not connection.is_closing():
                    connection.abort()

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._connections.add(writer.transport)
        with contextlib.suppress(
            OSError, TimeoutError, asyncio.IncompleteReadError, asyncio.LimitOverrunError
        ):
            async with asyncio.timeout(_REQUEST_S):
                # Engines try TLS first, which does not begin with a letter, and then continue without TLS.
                first = await reader.readexactly(1)
                request = first + (await reader.readuntil(b"\r\n\r\n") if first.isalpha() else b"")
            await self._serve(request.decode("latin-1"), writer)
        writer.close()

    async def _serve(self, request: str, writer: asyncio.StreamWriter) -> None:
        match = _REQUEST.match(request)
        if match is None:
            return await _say(writer, "400 Bad Request")
        if match[2] == "/v2/":
            return await _say(writer, "200 OK")
        path, _, digest = match[2].rpartition("/sha256:")
        part = self._parts.get(digest)
        if part is None or path not in {f"/v2/{self._path}/{kind}" for kind in ("manifests", "blobs")}:
            return await _say(writer, "404 Not Found")
        self.reached = True
        headers = {"Content-Type": part.kind, "Docker-Content-Digest": f"sha256:{digest}"}
        range_match = _RANGE.search(request)
        offset = 0 if range_match is None else min(int(range_match[1]), part.size)
        if range_match is not None:
            headers["Content-Range"] = f"bytes {offset}-{part.size - 1}/{part.size}"
        status = "200 OK" if range_match is None else "206 Partial Content"
        await _say(writer, status, part.size - offset, headers)
        if match[1] == "GET":
            await self._send(writer, digest, part.size, offset)
        return None

    async def _send(self, writer: asyncio.StreamWriter, digest: str, size: int, offset: int) -> None:
        try:
            async with contextlib.aclosing(self._read(digest, size, offset)) as pieces:
                async for data in pieces:
                    writer.write(data)
                    await writer.drain()
        except SwarmletError as failure:
            self.failure = failure  # the engine sees only a short answer
            self.failed.set()


async def _say(
    writer: asyncio.StreamWriter, status: str, size: int = 0, headers: Mapping[str, str] | None = None
) -> None:
    lines = {"Content-Length": str(size), "Connection": "close", **(headers or {})}
    head = "".join(f"{name}: {value}\r\n" for name, value in lines.items())
    writer.write(f"HTTP/1.1 {status}\r\nDocker-Distribution-Api-Version: registry/2.0\r\n{head}\r\n".encode())
    await writer.drain()
