"""Lets coordinators find each other after their addresses changed together, as with a new router.

A coordinator whose recorded address is gone broadcasts its new one (``group/address_change.py``). A
coordinator that misses another one listens, at the UDP port with the number of its API. Found addresses are
kept in memory until a leader has recorded them (``addresses.py``).
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
from collections.abc import Awaitable, Callable, Iterable, Iterator
from typing import Final

from aiohttp import web
from msgspec.structs import replace

from swarmlet.coordinator.group.address_change import MAGIC, Move, read_notice, with_moves, write_notice
from swarmlet.coordinator.peers.addresses import AddressExchange
from swarmlet.coordinator.peers.messages import PeerServer
from swarmlet.coordinator.peers.peer_client import OtherCoordinators
from swarmlet.errors import SwarmletError
from swarmlet.link import datagrams
from swarmlet.link.interfaces import interfaces
from swarmlet.model import discovery_datagrams
from swarmlet.model.address import is_loopback, parse_address
from swarmlet.model.coordinators import CoordinatorRecord

_PATH: Final = "/group/number"
_BROADCAST: Final = "255.255.255.255"
#: Seconds between two broadcasts, and for a coordinator to answer at its new address.
_ROUND_S: Final = 2.0
#: The most datagrams that are read from one socket in a round, and the most bytes of one.
_BATCH: Final = 256
_LONGEST: Final = 512

logger = logging.getLogger("swarmlet.coordinator.api.group.searching")


class AddressSearch:
    """Broadcasts a new address of this coordinator, and collects those of the others.

    Args:
        own: The number of this coordinator.
        key: The shared key by which coordinators recognise each other.
        others: All coordinators.
        places: Knows the present address of this coordinator.
    """

    def __init__(self, own: int, key: str, others: OtherCoordinators, places: AddressExchange) -> None:
        self._own, self._key, self._others, self._places = own, key, others, places
        self._recorded: dict[int, str] = {}
        self._moves: dict[int, Move] = {}

    def add(self, app: web.Application, ear: PeerServer) -> None:
        """Add the route for other coordinators to an application."""
        app.router.add_get(_PATH, ear.answering(self._send_number))

    def corrected(self, records: Iterable[CoordinatorRecord]) -> list[CoordinatorRecord]:
        """Return the records of the database with the addresses that were found since."""
        records = tuple(records)
        self._recorded = {record.number: record.api for record in records}
        self._moves = {n: move for n, move in self._moves.items() if self._recorded.get(n) == move.old}
        return with_moves(records, self._moves)

    async def run(self, misses_one: Callable[[], bool], reload: Callable[[], Awaitable[None]]) -> None:
        """Search until stopped: listen while ``misses_one``, and call ``reload`` for a new address."""
        while True:
            with contextlib.ExitStack() as stack:
                listens = misses_one() and not is_loopback(self._places.bound.host)
                sockets = [stack.enter_context(sock) for sock in self._open()] if listens else []
                # In the middle of a round: coordinators that start together are between two at the same time.
                await asyncio.sleep(_ROUND_S / 2)
                self._broadcast()
                await asyncio.sleep(_ROUND_S / 2)
                notices = {notice for sock in sockets for notice in self._read(sock)}
            for number, api in notices:
                if await self._is_new_address(number, api) and number in self._recorded:
                    self._moves[number] = Move(self._recorded[number], api)
                    await reload()

    def _open(self) -> Iterator[socket.socket]:
        """Yield one socket for IPv4, and one for IPv6 on each interface."""
        port = self._places.bound.port
        for number in (0, *(interface.number for interface in interfaces() if interface.link_local)):
            try:
                sock = (
                    datagrams.open_ipv6(discovery_datagrams.GROUP, port, number, join=True)
                    if number
                    else datagrams.open_ipv4(_BROADCAST, port)
                )
            except OSError:
                continue
            with contextlib.suppress(OSError):  # without the filter the seal refuses other datagrams
                datagrams.refuse_junk(sock, MAGIC, len(MAGIC), _LONGEST)
            yield sock

    def _read(self, sock: socket.socket) -> Iterator[tuple[int, str]]:
        with contextlib.suppress(OSError):
            for _ in range(_BATCH):
                if (datagram := datagrams.receive(sock)) is None:
                    return
                if notice := read_notice(self._key, datagram.data):
                    yield notice

    def _broadcast(self) -> None:
        """Send the address of this coordinator on every interface, unless it is the recorded one."""
        api = self._places.unrecorded()
        if not api or is_loopback(parse_address(api).host):
            return
        notice = write_notice(self._key, self._own, api)
        for port in {parse_address(other.api).port for other in self._others.all()}:
            for interface in interfaces():
                with contextlib.suppress(OSError), datagrams.open_ipv4("", 0) as sock:
                    datagrams.send(sock, notice, _BROADCAST, port, interface.number)
                with (
                    contextlib.suppress(OSError),
                    datagrams.open_ipv6("::", 0, interface.number, join=False) as sock,
                ):
                    datagrams.send(sock, notice, discovery_datagrams.GROUP, port, interface.number)

    async def _is_new_address(self, number: int, api: str) -> bool:
        """Return whether another coordinator answers at an address that is not known for it."""
        record = self._others.records.get(number)
        if record is None or number == self._own or record.api == api:
            return False
        with contextlib.suppress(SwarmletError, TimeoutError):
            async with asyncio.timeout(_ROUND_S):
                if await self._others.get(replace(record, api=api), _PATH) == str(number).encode():
                    extra = {"coordinator": record.name, "was": record.api, "now": api}
                    logger.info("a coordinator was found at another address", extra=extra)
                    return True
        return False

    async def _send_number(self, _request: web.Request) -> web.Response:
        return web.Response(text=str(self._own))
