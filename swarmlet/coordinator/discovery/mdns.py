"""Announces the cluster by multicast DNS (RFC 6762, RFC 6763); the coordinator's only user of ``zeroconf``.

It publishes, and asks only whether a name is free. The library also answers unicast questions from any
sender. So the kernel drops questions that came over a router, and only devices on the link get an answer.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import socket
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from swarmlet.link import multicast
from swarmlet.link.datagrams import keep_on_link
from swarmlet.link.interfaces import Interface, Own, interfaces, own_addresses
from swarmlet.model.announcement import SERVICE, Announcement, to_strings
from swarmlet.model.names import to_node_name

if TYPE_CHECKING:
    from zeroconf.asyncio import AsyncZeroconf

#: Most announced addresses of one machine.
MOST_ADDRESSES = 8
#: Most characters of a service name without its unique suffix.
_NAME_LENGTH = 40
_GOODBYE_S = 2.0
#: Service type of published ports, which network browsers show as web sites.
_WEB = "_http._tcp.local."
#: Questions for a host name before it counts as free, and the seconds after each (RFC 6762, section 8.1).
_PROBES, _PROBE_S = 3, 0.4
#: The types A and AAAA, and the class IN (RFC 1035, RFC 3596).
_ADDRESS_TYPES, _INTERNET = (1, 28), 1


class AnnouncedAddresses(NamedTuple):
    """The announced addresses, and the addresses or interface numbers that the library binds."""

    addresses: tuple[str, ...]
    bound: tuple[str | int, ...]


class LocalName(NamedTuple):
    """The port of a name in ``.local``, and its address if that is not this machine's."""

    port: int
    address: str = ""


def place(bind: str, present: tuple[Interface, ...], own: Collection[Own] = ()) -> AnnouncedAddresses:
    """Return where to announce a coordinator that listens on ``bind``; an empty place means nowhere.

    Args:
        bind: An IP address; ``0.0.0.0`` and ``::`` are any.
        present: The interfaces that lead to other machines.
        own: The addresses of this machine; browsers cannot use link-local ones.
    """
    ip = ipaddress.ip_address(bind)
    ipv6 = [
        item
        for item in own
        if ":" in item.address and (item.lasts if ip.is_unspecified else item.address == bind)
    ]
    usable = [
        interface
        for interface in present
        if ip.is_unspecified
        or bind in (interface.address, interface.link_local)
        or any(item.interface == interface.name for item in ipv6)
    ]
    ipv4 = [interface.address for interface in usable if interface.address is not None]
    if ip.version == 4:
        return AnnouncedAddresses(_outer(ipv4, usable, own), tuple(ipv4))
    with_ipv6 = [interface for interface in usable if interface.link_local is not None]
    routed = [
        item.address for item in ipv6 if any(item.interface == interface.name for interface in with_ipv6)
    ]
    if routed and not ip.is_unspecified:
        return AnnouncedAddresses((bind,), tuple(interface.number for interface in with_ipv6))
    addresses = [*ipv4, *routed, *(str(interface.link_local) for interface in with_ipv6)]
    return AnnouncedAddresses(
        _outer(addresses, usable, own), (*ipv4, *(interface.number for interface in with_ipv6))
    )


def _outer(addresses: list[str], usable: list[Interface], own: Collection[Own]) -> tuple[str, ...]:
    """Return the addresses that other machines reach, or else all: those have an engine's bridges too."""
    names = {item.interface for item in own if item.inner}
    inner = {item.address for item in own if item.inner}
    inner |= {str(interface.link_local) for interface in usable if interface.name in names}
    return tuple([address for address in addresses if address not in inner] or addresses)[:MOST_ADDRESSES]


class Published:
    """One announcement on the network, until it is withdrawn."""

    def __init__(
        self, responder: AsyncZeroconf, announcing: asyncio.Task[Any], where: AnnouncedAddresses
    ) -> None:
        self._responder = responder
        self._announcing = announcing
        self._where = where
        self._named: dict[str, Any] = {}
        self._meant: dict[str, LocalName] = {}

    async def name(self, names: Mapping[str, LocalName]) -> dict[str, str]:
        """Announce ``NAME.local`` for each name, with the service on its port.

        Returns:
            The names that are not announced because another machine has them, each with its address.
        """
        from zeroconf import ServiceInfo  # noqa: PLC0415 - only while announcing

        # A machine that comes later may take a name without asking, or bring it from another network.
        contested = self._holders(self._named, since_ms=0)
        taken = await self._taken([name for name in names if name not in self._named or name in contested])
        for name in list(self._named):
            if name in taken or names.get(name) != self._meant[name]:
                with contextlib.suppress(Exception):
                    await self._responder.async_unregister_service(self._named.pop(name))
        for name, (port, other) in names.items():
            if name not in self._named and name not in taken:
                self._meant[name] = names[name]
                addresses = [_packed(address) for address in ((other,) if other else self._where.addresses)]
                self._named[name] = info = ServiceInfo(
                    _WEB, f"{name}.{_WEB}", port=port, server=f"{name}.local.", addresses=addresses
                )
                await _register(self._responder, info)
        return taken

    async def _taken(self, names: Collection[str]) -> dict[str, str]:
        """Ask the network for host names; return those that another machine answers for, with its address."""
        from zeroconf import (  # type: ignore[attr-defined] # noqa: PLC0415 - public, though not in __all__
            DNSOutgoing,
            DNSQuestion,
            current_time_millis,
        )

        if not names:
            return {}
        library, asked_ms = self._responder.zeroconf, current_time_millis()
        await library.async_wait_for_start()
        for _ in range(_PROBES):
            query = DNSOutgoing(0)
            for name in names:
                for kind in _ADDRESS_TYPES:
                    query.add_question(DNSQuestion(f"{name}.local.", kind, _INTERNET))
            library.async_send(query)
            await asyncio.sleep(_PROBE_S)
        return self._holders(names, asked_ms)

    def _holders(self, names: Collection[str], since_ms: float) -> dict[str, str]:
        """Return the host names that another machine has claimed since ``since_ms``, with its address."""
        from zeroconf import DNSAddress, current_time_millis  # type: ignore[attr-defined] # noqa: PLC0415

        if not names:
            return {}
        own = {item.address for item in own_addresses()} | {item.link_local for item in interfaces()}
        taken: dict[str, str] = {}
        for name in names:
            answers = {
                str(ipaddress.ip_address(record.address))
                for record in self._responder.zeroconf.cache.entries_with_name(f"{name}.local.")
                if isinstance(record, DNSAddress)
                and len(record.address) in {4, 16}
                and record.created >= since_ms
                and not record.is_expired(current_time_millis())
            }
            if others := answers - own - {meant.address for meant in self._meant.values()}:
                taken[name] = min(others, key=lambda address: (":" in address, address))
        return taken

    async def withdraw(self) -> None:
        """Withdraw the announcement, and close the sockets."""
        self._announcing.cancel()
        with contextlib.suppress(Exception):  # a lost link must not block the end of the coordinator
            async with asyncio.timeout(_GOODBYE_S):
                await self._responder.async_close()


async def publish(what: Announcement, where: AnnouncedAddresses, port: int) -> Published:
    """Announce the cluster.

    Args:
        what: The announcement.
        where: The place of the announcement, which must not be empty.
        port: The TCP port of the cluster.

    Raises:
        OSError: The sockets of multicast DNS cannot be opened.
        ImportError: The library is not installed.
    """
    await asyncio.to_thread(multicast.load)
    from zeroconf import ServiceInfo  # noqa: PLC0415 - only while announcing
    from zeroconf.asyncio import AsyncZeroconf  # noqa: PLC0415 - as above

    mark = what.cluster_id[:8]
    name = f"{(to_node_name(what.cluster_name) or 'cluster')[:_NAME_LENGTH]}-{mark}"
    text = b"".join(bytes((len(item),)) + item for item in to_strings(what))
    info = ServiceInfo(
        SERVICE,
        f"{name}.{SERVICE}",
        port=port,
        properties=text,
        server=f"stratoswarm-{mark}.local.",
        addresses=[_packed(item) for item in where.addresses],
    )
    try:
        responder = AsyncZeroconf(interfaces=list(where.bound))
    except RuntimeError as fault:  # an address that has just been removed
        raise OSError(str(fault)) from None
    for item in _sockets(responder):
        with contextlib.suppress(OSError):
            keep_on_link(item)
    announcing = asyncio.ensure_future(_register(responder, info))
    return Published(responder, announcing, where)


async def _register(responder: AsyncZeroconf, info: Any) -> None:
    # If the name is taken on the network, the library appends a number.
    with contextlib.suppress(Exception):
        await (await responder.async_register_service(info, allow_name_change=True))


def _sockets(responder: AsyncZeroconf) -> list[socket.socket]:
    """Return the sockets of a responder that does not read yet; the library has no public way."""
    engine = responder.zeroconf.engine
    listening = engine._listen_socket  # noqa: SLF001
    return [*([] if listening is None else [listening]), *engine._respond_sockets]  # noqa: SLF001


def _packed(address: str) -> bytes:
    return ipaddress.ip_address(address).packed
