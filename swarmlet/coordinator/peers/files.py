"""Copies the files that users upload for nodes to all coordinators."""

from __future__ import annotations

import asyncio
import logging
import weakref
from collections.abc import Collection, Coroutine, Iterable
from pathlib import Path
from typing import Final

import msgspec
from aiohttp import web

from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.group.leadership import Leadership
from swarmlet.coordinator.peers.file_server import in_time, send
from swarmlet.coordinator.peers.messages import MEMBER, PeerServer
from swarmlet.coordinator.peers.peer_client import OtherCoordinators
from swarmlet.coordinator.store.backup_copy import needed_content
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model import coordinator_paths
from swarmlet.model.coordinators import CoordinatorRecord

_PATH: Final = "/group/content"
_PIECE: Final = 1 << 20
_NOT_HERE: Final = 204
#: Seconds for the others to fetch the files of a command; they continue after that.
_PATIENCE_S: Final = 25.0

logger = logging.getLogger("swarmlet.coordinator.api.group.files")


class Files:
    """The files that users uploaded, on all coordinators.

    Args:
        directory: The data directory of this coordinator.
        others: The other coordinators.
        store: The database of this coordinator.
        leadership: The current leader and votes.
    """

    def __init__(
        self, directory: Path, others: OtherCoordinators, store: Store, leadership: Leadership
    ) -> None:
        self.content = Content(directory / coordinator_paths.CONTENT)
        self._database = directory / coordinator_paths.DATABASE
        self._others = others
        self._store = store
        self._leadership = leadership
        #: One lock for each file that is fetched: a file may be offered and found missing at the same time.
        self._locks: weakref.WeakValueDictionary[str, asyncio.Lock] = weakref.WeakValueDictionary()
        self._tasks: set[asyncio.Task[None]] = set()
        #: The last entry of the log at which no file was missing.
        self._whole_at = -1

    def add(self, app: web.Application, ear: PeerServer) -> None:
        """Add the routes for other coordinators to an application."""
        app.router.add_get(f"{_PATH}/{{digest}}", ear.answering(self._send_file))
        app.router.add_post(_PATH, ear.answering(self._fetch_offered))

    def _start(self, work: Coroutine[None, None, None]) -> asyncio.Task[None]:
        """Start a task that goes on when its caller stops waiting."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._finish)
        return task

    def _finish(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (failure := task.exception()) is not None:
            logger.info("files could not be sent to another coordinator", extra={"why": str(failure)})

    def close(self) -> None:
        """Cancel the tasks under way."""
        for task in self._tasks:
            task.cancel()

    # ---- on the leader

    def offer(self, digest: str) -> None:
        """Let the others fetch a new file early, so that the command that needs the file waits less."""
        self._start(self.spread([digest]))

    async def spread(self, digests: Iterable[str]) -> None:
        """Return once enough coordinators have these files to decide.

        Raises:
            SwarmletError: ``SWL-727``: too few can fetch them; ``SWL-734``: the others take too long.
        """
        if needed := sorted(digests):
            body = msgspec.json.encode(needed)
            try:
                async with asyncio.timeout(_PATIENCE_S):
                    # Two coordinators with a voting node go on without one, which fetches the files later.
                    await self._others.most(
                        self._leadership.voters,
                        lambda coordinator: self._others.repeat_until_done(coordinator, _PATH, body),
                        strict=False,
                    )
            except TimeoutError:
                raise error(Code.FILES_ON_THEIR_WAY) from None

    async def _send_file(self, request: web.Request) -> web.StreamResponse:
        digest, offset = request.match_info["digest"], int(request.query.get("offset", 0))
        try:
            file = await asyncio.to_thread(self.content.open, digest, offset)
        except FileNotFoundError:
            return web.Response(status=_NOT_HERE)
        return await send(request, file)

    # ---- on the others

    @property
    def is_whole(self) -> bool:
        """Whether this coordinator had, since its start, every needed file that any coordinator has."""
        return self._whole_at >= 0

    async def fill(self) -> None:
        """Fetch the files that the database needs and the disk lacks, from any coordinator that has them.

        Raises:
            SwarmletError: A coordinator that may have a file does not answer, or the disk cannot store it.
        """
        applied, failures = self._store.stats()["applied"], []
        if applied == self._whole_at:
            return
        for digest in await asyncio.to_thread(self._missing):
            try:
                if not await self._ensure(digest, self._others.all()):
                    logger.warning("a file is missing on all coordinators", extra={"digest": digest})
            except SwarmletError as failure:
                failures.append(failure)
        if failures:
            raise failures[0]
        self._whole_at = applied

    def _missing(self) -> list[str]:
        needed = needed_content(self._database)
        self.content.sweep(needed)
        return [digest for digest in sorted(needed) if not self.content.progress_of(digest)[1]]

    async def _fetch_offered(self, request: web.Request) -> web.Response:
        source = self._others.records.get(int(request.headers[MEMBER]))
        digests = msgspec.json.decode(await request.read(), type=tuple[str, ...])
        if source is None:
            raise error(Code.NO_LEADER)
        return await in_time(self._start(self._ensure_all(digests, source)))

    async def fetch(self, digests: Collection[str], sources: Collection[CoordinatorRecord]) -> None:
        """Fetch the missing ones of these files, as far as a source has them; raises as :meth:`fill`."""
        for digest in digests:
            await self._ensure(digest, sources)

    async def _ensure_all(self, digests: Collection[str], source: CoordinatorRecord) -> None:
        for digest in digests:
            if not await self._ensure(digest, [source]):
                raise error(
                    Code.OTHER_COORDINATOR_AWAY,
                    name=source.name,
                    detail=f"it does not have the file {digest[:12]}",
                )

    async def _ensure(self, digest: str, sources: Collection[CoordinatorRecord]) -> bool:
        """Fetch a missing file from the first source that has it; return false if none has it.

        Raises:
            SwarmletError: A source that may have the file does not answer, or the disk cannot store it.
        """
        failure: SwarmletError | None = None
        async with self._locks.setdefault(digest, asyncio.Lock()):
            for source in sources:
                try:
                    if await self._fetch(digest, source):
                        return True
                except SwarmletError as failed:
                    failure = failed
        if failure is not None:
            raise failure
        return False

    async def _fetch(self, digest: str, source: CoordinatorRecord) -> bool:
        """Fetch the rest of a file; return false if the source does not have it."""
        held, is_whole = await asyncio.to_thread(self.content.progress_of, digest)
        if is_whole:
            return True
        async with self._others.request(source, f"{_PATH}/{digest}?offset={held}") as answer:
            if answer.status == _NOT_HERE:
                return False
            size = held + (answer.content_length or 0)
            async for piece in answer.content.iter_chunked(_PIECE):
                held = await asyncio.to_thread(self.content.add, digest, held, size, [piece])
            await asyncio.to_thread(self.content.add, digest, held, size, [])  # also for an empty file
        return True
