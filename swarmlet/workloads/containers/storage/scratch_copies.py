"""Copies a folder of one scratch volume into another, since only the newest engines mount a part of one.

The engine reads and writes inside the container, so no link that a step has made leads to files of the node.
It does only one of both at a time, so the archive waits in a file.
"""

from __future__ import annotations

import asyncio
import tempfile
from collections.abc import AsyncIterator
from functools import partial
from http import HTTPStatus
from typing import IO, Final, NamedTuple
from urllib.parse import quote

from swarmlet.errors import Code, error
from swarmlet.model.engine_http import LIMIT
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.pull_progress import words
from swarmlet.workloads.containers.storage.volumes import ask_engine
from swarmlet.workloads.containers.stream import EngineStreamError, Feed
from swarmlet.workloads.resources.volumes import amount

#: Seconds that a busy engine may take to begin an answer.
_HEAD_S: Final = 120


class FolderCopier(NamedTuple):
    """Copies folders of at most ``most`` bytes within a created container, by way of ``spool_dir``."""

    engine: Engine
    container_id: str
    spool_dir: str | None
    most: int

    async def copy(self, source: str, target: str) -> None:
        """Copy the content of a folder, unless it is missing.

        Raises:
            SwarmletError: ``SWL-507`` if the source is no folder or the copy fails, ``SWL-594``.
        """
        try:
            if await self._exists(source):
                with tempfile.TemporaryFile(dir=self.spool_dir) as spool:
                    await self._read(f"{source}/.", spool)
                    feed = Feed(spool.tell(), partial(_pieces, spool))
                    await ask_engine(
                        self.engine, "PUT", f"{self._address(target)}&copyUIDGID=false", feed=feed
                    )
        except (EngineStreamError, OSError) as failure:
            detail = f"the folder {source} cannot be copied to {target}: {words(str(failure))}"
            raise error(Code.ENGINE_REFUSED, detail=detail) from failure

    async def _exists(self, path: str) -> bool:
        try:
            async with self.engine.stream(self._address(path), "HEAD", head_s=_HEAD_S):
                return True
        except EngineStreamError as failure:
            if failure.status != HTTPStatus.NOT_FOUND:
                raise
            return False

    async def _read(self, path: str, spool: IO[bytes]) -> None:
        async with self.engine.stream(self._address(path), "GET", head_s=_HEAD_S) as answer:
            while piece := await answer.read(LIMIT):
                await asyncio.to_thread(spool.write, piece)
                if spool.tell() > self.most:
                    raise error(Code.SCRATCH_FULL, size=amount(spool.tell()), limit=amount(self.most))

    def _address(self, path: str) -> str:
        return f"/containers/{self.container_id}/archive?path={quote(path)}"


async def _pieces(spool: IO[bytes]) -> AsyncIterator[bytes]:
    spool.seek(0)
    while piece := await asyncio.to_thread(spool.read, LIMIT):
        yield piece
