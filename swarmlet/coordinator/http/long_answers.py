"""Sends long answers piece by piece: lists in slices, and files and text as they arrive.

Text goes on until it ends, the client disconnects or the coordinator stops. Text is a workload's own, and
must not be mistaken for a message of the coordinator. So a failure follows a mark that the workload cannot
know, and the answer is left unfinished when the coordinator stops.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import secrets
from collections.abc import AsyncGenerator
from typing import Any

from aiohttp import web

from swarmlet.coordinator.control.contents import Download
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.host.tasks import cancel_all
from swarmlet.coordinator.http import answers
from swarmlet.errors import SwarmletError

#: The response header with the mark that precedes a failure at the end of the text.
MARK = "Failure-Mark"
#: Bytes of a listing that are sent together; a shorter one is sent with its length.
_PIECE = 256 * 1024

logger = logging.getLogger(__name__)


async def stream(
    request: web.Request,
    answer: AsyncGenerator[bytes, None] | Listing[Any] | Download,
    stopping: asyncio.Event,
) -> web.StreamResponse:
    """Answer with text, a listing or a file.

    Raises:
        SwarmletError: As the text does before its first chunk.
    """
    if isinstance(answer, Listing):
        return await _send_listing(request, answer)
    if isinstance(answer, Download):
        return await _send_file(request, answer)
    return await _send_text(request, answer, stopping)


async def _send_file(request: web.Request, download: Download) -> web.StreamResponse:
    """Answer with a file and its length. A later failure aborts the connection before the last byte.

    Raises:
        SwarmletError: The file cannot be opened.
    """
    async with download.opened as file:
        headers = {
            "Content-Disposition": f'attachment; filename="{download.name}"',
            "Cache-Control": "no-store",
        }
        response = web.StreamResponse(headers=headers)
        response.content_type, response.content_length = download.content_type, file.size
        await response.prepare(request)
        is_whole = False
        try:
            async for piece in file.pieces:
                await response.write(piece)
            is_whole = True
        except SwarmletError as failure:
            logger.warning("a download failed", extra={"file": download.name, "why": str(failure)})
        finally:
            if not is_whole and request.transport is not None:
                request.transport.abort()
    return response


async def _send_listing(request: web.Request, listing: Listing[Any]) -> web.StreamResponse:
    """Answer with a listing; other requests are served after each slice of it."""
    response = web.StreamResponse()
    response.content_type = "application/json"
    pieces: list[bytes] = []
    size = 0
    try:
        for part in listing.parts():
            pieces.append(part)
            size += len(part)
            if size >= _PIECE:
                if not response.prepared:
                    await response.prepare(request)
                await response.write(b"".join(pieces))
                pieces.clear()
                size = 0
            await asyncio.sleep(0)
    except Exception:
        if response.prepared and request.transport is not None:
            request.transport.close()  # without the last chunk, no client takes a part for the whole
        raise
    if not response.prepared:
        return web.Response(body=b"".join(pieces), content_type="application/json")
    await response.write(b"".join(pieces))
    await response.write_eof()
    return response


async def _send_text(
    request: web.Request, chunks: AsyncGenerator[bytes, None], stopping: asyncio.Event
) -> web.StreamResponse:
    """Answer with ``chunks``.

    A failure before the first chunk is an error like any other; a later one follows the mark.

    Raises:
        SwarmletError: As ``chunks`` does before its first chunk.
    """
    response = web.StreamResponse()
    response.content_type = "text/plain"
    response.charset = "utf-8"
    mark = secrets.token_hex(16)
    response.headers[MARK] = mark
    async with contextlib.aclosing(chunks), contextlib.aclosing(until_stopped(chunks, stopping)) as coming:
        try:
            async for chunk in coming:
                if not response.prepared:
                    await response.prepare(request)
                await response.write(chunk)
        except SwarmletError as failure:
            if not response.prepared:
                raise
            await response.write(mark.encode() + answers.body_of(failure))
        if not response.prepared:
            await response.prepare(request)
        if stopping.is_set() and request.transport is not None:
            request.transport.close()  # no last chunk: the next coordinator may have more
        else:
            await response.write_eof()
    return response


async def until_stopped(
    chunks: AsyncGenerator[bytes, None], stopping: asyncio.Event
) -> AsyncGenerator[bytes, None]:
    """Yield ``chunks`` until ``stopping`` is set."""
    stopped = asyncio.ensure_future(stopping.wait())
    coming: asyncio.Future[bytes | None] | None = None
    try:
        while True:
            coming = asyncio.ensure_future(anext(chunks, None))
            await asyncio.wait([coming, stopped], return_when=asyncio.FIRST_COMPLETED)
            chunk = coming.result() if coming.done() else None
            if chunk is None:
                return
            yield chunk
    finally:
        await cancel_all([stopped] if coming is None else [stopped, coming])
