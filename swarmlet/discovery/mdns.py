"""Multicast DNS: finds announced clusters on the link, and names in ``.local`` (RFC 6762, 6763).

The node's only user of ``zeroconf``, which is loaded for a search and not before: it is four megabytes. This
module browses and asks; it publishes nothing.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import socket
from collections import Counter
from typing import TYPE_CHECKING, Any, Final

from swarmlet.discovery.broadcast import NO_NETWORK
from swarmlet.discovery.methods import Tell
from swarmlet.discovery.sightings import MDNS, MOST_OF_WAY, Sighting
from swarmlet.link import multicast
from swarmlet.link.interfaces import interfaces
from swarmlet.model.address import Address, parse_address
from swarmlet.model.address_scope import is_worth_a_try
from swarmlet.model.announcement import SERVICE, Announcement, from_strings
from swarmlet.model.discovery_datagrams import split_strings

if TYPE_CHECKING:
    from zeroconf.asyncio import AsyncServiceInfo, AsyncZeroconf

_MISSING: Final = "the package zeroconf is not installed"
#: The most services that are asked for details at a time, and the milliseconds for each.
_AT_A_TIME: Final = 32
_DETAILS_MS: Final = 2000
#: The most addresses of one service that are tried.
MOST_ADDRESSES: Final = 4


class Multicast:
    """Implements ``Way``.

    Args:
        interface: The name of the only interface to use; ``None`` for all.
    """

    name = MDNS

    def __init__(self, interface: str | None) -> None:
        self.trouble = ""
        self.idle = False
        self.ignored: Counter[str] = Counter()
        self._interface = interface
        self._names: set[str] = set()
        self._tasks: set[asyncio.Task[None]] = set()
        self._details_slots = asyncio.Semaphore(_AT_A_TIME)
        self._tell: Tell | None = None

    async def search(self, tell: Tell) -> None:
        """Browse until cancelled."""
        self._tell = tell
        while True:
            zeroconf = await self._open()
            if zeroconf is not None:
                break
            await asyncio.sleep(1.0)  # a cable may be connected later
        try:
            await self._browse(zeroconf)
        finally:
            for task in self._tasks:
                task.cancel()
            await _close(zeroconf)

    async def _open(self) -> AsyncZeroconf | None:
        addresses = _bind_addresses(self._interface)
        if not addresses:
            self.trouble = NO_NETWORK
            return None
        try:
            instance = await _zeroconf(addresses)
        except ImportError:
            self.trouble = _MISSING
            return None
        except (OSError, RuntimeError) as fault:
            self.trouble = f"blocked: {(getattr(fault, 'strerror', None) or str(fault)).lower()}"
            return None
        self.trouble = ""
        return instance

    async def _browse(self, instance: AsyncZeroconf) -> None:
        from zeroconf import DNSQuestionType  # noqa: PLC0415 - only here
        from zeroconf.asyncio import AsyncServiceBrowser  # noqa: PLC0415 - only here

        def changed(name: str, **_more: Any) -> None:
            self._changed(instance, name)

        # Request multicast answers: another program on this machine may share the port, and get unicast ones.
        to_all = DNSQuestionType.QM
        browser = AsyncServiceBrowser(instance.zeroconf, SERVICE, handlers=[changed], question_type=to_all)
        try:
            await asyncio.get_running_loop().create_future()
        finally:
            await browser.async_cancel()

    def _changed(self, instance: AsyncZeroconf, name: str) -> None:
        """Request the details of a new or changed service."""
        if name in self._names:
            return
        if len(self._names) >= MOST_OF_WAY:
            self.ignored["too many services"] += 1
            return
        self._names.add(name)
        task = asyncio.ensure_future(self._details(instance, name))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _details(self, instance: AsyncZeroconf, name: str) -> None:
        from zeroconf import DNSQuestionType  # noqa: PLC0415 - only here
        from zeroconf.asyncio import AsyncServiceInfo  # noqa: PLC0415 - only here

        try:
            async with self._details_slots:
                info = AsyncServiceInfo(SERVICE, name)
                is_complete = await info.async_request(instance.zeroconf, _DETAILS_MS, DNSQuestionType.QM)
        except Exception:  # noqa: BLE001 - a stranger chose that name, and the library may reject it in any way
            is_complete = False
        if not is_complete:
            self._names.discard(name)  # a later announcement may be complete
            self.ignored["a service without an address"] += 1
            return
        sightings = sightings_of(name, info)
        if not sightings:
            self.ignored["not a StratoSwarm announcement"] += 1
        for sighting in sightings:
            if self._tell is not None:
                self._tell(sighting)


def sightings_of(name: str, info: AsyncServiceInfo) -> tuple[Sighting, ...]:
    """Return the addresses of a cluster by a service, with the announced facts about the cluster."""
    strings = split_strings(info.text or b"")
    announcement: Announcement | None = None if strings is None else from_strings(strings)
    if announcement is None:
        return ()
    own = [_address(text, info.port or 0) for text in info.parsed_scoped_addresses()[:MOST_ADDRESSES]]
    announced = [address for address in map(parse_address, announcement.endpoints) if is_worth_a_try(address)]
    addresses = dict.fromkeys(str(address) for address in (*announced, *own) if address is not None)
    source = info.server or name
    return tuple(
        Sighting(text, MDNS, source, announcement.key, announcement.cluster_id, announcement.cluster_name)
        for text in addresses
    )


def _address(text: str, port: int) -> Address | None:
    """Return the address in a record; a link-local one needs the zone of its link."""
    host, _, zone = text.partition("%")
    try:
        ip = ipaddress.ip_address(host)
    except ValueError:
        return None
    if not 0 < port < 65_536:
        return None
    if ip.version == 6 and ip.is_link_local:
        return Address(f"{host}%{_interface_name(zone)}", port) if zone else None
    address = Address(host, port)
    return address if is_worth_a_try(address) else None


def _interface_name(zone: str) -> str:
    """Return the name of an interface, which the library may give by number."""
    with contextlib.suppress(OSError, ValueError):
        return socket.if_indextoname(int(zone))
    return zone


async def look_up(host: str, timeout_s: float) -> tuple[str, ...]:
    """Return the addresses of a name in ``.local``, IPv4 first; none without an answer.

    Args:
        host: The name.
        timeout_s: Seconds to wait.
    """
    addresses = _bind_addresses(None)
    if not addresses:
        return ()
    try:
        instance = await _zeroconf(addresses)
    except (ImportError, OSError, RuntimeError):
        return ()
    from zeroconf import AddressResolver, DNSQuestionType  # type: ignore[attr-defined] # noqa: PLC0415

    try:
        resolver = AddressResolver(f"{host.rstrip('.')}.")
        await resolver.async_request(instance.zeroconf, timeout_s * 1000, DNSQuestionType.QM)
        texts = resolver.parsed_scoped_addresses()
    except Exception:  # noqa: BLE001 - the library may reject that name in any way
        return ()
    finally:
        await _close(instance)
    return tuple(sorted(texts, key=lambda text: ":" in text))


def _bind_addresses(interface: str | None) -> tuple[str | int, ...]:
    """Return the values that the library binds: addresses for IPv4, numbers of interfaces for IPv6."""
    existing = interfaces(interface)
    ipv4 = [found.address for found in existing if found.address is not None]
    return (*ipv4, *(found.number for found in existing if found.link_local is not None))


async def _zeroconf(addresses: tuple[str | int, ...]) -> AsyncZeroconf:
    await asyncio.to_thread(multicast.load)
    from zeroconf.asyncio import AsyncZeroconf  # noqa: PLC0415 - only here

    try:
        return AsyncZeroconf(interfaces=list(addresses))
    except (OSError, RuntimeError):
        ipv4 = [address for address in addresses if isinstance(address, str)]  # IPv6 may be partly disabled
        if not ipv4 or len(ipv4) == len(addresses):
            raise
        return AsyncZeroconf(interfaces=list(ipv4))


async def _close(instance: AsyncZeroconf) -> None:
    with contextlib.suppress(Exception):
        async with asyncio.timeout(1.0):
            await instance.async_close()
