"""Sends files to other coordinators, and answers them in time while a task takes long."""

from __future__ import annotations

import asyncio
import os
from typing import Any, Final

from aiohttp import web

from swarmlet.coordinator.peers.peer_client import NOT_YET

_PIECE: Final = 256 * 1024
#: Seconds after which a waiting coordinator gets the answer that a task goes on.
_WORD_S: Final = 10.0


async def send(request: web.Request, file: int) -> web.StreamResponse:
    """Answer with the rest of an open file, and close it."""
    try:
        response = web.StreamResponse()
        response.content_length = os.fstat(file).st_size - os.lseek(file, 0, os.SEEK_CUR)
        await response.prepare(request)
        while piece := await asyncio.to_thread(os.read, file, _PIECE):
            await response.write(piece)
        await response.write_eof()
        return response
    finally:
        os.close(file)


async def in_time(task: asyncio.Task[Any]) -> web.Response:
    """Answer with the result of a task, or that the task is not done yet; it goes on in any case.

    Raises:
        SwarmletError: The failure of the task.
    """
    done, _ = await asyncio.wait([task], timeout=_WORD_S)
    return web.Response(text=str(task.result())) if done else web.Response(status=NOT_YET)
