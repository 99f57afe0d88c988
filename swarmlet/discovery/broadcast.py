"""Searches by broadcast on each interface, and by IPv6 multicast.

Questions and answers are in ``model/discovery_datagrams.py``. Answers count only if they were not routed,
come from the link on which they arrived, and have the number of the question.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import sys
from collections import Counter
from typing import Final

from swarmlet.discovery.methods import Tell
from swarmlet.discovery.sightings import BROADCAST, Sighting
from swarmlet.link import datagrams
from swarmlet.link.datagrams import Datagram
from swarmlet.link.interfaces import interfaces, routes
from swarmlet.model import discovery_datagrams
from swarmlet.model.address import Address, parse_address
from swarmlet.model.address_scope import Route, is_on_link, is_worth_a_try
from swarmlet.model.announcement import Announcement

NO_NETWORK: Final = "no network: only the loopback interface has an address"
#: Seconds between questions: a datagram may be lost, and later a coordinator may just be starting.
_PAUSES: Final = (0.2, 0.5, 1.0, 2.0)
_BROADCAST: Final = "255.255.255.255"
_BATCH: Final = 64
#: The most answers that are read in one search.
MOST_ANSWERS: Final = 8192


class Broadcast:
    """Implements ``Way``.

    Args:
        ports: The ports to ask; several, since a cluster may use another one than usual.
        interface: The name of the only interface to use; ``None`` for all.
        wanted: The id of the only cluster that should answer, hex; empty for all.
    """

    name = BROADCAST

    def __init__(self, ports: tuple[int, ...], interface: str | None, wanted: str = "") -> None:
        self.trouble = ""
        self.idle = False
        self.ignored: Counter[str] = Counter()
        self._ports = tuple(dict.fromkeys(ports))
        self._interface = interface
        self._question = discovery_datagrams.Question(os.urandom(discovery_datagrams.NUMBER_LENGTH), wanted)
        self._answers = 0
        self._near: tuple[Route, ...] = ()
        self._tell: Tell = _nobody

    async def search(self, tell: Tell) -> None:
        """Send questions repeatedly until cancelled."""
        self._tell = tell
        loop = asyncio.get_running_loop()
        sockets: dict[tuple[int, int], socket.socket] = {}
        try:
            attempt = 0
            while True:
                self._ask(sockets, loop)
                await asyncio.sleep(_PAUSES[min(attempt, len(_PAUSES) - 1)])
                attempt += 1
        finally:
            for sock in sockets.values():
                loop.remove_reader(sock)
                sock.close()

    def _ask(self, sockets: dict[tuple[int, int], socket.socket], loop: asyncio.AbstractEventLoop) -> None:
        """Send one question on every current interface: interfaces may appear during the search."""
        existing = interfaces(self._interface)
        self._near = routes()
        faults = [] if existing else [NO_NETWORK]
        sent = False
        for interface in existing:
            for family, address in ((4, interface.address), (6, interface.link_local)):
                if address is None:
                    continue
                try:
                    # One socket for all of IPv4; IPv6 groups need one for each link.
                    key = (family, interface.number if family == 6 else 0)
                    if key not in sockets:
                        sockets[key] = self._open(family, interface.number)
                        loop.add_reader(sockets[key], self._read, sockets[key])
                    self._send(sockets[key], family, interface.number)
                    sent = True
                except OSError as fault:
                    faults.append(f"blocked on {interface.name}: {(fault.strerror or str(fault)).lower()}")
        self.trouble = "" if sent else "; ".join(dict.fromkeys(faults))

    @staticmethod
    def _open(family: int, number: int) -> socket.socket:
        ipv4 = family == 4
        sock = datagrams.open_ipv4("", 0) if ipv4 else datagrams.open_ipv6("::", 0, number, join=False)
        with contextlib.suppress(OSError):  # otherwise this class refuses invalid datagrams itself
            datagrams.refuse_junk(sock, discovery_datagrams.MAGIC, 1, discovery_datagrams.LENGTH)
        return sock

    def _send(self, sock: socket.socket, family: int, number: int) -> None:
        target = _BROADCAST if family == 4 else discovery_datagrams.GROUP
        for port in self._ports:
            datagrams.send(sock, discovery_datagrams.write_question(self._question), target, port, number)

    def _read(self, sock: socket.socket) -> None:
        for _ in range(_BATCH):
            try:
                datagram = datagrams.receive(sock)
            except OSError:
                return  # the interface is gone, which the next question reports
            if datagram is None:
                return
            self._answers += 1
            if self._answers > MOST_ANSWERS:
                asyncio.get_running_loop().remove_reader(sock)
                self.ignored["too many responses"] += 1
                return
            self._take(datagram)

    def _take(self, datagram: Datagram) -> None:
        announcement = discovery_datagrams.read_answer(datagram.data, self._question.number)
        if announcement is None:
            self.ignored["not a StratoSwarm response"] += 1
        elif datagram.hops != discovery_datagrams.HOPS or not is_on_link(
            datagram.host, datagram.interface, self._near, order=sys.byteorder
        ):
            self.ignored["not from the local network"] += 1
        else:
            for address in addresses_of(announcement, datagram.host):
                self._tell(
                    Sighting(
                        address,
                        BROADCAST,
                        datagram.host,
                        announcement.key,
                        announcement.cluster_id,
                        announcement.cluster_name,
                    )
                )


def addresses_of(announcement: Announcement, source: str) -> tuple[str, ...]:
    """Return the addresses of a cluster by a stranger's announcement: the sender's own address first."""
    own = [] if announcement.port is None else [Address(source, announcement.port)]
    announced = [address for address in map(parse_address, announcement.endpoints) if is_worth_a_try(address)]
    return tuple(dict.fromkeys(str(address) for address in (*own, *announced)))


def _nobody(_sighting: Sighting) -> None:
    """Ignore a sighting before the search begins."""
