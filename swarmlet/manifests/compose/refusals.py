"""Leaves keys out of a Compose file that a cluster refuses, where whoever deploys it says so. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from typing import Final

from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.values import parts_of

#: Keys with which a service asks for more than work may have. Many programs run without them.
_OPTIONAL: Final = frozenset({
    "cap_add", "cgroup", "cgroup_parent", "credential_spec", "device_cgroup_rules", "devices", "gpus",
    "group_add", "ipc", "network_mode", "pid", "privileged", "runtime", "security_opt", "sysctls",
    "use_api_socket", "userns_mode", "uts", "volumes",
})  # fmt: skip

#: The line and path of a value.
_Place = tuple[int, str]


def refused_keys(root: Value, faults: Iterable[Fault], spare: Mapping[Fault, bool]) -> tuple[list[str], bool]:
    """Return the refused keys that services can do without, and whether these are all faults.

    ``volumes`` is among them only if it would leave out nothing but parts of the device; ``spare`` is that of
    ``volumes.Placed``.
    """
    places, keys, explained = _places(faults), set[str](), set[_Place]()
    of_device = _places(spare) if all(spare.values()) else set()
    for service in parts_of(parts_of(root).get("services")).values():
        for key, value in parts_of(service).items():
            optional = places & of_device if key == "volumes" else places
            if key in _OPTIONAL and (found := optional.intersection(_places_in(value))):
                keys.add(key)
                explained |= found
    return sorted(keys), explained == places


def leave_out(
    root: Value, faults: Iterable[Fault], keys: Collection[str], spare: Iterable[Fault]
) -> tuple[Value, list[Fault]]:
    """Return a Compose file without the values that are refused, and a notice for each.

    Args:
        root: The file.
        faults: What is refused.
        keys: The keys of services that may be left out; their other values stay.
        spare: The faults of entries of ``volumes`` that hold no data; all other entries stay.
    """
    places, notices = _places(faults), list[Fault]()
    of_volumes = places & _places(spare)
    top = parts_of(root)
    services = {}
    for name, service in parts_of(top.get("services")).items():
        content = {
            key: _without(value, of_volumes if key == "volumes" else places, notices)
            if key in keys
            else value
            for key, value in parts_of(service).items()
        }
        present = {key: value for key, value in content.items() if value is not None}
        services[name] = service._replace(content=present) if content else service
    if not notices:
        return root, notices
    return root._replace(content={**top, "services": top["services"]._replace(content=services)}), notices


def _without(value: Value, places: AbstractSet[_Place], notices: list[Fault]) -> Value | None:
    """Return a value without those at ``places``; ``None`` when it is one of them."""
    if (value.line, value.path) in places:
        notices.append(value.fault("is left out (--without)"))
        return None
    if isinstance(value.content, dict):
        parts = {name: _without(entry, places, notices) for name, entry in value.content.items()}
        return value._replace(content={name: entry for name, entry in parts.items() if entry is not None})
    if isinstance(value.content, list):
        entries = [_without(entry, places, notices) for entry in value.content]
        return value._replace(content=[entry for entry in entries if entry is not None])
    return value


def _places(faults: Iterable[Fault]) -> set[_Place]:
    return {(fault.line, fault.path) for fault in faults}


def _places_in(value: Value) -> Iterator[_Place]:
    """Yield the places of a value and of all that is in it."""
    yield value.line, value.path
    inner = value.content.values() if isinstance(value.content, dict) else value.content
    for entry in inner if inner is not None and not isinstance(inner, str) else ():
        yield from _places_in(entry)
