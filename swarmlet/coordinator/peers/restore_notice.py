"""Passes on among the coordinators of a group that their cluster was restored elsewhere."""

from __future__ import annotations

import asyncio
import contextlib
from typing import Final

import msgspec
from aiohttp import web

from swarmlet.coordinator.nodes.restore_fencing import RestoreFencing
from swarmlet.coordinator.peers.messages import PeerServer
from swarmlet.coordinator.peers.peer_client import OtherCoordinators
from swarmlet.errors import SwarmletError
from swarmlet.model.coordinators import CoordinatorRecord
from swarmlet.model.restores import Restore

_PATH: Final = "/group/outranked"
#: Seconds to wait for another coordinator. One that misses the news hears it from a node if it ever leads.
_PATIENCE_S: Final = 2.0


class Outranking:
    """Tells the other coordinators of a restore that outranks them, and hears it from them."""

    def __init__(self, others: OtherCoordinators) -> None:
        self._others = others
        self._rank: RestoreFencing | None = None

    def add(self, app: web.Application, ear: PeerServer) -> None:
        """Add the routes for other coordinators to an application."""
        app.router.add_post(_PATH, ear.answering(self._receive))

    def share(self, rank: RestoreFencing | None) -> None:
        """Let the whole group step down together with this coordinator."""
        self._rank = rank
        if rank is not None:
            rank.tell_others = self._tell_all

    async def _tell_all(self, restore: Restore) -> None:
        await asyncio.gather(*(self._tell(other, restore) for other in self._others.all()))

    async def _tell(self, other: CoordinatorRecord, restore: Restore) -> None:
        with contextlib.suppress(SwarmletError, TimeoutError):
            async with asyncio.timeout(_PATIENCE_S):
                await self._others.repeat_until_done(other, _PATH, msgspec.json.encode(restore))

    async def _receive(self, request: web.Request) -> web.Response:
        restore = msgspec.json.decode(await request.read(), type=Restore)
        if self._rank is not None:
            await asyncio.shield(self._rank.step_down(restore))  # the sender may hang up meanwhile
        return web.Response()
