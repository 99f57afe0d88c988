"""Chooses service addresses, says when their ports are open, and writes them into hosts files. Pure."""

from __future__ import annotations

import math
import re
from collections.abc import Collection, Container, Iterable, Mapping
from ipaddress import IPv4Address, IPv4Network
from typing import Final, NamedTuple

from swarmlet.link.network_messages import Route

#: Seconds for which a port holds connections after its last replica went: the next one may be on its way.
HOLD_S: Final = 5.0
#: The most open ports of a node. Each application has its own, so a shared network has their square.
MOST_OPEN: Final = 4096
#: Podman masquerades all that leaves a subnet, also on its bridge, which would hide who connects to a cluster
#: IP. So its containers do that from their address with this first number.
MIRROR: Final = "248"


class ServicePort(NamedTuple):
    """A port of a service, for the callers of one application."""

    app: str
    service: str
    port: int


class OpenPorts:
    """The ports that accept connections; all others refuse them, as if nothing listened there."""

    def __init__(self, limit: int = MOST_OPEN) -> None:
        self.limit = limit
        #: Until when each open port of each application stays open.
        self._until: dict[str, dict[ServicePort, float]] = {}
        self._count = 0
        #: The open ports that give way to others, oldest first.
        self._spare: dict[ServicePort, None] = {}
        #: The applications with ports that stay shut because of the limit.
        self.lacking: set[str] = set()
        #: The applications with ports that are open although no replica is ready.
        self.holding: set[str] = set()

    def update(
        self, app: str, served: Collection[ServicePort], now_s: float, spare: Container[ServicePort] = ()
    ) -> set[str]:
        """Take the ports of an application that a ready replica has now.

        At the limit, open ports stay so unless they are ``spare``.

        Returns:
            The other applications that need an update: they lost a port, or there is room for theirs.
        """
        before = self._until.pop(app, {})
        held = {port: min(until, now_s + HOLD_S) for port, until in before.items() if until > now_s}
        ports = self._until[app] = held | {port: math.inf for port in served if port in held}
        self._count += len(ports) - len(before)
        for port in before:
            if port in ports and port in spare:
                self._spare[port] = None
            else:
                self._spare.pop(port, None)
        self.lacking.discard(app)
        losers = self._open_ports([port for port in served if port not in ports], spare)
        (self.holding.discard if {*ports.values()} <= {math.inf} else self.holding.add)(app)
        if not ports:
            del self._until[app]
        return (losers | self.lacking if self._count < self.limit else losers) - {app}

    def _open_ports(self, wanted: Iterable[ServicePort], spare: Container[ServicePort]) -> set[str]:
        """Open as many ports as have room; return the applications whose spare ports have made room."""
        losers = set[str]()
        for port in sorted(wanted, key=lambda port: port in spare):
            if self._count >= self.limit and self._spare and port not in spare:
                lost, _ = self._spare.popitem()
                del self._until[lost.app][lost]
                self._count -= 1
                losers.add(lost.app)
            if self._count >= self.limit:
                self.lacking.add(port.app)
                continue
            self._until[port.app][port] = math.inf
            self._count += 1
            if port in spare:
                self._spare[port] = None
        self.lacking |= losers
        return losers

    def of(self, app: str, service: str | None = None) -> list[ServicePort]:
        """Return the open ports of an application's services, or of one of them."""
        return [port for port in self._until.get(app, ()) if service in {None, port.service}]

    def main(self, route: Route, port: int = 0) -> ServicePort | None:
        """Return a port of a route if it is open; by default its main one."""
        wanted, ports = port or route.port, self.of(route.app, route.service)
        return min((one for one in ports if wanted in {0, one.port}), default=None)


def allocated(
    known: Mapping[str, str],
    services: Collection[str],
    subnet: str,
    taken: Collection[str | None],
    spare: Container[str] = (),
) -> dict[str, str]:
    """Return the address of each service, from the upper half of a subnet; those without one are left out.

    A service keeps its ``known`` address, also while it is away, until another one finds no free address.
    The ``spare`` services come last, and give their addresses up to the others.
    """
    network = IPv4Network(subnet)
    addresses = {name: one for name, one in known.items() if IPv4Address(one) in network and one not in taken}
    used = {*addresses.values(), *taken}
    upper = (str(network[-place]) for place in range(2, network.num_addresses // 2))
    free = (address for address in upper if address not in used)
    away = [name for name in addresses if name not in services]
    lent = [name for name in addresses if name in services and name in spare]
    for service in sorted(set(services) - addresses.keys(), key=lambda name: (name in spare, name)):
        givers = away if away or service in spare else lent
        if address := next(free, None) or (givers and addresses.pop(givers.pop())):
            addresses[service] = address
    return addresses


def with_first_number(address: str, of: str) -> str:
    """Return an address that begins as another one does."""
    return f"{of.partition('.')[0]}.{address.partition('.')[2]}"


def with_names(hosts: str, names: Mapping[str, str], ours: Collection[str], own: Collection[str] = ()) -> str:
    """Return a hosts file with these names, in place of the lines with an address or a name in ``ours``.

    A name stays at the container's ``own`` addresses, and at any other unless it is in ``ours``.
    """
    lines, written, taken = list[str](), set[str](), set[str]()
    for line in hosts.splitlines():
        address, *given = line.partition("#")[0].split() or [""]
        is_ours = address in ours or (" ".join(given) in ours and address not in {*own, "127.0.0.1"})
        if not is_ours or all(names.get(name) == address for name in given):
            lines.append(line)
            written.update(given)
            taken.update(() if is_ours else map(str.lower, given))
    missing = (name for name in names if name not in written and name.lower() not in taken)
    lines += (f"{names[name]}\t{name}" for name in missing)
    return "".join(f"{line}\n" for line in lines)


def variable_of(name: str, port: int = 0) -> str:
    """Return the variable in which processes find a service, or one of its ports."""
    return f"SWARM_SERVICE_{re.sub('[^A-Z0-9]', '_', name.upper())}{f'_{port}' if port else ''}"
