"""Copies keys between coordinators: to the others before a key is used, and here before this one leads."""

from __future__ import annotations

import asyncio
import logging
from pathlib import Path
from typing import Final

import msgspec
from aiohttp import web

from swarmlet.coordinator.group.keyring import Change, Keyring, keep_keyring, read_keyring
from swarmlet.coordinator.group.leadership import Leadership
from swarmlet.coordinator.mesh.hub import EPOCH_FILE
from swarmlet.coordinator.peers.messages import PeerServer
from swarmlet.coordinator.peers.peer_client import OtherCoordinators
from swarmlet.errors import SwarmletError
from swarmlet.model.coordinators import CoordinatorRecord

_PATH: Final = "/group/keys"
#: Seconds until another try to reach enough coordinators to decide.
_PAUSE_S: Final = 0.3

logger = logging.getLogger("swarmlet.coordinator.api.group.keys")
_decoder: Final = msgspec.msgpack.Decoder(Keyring)


class Keyrings:
    """The keys of all coordinators.

    Args:
        directory: The data directory of this coordinator.
        others: The other coordinators.
        leadership: The current leader and votes.
    """

    def __init__(self, directory: Path, others: OtherCoordinators, leadership: Leadership) -> None:
        self._directory = directory
        self._others = others
        self._leadership = leadership
        self._loop = asyncio.get_running_loop()
        self._write_lock = asyncio.Lock()

    def add(self, app: web.Application, ear: PeerServer) -> None:
        """Add the routes for other coordinators to an application."""
        app.router.add_get(_PATH, ear.answering(self._send_keys))
        app.router.add_post(_PATH, ear.answering(self._receive_keys))

    def changed(self) -> None:
        """Wait until enough coordinators to decide have the keys that were just written; for another thread.

        Raises:
            SwarmletError: ``SWL-727``: the new keys must not be used.
        """
        asyncio.run_coroutine_threadsafe(self.share(), self._loop).result()

    async def catch_up(self) -> bool:
        """Fetch the newest keys before this coordinator serves; return false if another one leads."""
        is_logged = False
        while self._leadership.role.serves:
            try:
                await self._compare()
            except SwarmletError as failure:
                if not is_logged:
                    logger.warning(
                        "the other coordinators' keys have not arrived yet", extra={"why": failure.what}
                    )
                is_logged = True
                await asyncio.sleep(_PAUSE_S)
            else:
                # Another leader has counted epochs: the current time is greater than any epoch of its mesh.
                (self._directory / EPOCH_FILE).unlink(missing_ok=True)
                return True
        return False

    async def follow(self, leader: CoordinatorRecord) -> None:
        """Fetch the leader's keys, and keep newer ones; raises as :mod:`.peer_client`."""
        await self._keep(await self._ask(leader))

    async def _compare(self) -> None:
        rings = await self._others.most(self._leadership.voters, self._ask, strict=False)
        for ring in rings:
            await self._keep(ring)
        own = await asyncio.to_thread(read_keyring, self._directory)
        if any(ring.change != own.change for ring in rings):
            await self.share()  # too few coordinators may have the newest one

    async def share(self) -> None:
        """Send the newest keys to enough coordinators to decide; raises as :meth:`changed`."""
        async with self._write_lock:
            own = await asyncio.to_thread(read_keyring, self._directory)
            change = Change(max(self._leadership.role.term, own.change.term), own.change.number + 1)
            ring = Keyring(change, own.files)
            await asyncio.to_thread(keep_keyring, self._directory, ring)
        body = msgspec.msgpack.encode(ring)
        await self._others.most(
            self._leadership.voters,
            lambda coordinator: self._others.repeat_until_done(coordinator, _PATH, body),
        )

    async def _ask(self, coordinator: CoordinatorRecord) -> Keyring:
        return _decoder.decode(await self._others.get(coordinator, _PATH))

    async def _keep(self, ring: Keyring) -> None:
        async with self._write_lock:
            if ring.change > (await asyncio.to_thread(read_keyring, self._directory)).change:
                await asyncio.to_thread(keep_keyring, self._directory, ring)
                logger.info("newer keys came from another coordinator")

    async def _send_keys(self, _request: web.Request) -> web.Response:
        own = await asyncio.to_thread(read_keyring, self._directory)
        return web.Response(body=msgspec.msgpack.encode(own))

    async def _receive_keys(self, request: web.Request) -> web.Response:
        await self._keep(_decoder.decode(await request.read()))
        return web.Response()
