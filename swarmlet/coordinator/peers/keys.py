"""Copies keys between coordinators: to the others before a key is used, and here before this one leads."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from pathlib import Path
from typing import Final

import msgspec
from aiohttp import web

from swarmlet.coordinator.group.keyring import Change, Keyring, keep_keyring, read_keyring
from swarmlet.coordinator.group.leadership import Leadership
from swarmlet.coordinator.mesh.hub import EPOCH_FILE
from swarmlet.coordinator.peers.messages import PeerServer
from swarmlet.coordinator.peers.peer_client import OtherCoordinators
from swarmlet.coordinator.store.sqlite import Store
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
        store: Confirms that this coordinator leads.
    """

    def __init__(
        self, directory: Path, others: OtherCoordinators, leadership: Leadership, store: Store
    ) -> None:
        self._directory = directory
        self._others = others
        self._leadership = leadership
        self._store = store
        self._loop = asyncio.get_running_loop()
        self._write_lock = asyncio.Lock()

    def add(self, app: web.Application, ear: PeerServer) -> None:
        """Add the routes for other coordinators to an application."""
        app.router.add_get(_PATH, ear.answering(self._send_keys))
        app.router.add_post(_PATH, ear.answering(self._receive_keys))

    def commit(self, term: int, write: Callable[[], None]) -> None:
        """Write a new key as the leader of a term, and wait until it is shared; for another thread.

        Raises:
            SwarmletError: As :meth:`share`: the new key must not be used.
        """
        asyncio.run_coroutine_threadsafe(self.share(term, write), self._loop).result()

    async def catch_up(self) -> bool:
        """Fetch the newest keys before this coordinator serves; return false if another one leads."""
        is_logged = False
        while self._leadership.role.serves:
            term = self._leadership.role.term
            try:
                await self._compare(term)
            except SwarmletError as failure:
                if not is_logged:
                    logger.warning(
                        "the other coordinators' keys have not arrived yet", extra={"why": failure.what}
                    )
                is_logged = True
                await asyncio.sleep(_PAUSE_S)
            else:
                if self._leadership.role.term != term:
                    continue  # another leader may have changed the keys meanwhile
                # Another leader has counted epochs: the current time is greater than any epoch of its mesh.
                (self._directory / EPOCH_FILE).unlink(missing_ok=True)
                return True
        return False

    async def follow(self, leader: CoordinatorRecord) -> None:
        """Fetch the leader's keys, and keep newer ones; raises as :mod:`.peer_client`."""
        await self._keep(await self._ask(leader))

    async def _compare(self, term: int) -> None:
        rings = await self._others.most(self._leadership.voters, self._ask, strict=False)
        for ring in rings:
            await self._keep(ring)
        own = await asyncio.to_thread(read_keyring, self._directory)
        if any(ring.change != own.change for ring in rings):
            await self.share(term)  # too few coordinators may have the newest one

    async def share(self, term: int, write: Callable[[], None] | None = None) -> None:
        """Send the keys to enough coordinators to decide, after ``write`` has changed a key file.

        The lock keeps a later leader's keys out from the confirmation until the write is done. The change
        belongs to ``term`` however long the disk takes, so that those keys replace it.

        Raises:
            SwarmletError: ``SWL-721``: the term is over. ``SWL-727``: too few coordinators have the keys.
        """
        async with self._write_lock:
            await self._store.confirm(term)
            if write is not None:
                await asyncio.to_thread(write)
            own = await asyncio.to_thread(read_keyring, self._directory)
            change = Change(max(term, own.change.term), own.change.number + 1)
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
