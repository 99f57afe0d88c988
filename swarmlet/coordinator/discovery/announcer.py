"""Announces the cluster to devices on the network, by broadcast and by multicast DNS. Has no own rules.

The announcement has the cluster's address and key: nothing secret, and nothing that a device must trust
(T12). A coordinator that only this machine can reach is not announced. A failure here is shown to users, and
never stops the coordinator.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import logging
from collections.abc import Callable, Mapping

from swarmlet.clock import Clock
from swarmlet.coordinator.discovery import mdns
from swarmlet.coordinator.discovery.responder import Answerer, Responder
from swarmlet.link.interfaces import Interface, interfaces, own_addresses
from swarmlet.model import discovery_datagrams
from swarmlet.model.announcement import Announcement
from swarmlet.model.notes import Note

logger = logging.getLogger("swarmlet.coordinator.announcing")

#: Seconds between two checks of this machine's interfaces: cables and networks come and go.
LOOK_AGAIN_S = 15.0
#: Seconds after a change of the cluster until the names are compared: a port has to open first.
_NAMES_S = 1.0

_NO_BROADCAST = Note(
    "part:devices cannot find the cluster by broadcast", "devices cannot find the cluster by broadcast"
)
_NO_MDNS = Note("part:devices cannot find the cluster by mDNS", "devices cannot find the cluster by mDNS")


class Announcing:
    """The announcements of one coordinator.

    Args:
        what: Returns the announcement; its port is the open one.
        bind: The IP address the coordinator listens on.
        clock: The clock for limits.
        names: Returns further names in ``.local``.
    """

    def __init__(
        self,
        what: Callable[[], Announcement],
        bind: str,
        clock: Clock,
        names: Callable[[], Mapping[str, mdns.LocalName]] = dict,
    ) -> None:
        self._announcement = what
        self._names = names
        self._changed = asyncio.Event()
        self._bind = bind
        self._clock = clock
        self._responder: Responder | None = None
        self._published: mdns.Published | None = None
        self._published_place: mdns.AnnouncedAddresses | None = None
        self._notes: tuple[Note, ...] = ()

    async def run(self) -> None:
        """Announce until cancelled."""
        if ipaddress.ip_address(self._bind).is_loopback:
            return
        port = self._announcement().port or discovery_datagrams.PORT
        self._responder = Responder(
            Answerer(self._bind), self._announcement, (discovery_datagrams.PORT, port), self._clock
        )
        try:
            while True:
                names = None
                try:
                    names = self._names()
                    self._tell(await self._announce_once(port))
                except Exception:
                    logger.exception("could not announce the cluster; trying again")
                await self._pause(names)
        finally:
            self._responder.close()
            await self._withdraw()

    def wake(self) -> None:
        """Announce the names soon if they have changed."""
        self._changed.set()

    async def _pause(self, names: object) -> None:
        """Wait until the next check of the interfaces, or until the names differ from ``names``."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(LOOK_AGAIN_S):
                while await self._changed.wait():
                    self._changed.clear()
                    await asyncio.sleep(_NAMES_S)
                    if self._names() != names:
                        return

    def notes(self) -> tuple[Note, ...]:
        """Return why devices may not find the cluster."""
        return self._notes

    def counts(self) -> dict[str, int]:
        """Return the number of answered broadcast questions, and of the others by reason."""
        return {} if self._responder is None else self._responder.counts()

    async def _announce_once(self, port: int) -> tuple[Note, ...]:
        present = interfaces()
        return (*self._broadcast(present), *await self._multicast(present, port))

    def _tell(self, notes: tuple[Note, ...]) -> None:
        for note in notes:
            if note not in self._notes:
                logger.warning("%s", note)
        self._notes = notes

    def _broadcast(self, present: tuple[Interface, ...]) -> list[Note]:
        if self._responder is None or not present:
            return []
        trouble = self._responder.follow(present)
        return [_NO_BROADCAST._replace(detail=trouble)] if trouble else []

    async def _multicast(self, present: tuple[Interface, ...], port: int) -> list[Note]:
        place = mdns.place(self._bind, present, own_addresses())
        if place == self._published_place:
            return await self._announce_names()
        await self._withdraw()
        if not place.bound:
            return []
        try:
            self._published = await mdns.publish(self._announcement(), place, port)
        except ImportError:
            return [_NO_MDNS._replace(detail="the package zeroconf is not installed")]
        except Exception as fault:  # noqa: BLE001 - broadcasts must work also when the library fails
            detail = getattr(fault, "strerror", None) or str(fault) or type(fault).__name__
            return [_NO_MDNS._replace(detail=detail.lower())]
        self._published_place = place
        return await self._announce_names()

    async def _announce_names(self) -> list[Note]:
        taken = {} if self._published is None else await self._published.name(self._names())
        return [
            Note(
                f"part:{name}.local is not announced, because {address} has that name; choose another one for"
                "  mdns",
                f"{name}.local is not announced, because {address} already uses that name",
                step="choose another name for  mdns:  or for the domain",
            )
            for name, address in taken.items()
        ]

    async def _withdraw(self) -> None:
        published, self._published, self._published_place = self._published, None, None
        if published is not None:
            await published.withdraw()
