"""Reads long answers of the container engine (events, output) on the event loop, without threads.

A thread for every running container would be too much for a small board. This module sends a request over the
engine's unix socket, and hands on the plain bytes of the answer.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Mapping
from typing import NamedTuple

from swarmlet.errors import Code, error
from swarmlet.model.engine_http import (
    END_OF_HEAD,
    LIMIT,
    UPGRADE,
    archive_headers,
    body_headers,
    is_refusal,
    message_of,
    request_head,
    status_of,
)
from swarmlet.workloads.logs.output import STDERR, STDOUT

#: Seconds for connecting and for the head of the answer.
HEAD_S = 15.0
#: Most bytes of output to read at once, whatever length a frame claims.
_PART = 32 * 1024


async def check_listening(path: str) -> None:
    """Check that something listens at a socket.

    Raises:
        FileNotFoundError: There is no such socket.
        PermissionError: This user may not use it.
        SwarmletError: ``SWL-503`` with the reason.
    """
    try:
        async with asyncio.timeout(HEAD_S):
            _, writer = await asyncio.open_unix_connection(path)
        writer.close()
    except (FileNotFoundError, PermissionError):
        raise
    except ConnectionRefusedError as failure:
        raise error(Code.ENGINE_MISSING, detail=f"nothing is listening on {path}") from failure
    except OSError as failure:
        raise error(
            Code.ENGINE_MISSING, detail=f"{path}: {failure.strerror or _describe(failure)}"
        ) from failure


class EngineStreamError(Exception):
    """The engine did not answer, or not with a stream; the text is its message.

    ``status`` is the status of its HTTP answer, 0 without an answer.
    """

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status


class Feed(NamedTuple):
    """A long body of a request: its size in bytes, and a function that yields its pieces."""

    size: int
    pieces: Callable[[], AsyncIterator[bytes]]


@contextlib.asynccontextmanager
async def open_stream(  # noqa: PLR0913 - the parts of a request, by name
    path: str,
    target: str,
    method: str = "GET",
    *,
    headers: Mapping[str, str] | None = None,
    head_s: float = 0,
    body: bytes = b"",
    feed: Feed | None = None,
) -> AsyncIterator[asyncio.StreamReader]:
    """Send a request to the engine behind the unix socket ``path``; yield a reader of the answer.

    Args:
        path: The engine's socket.
        target: The target of the request, with the version of the API.
        method: ``GET``, ``POST``, ``PUT`` or ``DELETE``.
        headers: More headers of the request.
        head_s: Seconds that the answer's head may take, if more than usual.
        body: The body of the request, as JSON.
        feed: An archive to send instead of ``body``.

    Raises:
        EngineStreamError: No answer within the deadline, or a refusal.
    """
    try:
        async with asyncio.timeout(HEAD_S):
            reader, writer = await asyncio.open_unix_connection(path, limit=LIMIT)
    except OSError as failure:
        raise EngineStreamError(_describe(failure)) from failure
    try:
        async with asyncio.timeout(max(head_s, HEAD_S)):
            described = archive_headers(feed.size) if feed else body_headers(method, body)
            head = request_head(method, target, {**described, **(headers or {})})
            await _send(writer, head + body, feed)
            await _read_head(reader)
        yield reader
    except (OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError) as failure:
        raise EngineStreamError(_describe(failure)) from failure
    finally:
        writer.close()


async def open_both_ways(
    path: str, target: str, body: bytes
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Ask the engine behind the unix socket ``path`` to upgrade the connection to one with ``target``.

    Raises:
        EngineStreamError: No answer within the deadline, or a refusal.
    """
    writer = None
    try:
        async with asyncio.timeout(HEAD_S):
            reader, writer = await asyncio.open_unix_connection(path, limit=LIMIT)
            head = request_head("POST", target, UPGRADE | body_headers("POST", body))
            await _send(writer, head + body)
            await _read_head(reader)
    except (OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError, EngineStreamError) as failure:
        if writer is not None:
            writer.close()
        if isinstance(failure, EngineStreamError):
            raise
        raise EngineStreamError(_describe(failure)) from failure
    return reader, writer


def _describe(failure: Exception) -> str:
    """Return why a connection to the engine failed, for users."""
    if isinstance(failure, TimeoutError):
        return "the engine did not respond in time"
    if isinstance(failure, asyncio.IncompleteReadError):
        return "the engine closed the connection"
    return str(failure) or type(failure).__name__


async def _send(writer: asyncio.StreamWriter, request: bytes, feed: Feed | None = None) -> None:
    writer.write(request)
    await writer.drain()
    if feed is not None:
        async for piece in feed.pieces():
            writer.write(piece)
            await writer.drain()


async def _read_head(reader: asyncio.StreamReader) -> None:
    status = status_of(await reader.readuntil(END_OF_HEAD))
    if status is None:
        raise EngineStreamError("the response is not from a container engine")
    if is_refusal(status):
        raise EngineStreamError(f"{status} {message_of(await reader.read(4096))}", status)


async def read_output(reader: asyncio.StreamReader) -> AsyncIterator[tuple[int, bytes]]:
    """Yield ``(stream, bytes)`` from the engine's multiplexed output until it ends."""
    while (frame := await _frame(reader)) is not None:
        stream, left = frame
        while left:
            part = await reader.read(min(left, _PART))
            if not part:
                return
            left -= len(part)
            yield stream, part


async def read_messages(reader: asyncio.StreamReader) -> AsyncIterator[tuple[int, bytes]]:
    """Yield ``(stream, bytes)`` for each whole frame until the end; a log has one frame for each line.

    Frames that are longer than those of engines are skipped.
    """
    while (frame := await _frame(reader)) is not None:
        stream, length = frame
        try:
            if length <= LIMIT:
                yield stream, await reader.readexactly(length)
                continue
            while length:
                length -= len(await reader.readexactly(min(length, _PART)))
        except asyncio.IncompleteReadError:
            return


async def _frame(reader: asyncio.StreamReader) -> tuple[int, int] | None:
    """Return the stream and the length of the next frame; ``None`` at the end.

    Each frame begins with its stream (1 byte), three zero bytes and its length (4 bytes, big endian; Engine
    API, "Attach to a container", stream format).
    """
    try:
        header = await reader.readexactly(8)
    except asyncio.IncompleteReadError:
        return None
    return STDERR if header[0] == 2 else STDOUT, int.from_bytes(header[4:], "big")
