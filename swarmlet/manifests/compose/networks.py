"""Reads what one service of a Compose file asks of its networks. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.keys import is_external
from swarmlet.manifests.document import Value
from swarmlet.manifests.losses import Loss
from swarmlet.manifests.values import items_of, parts_of, text_of, truth_of

_BINDING: Final = "com.docker.network.bridge.host_binding_ipv4"
#: Options of a network, with the values that change what its containers reach.
_UNUSUAL: Final = {
    "enable_icc": "false",
    "enable_ip_masquerade": "false",
    "enable_ipv4": "false",
    "enable_ipv6": "true",
}


class Joined(NamedTuple):
    """A service's ``entry`` for a network, its ``definition``, and whether other projects can join it."""

    entry: Value
    definition: Value | None
    is_shared: bool


def networks_of(service: Mapping[str, Value], networks: Mapping[str, Value]) -> list[Value | None]:
    """Return the networks that a service joins; ``None`` for one that the file does not describe."""
    return [networks.get(key) for key in _keys(service)]


def _keys(service: Mapping[str, Value]) -> list[str]:
    joined = service.get("networks")
    return [*parts_of(joined)] or [text_of(entry) for entry in items_of(joined)] or ["default"]


def shared(service: Mapping[str, Value], networks: Mapping[str, Value]) -> dict[str, list[str]]:
    """Return the networks of a service that other projects can join, each with its further names there.

    Those are the external ones, and those to which the file gives a name.
    """
    found = {}
    for key in [] if "network_mode" in service else _keys(service):
        if name := _name(key, networks.get(key)):
            aliases = items_of(parts_of(parts_of(service.get("networks")).get(key)).get("aliases"))
            found[name] = [*map(text_of, (service.get("container_name"), *aliases))]
    return found


def _name(key: str, network: Value | None) -> str:
    """Return the name under which other projects can join a network; empty if they cannot."""
    parts = parts_of(network)
    name = text_of(parts.get("name")) or text_of(parts_of(parts.get("external")).get("name"))
    return name or (key if is_external(network) else "")


def is_internal(network: Value | None) -> bool:
    """Return whether a network has no way in or out."""
    return bool(truth_of(parts_of(network).get("internal")))


def binding_address(networks: Sequence[Value | None]) -> str:
    """Return the address at which these networks publish a port that names none; empty for all addresses."""
    options = (parts_of(parts_of(network).get("driver_opts")) for network in networks)
    return next(filter(None, (text_of(option.get(_BINDING)) for option in options)), "")


def list_joined(
    service: Mapping[str, Value], networks: Mapping[str, Value], where: Value
) -> dict[str, Joined]:
    """Return the networks of a service by their keys; ``where`` is the service."""
    if "network_mode" in service:  # with ``bridge``, Docker puts it into a network that no file describes
        is_bridged = text_of(service["network_mode"]) in {"bridge", "default"}
        return {"bridge": Joined(service["network_mode"], None, is_shared=False)} if is_bridged else {}
    entries, place = parts_of(service.get("networks")), service.get("networks", where._replace(content=None))
    return {
        key: Joined(
            entries.get(key, place._replace(content=None)),
            networks.get(key),
            bool(_name(key, networks.get(key))),
        )
        for key in _keys(service)
    }


def unkept(service: Mapping[str, Value], networks: Sequence[Value | None]) -> Iterator[Loss]:
    """Yield a notice for each thing that a service has in its networks under Docker, and lacks here."""
    for entry in parts_of(service.get("networks")).values():
        for value in filter(None, map(parts_of(entry).get, (*Difference.ADDRESS.keys, "mac_address"))):
            yield Difference.ADDRESS.at(value)
    for network in networks:
        parts = parts_of(network)
        options = {**parts_of(parts.get("driver_opts")), **parts}
        for name, value in options.items():
            if _UNUSUAL.get(name.rpartition(".")[2]) == text_of(value).lower():
                yield Difference.NETWORK_OPTION.at(value, key="networks")
        if text_of(parts.get("driver")) not in {"", "bridge", "overlay"}:
            yield Difference.LAN.at(parts["driver"], key="networks")
        elif is_external(network):
            yield Difference.EXTERNAL.at(parts["external"])
