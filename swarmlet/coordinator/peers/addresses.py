"""Sends a changed address of this coordinator to the leader, which records it for the others."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Collection
from ipaddress import ip_address
from typing import Final

import msgspec
from aiohttp import web

from swarmlet.coordinator.group.leadership import Leadership
from swarmlet.coordinator.peers.messages import MEMBER, PeerServer
from swarmlet.coordinator.peers.peer_client import OtherCoordinators
from swarmlet.errors import Code, error
from swarmlet.link.interfaces import own_addresses
from swarmlet.model.address import Address, parse_address
from swarmlet.model.coordinators import CoordinatorRecord

_PATH: Final = "/group/place"

logger = logging.getLogger("swarmlet.coordinator.api.group.places")


class CoordinatorAddresses(msgspec.Struct, frozen=True):
    """The address of a coordinator for other coordinators, and its addresses for nodes while it leads."""

    api: str
    endpoints: tuple[str, ...]


class AddressExchange:
    """Sends the addresses of this coordinator, and receives those of the others.

    Args:
        own: The number of this coordinator.
        others: All coordinators.
        leadership: The current leader.
        put: Records the place of a coordinator, by its number.
    """

    def __init__(
        self,
        own: int,
        others: OtherCoordinators,
        leadership: Leadership,
        put: Callable[[int, CoordinatorAddresses], Awaitable[None]],
    ) -> None:
        self._own, self._others, self._leadership, self._record = own, others, leadership, put
        #: The address that this coordinator listens on, and the ones that reach it now, best first.
        self.bound = Address("", 0)
        self.reached: Callable[[], tuple[str, ...]] = tuple

    def add(self, app: web.Application, ear: PeerServer) -> None:
        """Add the routes for other coordinators to an application."""
        app.router.add_post(_PATH, ear.answering(self._receive))

    def api(self) -> str:
        """Return the address of this coordinator for others: the recorded one, if it still works."""
        recorded, reached = self._others.records.get(self._own), self.reached()
        own = [interface.address for interface in own_addresses()]
        return (
            recorded.api if recorded and still_there(recorded.api, self.bound, reached, own) else reached[0]
        )

    def unrecorded(self) -> str:
        """Return the address of this coordinator if the others know another one; else an empty text."""
        recorded = self._others.records.get(self._own)
        return "" if recorded is None or recorded.api == (api := self.api()) else api

    async def send_own(self, leader: CoordinatorRecord) -> None:
        """Send the place of this coordinator to the leader, if it changed.

        Raises:
            SwarmletError: The leader does not answer, or leads no more.
        """
        recorded, api = self._others.records.get(self._own), self.api()
        if recorded is not None and recorded.api != api:
            await self._others.repeat_until_done(leader, _PATH, msgspec.json.encode(moved(recorded, api)))

    async def _receive(self, request: web.Request) -> web.Response:
        coordinator = self._others.records.get(int(request.headers[MEMBER]))
        if coordinator is None or not self._leadership.role.serves:
            raise error(Code.NO_LEADER)
        place = msgspec.json.decode(await request.read(), type=CoordinatorAddresses)
        logger.info(
            "a coordinator's address has changed", extra={"coordinator": coordinator.name, "now": place.api}
        )
        await self._record(coordinator.number, place)
        return web.Response()


def still_there(api: str, bound: Address, reached: Collection[str], own: Collection[str]) -> bool:
    """Return whether the address ``api`` still leads to the listener on ``bound``.

    Args:
        api: The recorded address, ``HOST:PORT``.
        bound: An address of this machine, or all of them.
        reached: The addresses that work for certain.
        own: Every address of this machine.
    """
    address = parse_address(api)
    is_everywhere = ip_address(bound.host.partition("%")[0]).is_unspecified
    return api in reached or (is_everywhere and address.port == bound.port and address.host in own)


def moved(record: CoordinatorRecord, api: str) -> CoordinatorAddresses:
    """Return the place of a coordinator whose address for others is ``api`` now."""
    old, new = parse_address(record.api).host, parse_address(api).host
    addresses = map(parse_address, record.endpoints)
    return CoordinatorAddresses(
        api,
        tuple(
            str(Address(new if address.host == old else address.host, address.port)) for address in addresses
        ),
    )
