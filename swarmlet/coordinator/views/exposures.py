"""Lists what a workload would open on machines, and what it would be granted there. Pure."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.model.address import ANY_IPV4, is_ip, is_loopback
from swarmlet.model.admission import ANYONE, choose_domain_clients, choose_port_clients
from swarmlet.model.deployment_view import Exposure, ExposureKind
from swarmlet.model.devices import asked
from swarmlet.model.network_spec import Proxy, is_private
from swarmlet.model.spec import Network, Port
from swarmlet.model.workload import WorkloadSpec, own_ports, privileges_of

_ANYWHERE: Final = frozenset({"", ANY_IPV4, "::"})


class Machine(NamedTuple):
    """A coordinator or a node. Without a name it is hidden from the user, or not chosen yet.

    Attributes:
        name: Its name.
        own: All its addresses, or none: only the leading coordinator knows its own.
        outer: The hosts at which others know it; a router may have them.
        bind: The address at which it opens a port that names none.
        opens_ports: Whether it is a node that opens the published ports of its replicas.
        note: What a user needs to know about its ports.
        is_leader: Whether it is the machine of the leading coordinator.
    """

    name: str = ""
    own: tuple[str, ...] = ()
    outer: tuple[str, ...] = ()
    bind: str = ANY_IPV4
    opens_ports: bool = False
    note: str = ""
    is_leader: bool = False


class Entrances(NamedTuple):
    """The machines that take connections for every workload."""

    leader: Machine
    followers: Sequence[Machine]
    proxy: Machine
    proxy_options: Proxy = Proxy()


def exposures(
    spec: WorkloadSpec, nodes: Sequence[Machine], entrances: Entrances, before: Iterable[Exposure] = ()
) -> tuple[Exposure, ...]:
    """Return all that a workload has on these nodes; what it had ``before`` is not new."""
    nodes = nodes or [Machine(note="no node is chosen yet")]
    found = (*_ports(spec, nodes, entrances), *_domains(spec, entrances), *_grants(spec, nodes))
    old = {*map(_identity, before)}
    return tuple(replace(one, is_new=_identity(one) not in old) for one in dict.fromkeys(found))


def _identity(one: Exposure) -> tuple[str, ...]:
    return one.kind, one.what, one.machine, one.address, *one.admits


def _ports(spec: WorkloadSpec, nodes: Sequence[Machine], entrances: Entrances) -> Iterator[Exposure]:
    taken = own_ports(spec)
    for port in spec.ports:
        address = port.address or ""
        if port.publish:
            opened = partial(_published, port, is_guarded=bool(spec.guarded))
            yield opened(entrances.leader, runs_here=any(node.is_leader for node in nodes))
            if port.publish not in taken and address in {"", ANY_IPV4}:
                yield from (opened(one, runs_here=False) for one in entrances.followers)
            if port.publish not in taken and (address in _ANYWHERE or is_loopback(address)):
                why = "this node has the ports permission"
                opening = (node for node in nodes if node.opens_ports)
                yield from (opened(node, why, runs_here=True) for node in opening)
        if port.host:
            what = port.format_number(port.host)
            yield from (_opened(ExposureKind.PORT, what, node, why="it is a host port") for node in nodes)
    if spec.network is Network.HOST:
        why = "host networking opens every port that the program listens on"
        yield from (_opened(ExposureKind.PORT, "any", node, why=why) for node in nodes)
    elif spec.port and not spec.kind.has_own_network:
        why = "the program opens this port itself, and may choose fewer addresses"
        yield from (_opened(ExposureKind.PORT, str(spec.port), node, why=why) for node in nodes)


def _published(port: Port, machine: Machine, why: str = "", *, is_guarded: bool, runs_here: bool) -> Exposure:
    opened = _opened(
        ExposureKind.PORT, port.format_number(port.publish or 0), machine, port.address or "", why
    )
    return replace(opened, admits=choose_port_clients(port, is_guarded=is_guarded, runs_here=runs_here))


def _domains(spec: WorkloadSpec, entrances: Entrances) -> Iterator[Exposure]:
    for domain in spec.domains or ():
        opened = _opened(ExposureKind.DOMAIN, domain.name + domain.path.removesuffix("/"), entrances.proxy)
        clients = choose_domain_clients(domain, entrances.proxy_options, is_guarded=bool(spec.guarded))
        yield replace(opened, admits=clients)


def _grants(spec: WorkloadSpec, nodes: Sequence[Machine]) -> Iterator[Exposure]:
    folders = (
        f"{one.source or one.host_path or one.name}{' (read-only)' * one.read_only}"
        for one in spec.folders or ()
    )
    may_configure = spec.container and spec.container.net_admin
    granted = (
        *((ExposureKind.FOLDER, folder) for folder in folders),
        *((ExposureKind.DEVICE, asked(device).source) for device in spec.devices or ()),
        *([(ExposureKind.DEVICE, "GPU")] if spec.resources.gpus else []),
        *((ExposureKind.PRIVILEGE, privilege) for privilege in privileges_of(spec)),
        *([(ExposureKind.PRIVILEGE, "cap_add: NET_ADMIN")] if may_configure else []),
    )
    for kind, what in granted:
        for node in nodes:
            yield Exposure(kind=kind, what=what, machine=node.name, note="" if node.name else node.note)


def _opened(kind: ExposureKind, what: str, machine: Machine, asked_for: str = "", why: str = "") -> Exposure:
    """Return a port of a machine at the address that the workload has asked for, if any."""
    address, is_public, doubt = _reach(machine, asked_for)
    note = "; ".join(filter(None, (why, machine.note, doubt)))
    return Exposure(
        kind=kind,
        what=what,
        machine=machine.name,
        address=address,
        public=is_public,
        note=note,
        admits=ANYONE,
    )


def _reach(machine: Machine, asked_for: str) -> tuple[str, bool | None, str]:
    """Return the widest address of a port, whether it is public, and why that is not known."""
    is_wider = asked_for == ANY_IPV4 and machine.bind != "::"  # as ``open_port`` decides
    bound = asked_for if asked_for and not is_wider else machine.bind
    if bound not in _ANYWHERE:
        return bound, _is_global(bound) if is_ip(bound) else None, ""
    own, outer = (
        [host for host in hosts if asked_for != ANY_IPV4 or ":" not in host]
        for hosts in (machine.own, machine.outer)
    )
    if public := next(filter(_is_global, own), ""):
        return public, True, ""
    usual = [host for host in (*outer, *own) if not is_loopback(host) and (host in own or not own)]
    address = next(iter((*usual, *own, *outer)), "")
    if far := next((host for host in outer if _is_global(host) or not (is_ip(host) or is_private(host))), ""):
        return address, None, f"the port is public if {far} belongs to this machine or is forwarded to it"
    if machine.own:
        return address, False, ""
    return address, None, "its other addresses are not known" if address else ""


def _is_global(host: str) -> bool:
    return is_ip(host) and ipaddress.ip_address(host).is_global
