"""Sends a snapshot to a coordinator that was away too long for the log.

The leader asks that coordinator to fetch a copy of the database, with which it starts anew by itself.
"""

from __future__ import annotations

import asyncio
import logging
from pathlib import Path
from typing import Final

import msgspec
from aiohttp import web

from swarmlet._native import Quorum
from swarmlet.coordinator.group.leadership import Leadership
from swarmlet.coordinator.group.snapshots import COPY, applied_in, lent
from swarmlet.coordinator.peers.file_server import in_time, send
from swarmlet.coordinator.peers.files import Files
from swarmlet.coordinator.peers.messages import MEMBER, PeerServer
from swarmlet.coordinator.peers.peer_client import OtherCoordinators
from swarmlet.coordinator.store.schema import VERSION
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.coordinators import CoordinatorRecord

_DATABASE: Final = "/group/database"
_STANDING: Final = "/group/standing"
#: Seconds between two checks of a coordinator that starts anew, and for all checks together.
_LOOK_S: Final = 0.5
_PATIENCE_S: Final = 60.0
#: Seconds until another try with a coordinator that got no copy.
_PAUSE_S: Final = 5.0
#: Seconds for the leader to read the last answer.
_ANSWERED_S: Final = 0.2

logger = logging.getLogger("swarmlet.coordinator.api.group.copies")


class Seen(msgspec.Struct, frozen=True):
    """The status that a coordinator reports.

    ``entry`` is the coordinator's last entry of the log, and ``members`` are the coordinators at that entry.
    With ``whole``, the coordinator has all files. It supports the commands of the database format ``form``.
    """

    entry: int
    leads: bool
    members: tuple[int, ...]
    whole: bool
    form: int


class Copies:
    """Sends copies of the database to other coordinators, and fetches copies from them.

    Args:
        directory: The data directory of this coordinator.
        others: The other coordinators.
        quorum: This coordinator's part of the log.
        leadership: The current leader.
        files: The files beside the database.
    """

    def __init__(
        self, directory: Path, others: OtherCoordinators, quorum: Quorum, leadership: Leadership, files: Files
    ) -> None:
        self._directory = directory
        self._others = others
        self._quorum = quorum
        self._leadership = leadership
        self._files = files
        self._copy_lock = asyncio.Lock()
        self._tasks: set[asyncio.Task[None]] = set()
        self._fetching: asyncio.Task[int] | None = None
        #: Set once a copy has arrived, with which this coordinator has to start anew.
        self.came = asyncio.Event()

    def add(self, app: web.Application, ear: PeerServer) -> None:
        """Add the routes for other coordinators to an application."""
        app.router.add_get(_DATABASE, ear.answering(self._send_copy))
        app.router.add_post(_DATABASE, ear.answering(self._start_fetching))
        app.router.add_get(_STANDING, ear.answering(self._answer_status))

    async def status_of(self, coordinator: CoordinatorRecord) -> Seen:
        """Return the status of another coordinator; raises as :mod:`.peer_client`."""
        return msgspec.json.decode(await self._others.get(coordinator, _STANDING), type=Seen)

    def close(self) -> None:
        """Cancel the tasks under way."""
        for task in (*self._tasks, *([] if self._fetching is None else [self._fetching])):
            task.cancel()

    # ---- on the leader

    def bring_up_to_date(self, number: int) -> None:
        """Bring a coordinator up to date whose missing entries are gone from the log."""
        task = asyncio.create_task(self._bring_up_to_date(number))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _bring_up_to_date(self, number: int) -> None:
        """Let a coordinator fetch a copy, and report to the log whether it did."""
        has_copy, record = False, self._others.records.get(number)
        if record is not None:
            logger.info(
                "a coordinator is fetching a copy of the database", extra={"coordinator": record.name}
            )
            try:
                has_copy = await self._has_started_anew(record)
            except SwarmletError as failure:
                extra = {"coordinator": record.name, "why": failure.what}
                logger.warning("a coordinator could not be brought up to date", extra=extra)
        if not has_copy:
            await asyncio.sleep(_PAUSE_S)
        self._quorum.shipped(number, has_copy)

    async def _has_started_anew(self, coordinator: CoordinatorRecord) -> bool:
        """Return whether a coordinator started anew with a copy; raises as :mod:`.peer_client`."""
        entry = int(await self._others.repeat_until_done(coordinator, _DATABASE))
        for _ in range(round(_PATIENCE_S / _LOOK_S)):
            await asyncio.sleep(_LOOK_S)
            try:
                if (await self.status_of(coordinator)).entry >= entry:
                    return True
            except SwarmletError as failure:
                if failure.code != Code.OTHER_COORDINATOR_AWAY:
                    raise
        return False

    async def _send_copy(self, request: web.Request) -> web.StreamResponse:
        async with self._copy_lock:  # each copy takes as much room as the database while it is made
            file = await asyncio.to_thread(lent, self._directory)
        return await send(request, file)

    # ---- on the others

    async def _start_fetching(self, request: web.Request) -> web.Response:
        source = self._others.records.get(int(request.headers[MEMBER]))
        if source is None or self._leadership.role.serves:
            raise error(Code.NO_LEADER)
        if self._fetching is None or (self._fetching.done() and not self.came.is_set()):
            self._fetching = asyncio.create_task(self._fetch(source))
        return await in_time(self._fetching)

    async def _fetch(self, source: CoordinatorRecord) -> int:
        """Fetch a copy, and return the last entry in it."""
        logger.info("this coordinator is too far behind, and is fetching a copy of the database")
        draft = self._directory / f"{COPY}.part"
        await self._others.fetch(source, _DATABASE, draft)
        entry = (await asyncio.to_thread(applied_in, draft)).log_index
        draft.rename(self._directory / COPY)
        asyncio.get_running_loop().call_later(_ANSWERED_S, self.came.set)
        return entry

    async def _answer_status(self, _request: web.Request) -> web.Response:
        serves = self._leadership.role.serves
        entry = self._quorum.status()["committed"]
        status = Seen(entry, serves, tuple(self._others.records), self._files.is_whole, VERSION)
        return web.Response(body=msgspec.json.encode(status))
