"""Decides which networks the services of a Compose file get on their node. Pure.

A file whose services all reach each other and the internet needs only the one network of its application.
Any other gets its networks as written. That one network then has no name, and leads to other applications.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping
from ipaddress import IPv4Address, IPv4Network
from itertools import combinations
from typing import Final

from swarmlet.manifests.compose.built_values import build_value
from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.keys import is_external
from swarmlet.manifests.compose.networks import Joined, is_internal
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.losses import Loss
from swarmlet.manifests.values import items_of, parts_of, text_of, truth_of
from swarmlet.model.subnets import is_private_subnet

#: The networks of each service, by their keys.
Members = Mapping[str, Mapping[str, Joined]]
_PREFIXES: Final = range(16, 31)
_KEY: Final = "networks"


def plan_networks(members: Members, lost: list[Loss], *, always: bool = False) -> dict[str, list[Value]]:
    """Return the field ``together.networks`` of each service; nothing if one plain network will do.

    With ``always``, it will not.
    """
    members = {name: joined for name, joined in members.items() if joined}
    ranges = {key: _read_ranges(one, lost) for joined in members.values() for key, one in joined.items()}
    addresses = {
        (name, key): address
        for name, joined in members.items()
        for key, one in joined.items()
        if (address := _read_address(one, ranges[key], lost))
    }
    if not (always or any(ranges.values()) or _separates(members)):
        return {}
    outward, planned = _choose_outward(members, lost), dict[str, list[Value]]()
    for name, joined in members.items():
        external = [one for one in joined.values() if is_external(one.definition)]
        planned[name] = [
            _describe(
                key,
                one,
                ranges[key],
                addresses.get((name, key), ""),
                [at for (_, of), at in addresses.items() if of == key],
            )
            for key, one in joined.items()
            if one not in external
        ]
        if name in outward:
            aliases = [alias for one in external for alias in _list_aliases(one)]
            planned[name].append(build_value(_first(joined).entry, {"aliases": aliases}))
    return planned


def drop_aliases(network: Joined, names: Container[str]) -> Joined:
    """Return a service's place in a network without the aliases that are among ``names``."""
    parts = parts_of(network.entry)
    if "aliases" not in parts:
        return network
    kept = [alias for alias in items_of(parts["aliases"]) if text_of(alias) not in names]
    entry = network.entry._replace(content=parts | {"aliases": parts["aliases"]._replace(content=kept)})
    return network._replace(entry=entry)


def list_partly_shared(members: Members) -> set[str]:
    """Return the services that are not in a network through which another reaches other applications."""
    shared = {key for joined in members.values() for key, one in joined.items() if one.is_shared}
    return {name for name, joined in members.items() if joined and not shared <= joined.keys()}


def find_clashes(members: Members, workloads: Mapping[str, Value]) -> Iterator[Fault]:
    """Yield a fault for each fixed address that two containers would have at the same time."""
    holders: dict[tuple[str, str], str] = {}
    for name, joined in members.items():
        fields = parts_of(workloads[name])
        is_several = (
            text_of(fields.get("replicas")) not in {"", "1"}
            or text_of(parts_of(fields.get("update")).get("order")) == "start-first"
        )
        for key, one in joined.items():
            if not text_of(address := parts_of(one.entry).get("ipv4_address")) or address is None:
                continue
            if is_several:
                yield address.fault(
                    "only one container can have this address: remove replicas or start-first"
                )
            elif (holder := holders.setdefault((key, text_of(address)), name)) != name:
                yield address.fault(f"{holder} has the same address")


def _first(joined: Mapping[str, Joined]) -> Joined:
    return next(iter(joined.values()))


def _is_cut_off(joined: Mapping[str, Joined]) -> bool:
    return all(is_internal(one.definition) for one in joined.values())


def _separates(members: Members) -> bool:
    """Return whether some service has no way out, or no network in common with another."""
    chosen = {frozenset(joined) for joined in members.values()}
    return any(map(_is_cut_off, members.values())) or any(
        one.isdisjoint(other) for one, other in combinations(chosen, 2)
    )


def _choose_outward(members: Members, lost: list[Loss]) -> set[str]:
    """Return the services in the network to other applications, in which all of them reach each other."""
    outward = set[str]()
    external = [
        name
        for name, joined in members.items()
        if any(is_external(one.definition) for one in joined.values())
    ]
    named = [name for name, joined in members.items() if any(one.is_shared for one in joined.values())]
    for name in dict.fromkeys((*external, *named)):
        joined = members[name]
        entry = next(one.entry for one in joined.values() if one.is_shared)
        is_apart = any(joined.keys().isdisjoint(members[other]) for other in outward)
        if name in external:
            lost += [Difference.TWO_EXTERNAL.at(entry, key=_KEY)] if is_apart else []
            outward.add(name)
        elif is_apart or _is_cut_off(joined):
            lost.append(Difference.NAMED_NETWORK.at(entry))
        else:
            outward.add(name)
    return outward


def _read_ranges(network: Joined, lost: list[Loss]) -> dict[str, Value]:
    """Return the entry of ``ipam.config`` with the subnet of a network, by its keys; empty without one."""
    ipam = {} if is_external(network.definition) else parts_of(parts_of(network.definition).get("ipam"))
    if text_of(ipam.get("driver")) not in {"", "default"}:
        lost.append(Difference.SUBNET.at(ipam["driver"], key=_KEY))
    found: dict[str, Value] = {}
    has_ipv6 = truth_of(parts_of(network.definition).get("enable_ipv6"))
    for entry in items_of(ipam.get("config")):
        subnet = text_of(parts_of(entry).get("subnet"))
        if not found and is_private_subnet(subnet) and IPv4Network(subnet).prefixlen in _PREFIXES:
            found = {key: part for key, part in parts_of(entry).items() if part.content}
        elif subnet and (has_ipv6 or ":" not in subnet):
            lost.append(Difference.SUBNET.at(entry, key=_KEY))
    return found


def _read_address(network: Joined, ranges: Mapping[str, Value], lost: list[Loss]) -> str:
    """Return the fixed address of a service in a network; empty without one."""
    address = parts_of(network.entry).get("ipv4_address")
    if address is None or not text_of(address):
        return ""
    try:
        if IPv4Address(text_of(address)) in IPv4Network(text_of(ranges.get("subnet"))):
            return text_of(address)
    except ValueError:  # there is no subnet, or this is no address
        pass
    lost.append(Difference.OUTSIDE_SUBNET.at(address, key=_KEY))
    return ""


def _list_aliases(network: Joined) -> list[str]:
    return [text_of(alias) for alias in items_of(parts_of(network.entry).get("aliases"))]


def _describe(
    key: str, network: Joined, ranges: Mapping[str, Value], address: str, fixed: list[str]
) -> Value:
    """Return one entry of ``together.networks``; ``fixed`` has the fixed addresses of all services there."""
    others = map(text_of, parts_of(ranges.get("aux_addresses")).values())
    fields = {
        "name": key,
        "internal": is_internal(network.definition),
        **{name: ranges.get(name) for name in ("subnet", "gateway", "ip_range")},
        "reserved": [] if address else sorted({*fixed, *others}),
        "address": address,
        "aliases": _list_aliases(network),
    }
    return build_value(network.entry, {name: part for name, part in fields.items() if part})
