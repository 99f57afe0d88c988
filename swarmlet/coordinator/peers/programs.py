"""Lets the leader ask the other coordinators for their versions, and give them another one."""

from __future__ import annotations

import asyncio
import contextlib
from functools import partial
from typing import Final

import msgspec
from aiohttp import web

from swarmlet.coordinator.peers.files import Files
from swarmlet.coordinator.peers.messages import PeerServer
from swarmlet.coordinator.peers.peer_client import OtherCoordinators
from swarmlet.coordinator.updating.own_program import OwnProgram
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.coordinator_updates import ProgramRequest, ProgramStatus
from swarmlet.model.coordinators import CoordinatorRecord

_PATH: Final = "/group/program"
#: Seconds in which a coordinator has to tell its status.
_ANSWER_S: Final = 10.0


class Programs:
    """The programs of the coordinators.

    Args:
        own: The program of this coordinator.
        others: The other coordinators.
        files: The uploaded files, among them those of a new version.
        ear: Checks that requests come from coordinators.
    """

    def __init__(self, own: OwnProgram, others: OtherCoordinators, files: Files, ear: PeerServer) -> None:
        self._own = own
        self._others = others
        self._files = files
        self._ear = ear

    def add(self, app: web.Application) -> None:
        """Add the routes for other coordinators to an application."""
        app.router.add_get(_PATH, self._ear.answering(self._answer_status))
        app.router.add_post(_PATH, self._ear.answering(self._take))

    # ---- on the leader

    async def statuses(self) -> dict[str, ProgramStatus]:
        """Return the status of each other coordinator that answers, by name."""
        others = self._others.all()
        answers = await asyncio.gather(*map(self._status_of, others))
        return {other.name: status for other, status in zip(others, answers, strict=True) if status}

    async def _status_of(self, other: CoordinatorRecord) -> ProgramStatus | None:
        with contextlib.suppress(SwarmletError, TimeoutError):
            async with asyncio.timeout(_ANSWER_S):
                return msgspec.json.decode(await self._others.get(other, _PATH), type=ProgramStatus)
        return None

    async def give(self, name: str, request: ProgramRequest) -> bool:
        """Pass a request on to another coordinator; returns and raises as :meth:`OwnProgram.take`."""
        other = next((other for other in self._others.all() if other.name == name), None)
        if other is None:
            raise error(Code.NO_SUCH_COORDINATOR, name=name)
        async with self._others.request(other, _PATH, msgspec.json.encode(request)) as answer:
            return msgspec.json.decode(await answer.read(), type=bool)

    # ---- on the others

    async def _answer_status(self, _request: web.Request) -> web.Response:
        return web.Response(body=msgspec.json.encode(self._own.status()))

    async def _take(self, request: web.Request) -> web.Response:
        wanted = msgspec.json.decode(await request.read(), type=ProgramRequest)
        is_done = await self._own.take(wanted, partial(self._files.fetch, sources=self._others.all()))
        return web.Response(body=msgspec.json.encode(is_done))
