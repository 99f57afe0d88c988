"""Serves the script and the agents to the HTTPS clients that the engine finds on the cluster's port.

Anybody may ask, so nothing here is secret, nothing is written or logged for a request (D4), and every
connection has bounds of time and bytes (D1, D3). One connection gets one answer.
"""

from __future__ import annotations

import asyncio
import contextlib
import io
import resource
import socket
from collections import Counter
from functools import cached_property, partial
from pathlib import Path
from typing import BinaryIO, Final

from swarmlet._native import SigningKey
from swarmlet.coordinator.authority.api_authority import PinnedLeaf, pinned_leaf
from swarmlet.coordinator.downloads.agent_files import AgentFiles, Offer
from swarmlet.coordinator.downloads.answers import END, answer
from swarmlet.coordinator.downloads.rate_limit import ALL_BYTES_PER_S, Places, Throttle
from swarmlet.coordinator.host.limiter import source_of
from swarmlet.coordinator.host.tasks import cancel_all
from swarmlet.link.tls import Context, Tunnel, download_context
from swarmlet.model.address import Address
from swarmlet.model.digest import sha256_hex
from swarmlet.model.views import SCRIPT_PATH, Installer

#: The most connections; fewer if they would take more than a quarter of the descriptors, two each.
MOST_CONNECTIONS: Final = 512
#: Seconds and bytes for the handshake and the request together.
REQUEST_S: Final = 20.0
REQUEST_BYTES: Final = 16 * 1024
#: A client must take each piece of a file within these seconds: about 4 kbit/s.
PIECE: Final = 32 * 1024
PIECE_S: Final = 60.0
#: A handshake takes as much of the processor as sending these bytes.
_HANDSHAKE_BYTES: Final = 128 * 1024


class Downloads:
    """The HTTPS side of the cluster's port.

    Args:
        directory: The directory with the agents, if there is one.
        token_key: The key of this port is derived from it. So it is the same on every coordinator and after
            a restore, for as long as tokens are valid.
    """

    def __init__(self, directory: Path | None, token_key: SigningKey) -> None:
        self._shelf, self._token_key = AgentFiles(directory), token_key
        descriptors, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        self._places: Places[asyncio.Task[None]] = Places(min(MOST_CONNECTIONS, descriptors // 8))
        self._throttle = Throttle(ALL_BYTES_PER_S)
        self._loop = asyncio.get_running_loop()
        #: How connections ended, for the statistics.
        self.counts = Counter(answered=0, broken=0, crowded_out=0)

    async def installer(self, addresses: tuple[str, ...]) -> Installer | None:
        """Return what a device needs to fetch its agent at these addresses; ``None`` without any agent."""
        offer = await self._shelf.offer(self._leaf.pin)
        addresses = tuple(address for address in addresses if "%" not in address)  # a zone is of this machine
        if offer is None or not addresses:
            return None
        digest = sha256_hex(offer.script)
        return Installer(addresses, self._leaf.pin, digest, tuple(offer.agents))

    async def processors(self) -> tuple[str, ...]:
        """Return the processors for which there is an agent."""
        offer = await self._shelf.offer(self._leaf.pin)
        return () if offer is None else tuple(offer.agents)

    def accept(self, descriptor: int) -> None:
        """Serve the socket of a client, and close it at the end."""
        client = socket.socket(fileno=descriptor)
        try:
            client.setblocking(False)  # noqa: FBT003
            source = source_of(str(Address(*client.getpeername()[:2])))
        except OSError:
            client.close()
            return
        task = self._loop.create_task(self._serve(client, source))
        task.add_done_callback(partial(self._ended, client))
        if (surplus := self._places.enter(source, task)) is not None:
            self.counts["crowded_out"] += 1
            surplus.cancel()

    async def stop(self) -> None:
        """End all connections; their clients go on later where they stopped."""
        await cancel_all(self._places.connections())

    @cached_property
    def _leaf(self) -> PinnedLeaf:
        return pinned_leaf(self._token_key.derive("downloads"))

    @cached_property
    def _context(self) -> Context:
        return download_context(self._leaf.certificate, self._leaf.key)

    def _ended(self, client: socket.socket, task: asyncio.Task[None]) -> None:
        self._places.leave(task)
        client.close()

    async def _serve(self, client: socket.socket, source: str) -> None:
        try:
            await self._wait_turn(source, _HANDSHAKE_BYTES)
            tunnel = Tunnel(self._context)
            async with asyncio.timeout(REQUEST_S):
                request = await self._receive(client, tunnel)
            offer = await self._shelf.offer(self._leaf.pin)
            head, path, start = answer(request, _sizes(offer))
            await self._send(client, tunnel.encrypt(head))
            with _open(offer, path) as file:
                file.seek(start)
                while piece := file.read(PIECE):
                    await self._wait_turn(source, len(piece))
                    await self._send(client, tunnel.encrypt(piece))
            with contextlib.suppress(OSError):  # the client may be gone, since it has everything
                await self._send(client, tunnel.end())
                await self._await_end(client)
        except OSError:  # also broken TLS, and a time limit
            self.counts["broken"] += 1
        else:
            self.counts["answered"] += 1

    async def _wait_turn(self, source: str, size: int) -> None:
        for throttle in (self._places.throttles[source], self._throttle):
            await asyncio.sleep(throttle.wait_s(size, self._loop.time()))

    async def _receive(self, client: socket.socket, tunnel: Tunnel) -> bytes:
        """Do the handshake, and return the head of the request."""
        request, left, is_open = b"", REQUEST_BYTES, False
        while END not in request:
            data = await self._loop.sock_recv(client, left) if left else b""
            if not data or tunnel.ended:
                raise ConnectionAbortedError
            left -= len(data)
            if not is_open:
                is_open, data = tunnel.handshake(data), b""
            if is_open:
                request += tunnel.decrypt(data)
            await self._send(client, tunnel.to_send())
        return request

    async def _await_end(self, client: socket.socket) -> None:
        """Let the client close first: a reset for its last words could destroy bytes that it has not read."""
        client.shutdown(socket.SHUT_WR)
        left = REQUEST_BYTES
        async with asyncio.timeout(PIECE_S):
            while left and (data := await self._loop.sock_recv(client, left)):
                left -= len(data)

    async def _send(self, client: socket.socket, data: bytes) -> None:
        if data:
            async with asyncio.timeout(PIECE_S):
                await self._loop.sock_sendall(client, data)


def _sizes(offer: Offer | None) -> dict[str, int]:
    if offer is None:
        return {}
    agents = {f"/{agent.path.name}": agent.release.size for agent in offer.agents.values()}
    return {SCRIPT_PATH: len(offer.script), **agents}


def _open(offer: Offer | None, path: str) -> BinaryIO:
    """Open the file of a path that :func:`_sizes` has; an empty path has an empty one."""
    if offer is None or not path:
        return io.BytesIO()
    if path == SCRIPT_PATH:
        return io.BytesIO(offer.script)
    return offer.agents[path.removeprefix("/swarmlet-")].path.open("rb", buffering=0)
