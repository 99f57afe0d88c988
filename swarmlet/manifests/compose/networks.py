"""Reads what the networks of a Compose file ask for; all services share one network here. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.keys import is_external
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.values import items_of, parts_of, text_of

_BINDING: Final = "com.docker.network.bridge.host_binding_ipv4"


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
        parts = parts_of(networks.get(key))
        name = text_of(parts.get("name")) or text_of(parts_of(parts.get("external")).get("name"))
        if name or is_external(networks.get(key)):
            aliases = items_of(parts_of(parts_of(service.get("networks")).get(key)).get("aliases"))
            found[name or key] = [*map(text_of, (service.get("container_name"), *aliases))]
    return found


def is_internal(network: Value | None) -> bool:
    """Return whether a network has no way in or out."""
    return text_of(parts_of(network).get("internal")) == "true"


def binding_address(networks: Sequence[Value | None]) -> str:
    """Return the address at which these networks publish a port that names none; empty for all addresses."""
    options = (parts_of(parts_of(network).get("driver_opts")) for network in networks)
    return next(filter(None, (text_of(option.get(_BINDING)) for option in options)), "")


def unkept(service: Mapping[str, Value], networks: Sequence[Value | None]) -> Iterator[Fault]:
    """Yield a notice for each thing that a service has in its networks under Docker, and lacks here."""
    for entry in parts_of(service.get("networks")).values():
        for value in filter(None, map(parts_of(entry).get, Difference.ADDRESS.keys)):
            yield Difference.ADDRESS.at(value)
    is_cut_off = all(map(is_internal, networks))
    for network in networks:
        parts = parts_of(network)
        if is_cut_off:
            yield Difference.INTERNAL.at(parts["internal"])
        if text_of(parts.get("driver")) in {"macvlan", "ipvlan"}:
            yield Difference.LAN.at(parts["driver"])
        elif is_external(network):
            yield Difference.EXTERNAL.at(parts["external"])
