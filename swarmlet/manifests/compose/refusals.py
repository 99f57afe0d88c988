"""Leaves keys out of a Compose file that a cluster refuses, where whoever deploys it says so. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from typing import Final

from swarmlet.manifests.compose.differences import refuse_loss
from swarmlet.manifests.compose.service_keys import KEYS
from swarmlet.manifests.compose.storage.host_paths import is_socket
from swarmlet.manifests.compose.storage.mounts import mount_of
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.losses import Loss, classify
from swarmlet.manifests.values import items_of, parts_of, text_of
from swarmlet.model.names import to_node_name
from swarmlet.model.warning_classes import Chosen, Harmless

_OPTIONAL: Final = frozenset(name for name, key in KEYS.items() if key.optional)
#: The words for ``without`` that a file may need although none of its services has such a key.
_OF_TOP: Final = frozenset({
    "configs", "driver", "driver_opts", "external", "jobs", "labels", "networks", "secrets",
    "template_driver", "volumes",
})  # fmt: skip

#: Programs that do nothing without the engine's socket.
_HELPER_IMAGES: Final = r"(watchtower|ouroboros|autoheal|socket-proxy)([:@]|\Z)"

#: The line and path of a value.
_Place = tuple[int, str]


def services_among(services: Mapping[str, Value], without: Collection[str]) -> list[str]:
    """Return the services that the option ``without`` names; a name that is a key too means the key."""
    keys = {key for service in services.values() for key in parts_of(service)} if without else set()
    named = {*without} - _OPTIONAL - _OF_TOP - keys
    return [name for name in services if named & {name, to_node_name(name)}]


def unknown_names(root: Value, without: Collection[str]) -> list[str]:
    """Return the words of the option ``without`` that are neither a key nor a service of a file."""
    services = parts_of(parts_of(root).get("services"))
    keys = (key for service in services.values() for key in parts_of(service))
    return sorted({*without} - {*_OPTIONAL, *_OF_TOP, *keys, *services, *map(to_node_name, services)})


def services_with(root: Value, faults: Iterable[Fault], without: Collection[str]) -> frozenset[str]:
    """Return the services that have one of some faults in a key that the option ``without`` does not name."""
    places = _places(faults)
    return frozenset(
        name
        for name, service in (parts_of(parts_of(root).get("services")) if places else {}).items()
        for key, value in parts_of(service).items()
        if key not in without and not places.isdisjoint(_places_in(value))
    )


def _helpers(services: Mapping[str, Value], places: AbstractSet[_Place]) -> list[str]:
    """Return the services that are refused the engine's socket and are known to need it, unless all are.

    They update or restart other containers, and would fail for ever. Any other service may do the real work.
    """
    helpers = [
        name
        for name, service in services.items()
        if name not in _OPTIONAL
        and re.search(_HELPER_IMAGES, text_of(parts_of(service).get("image")))
        and any(
            (entry.line, entry.path) in places and is_socket(mount_of(entry).target)
            for entry in items_of(parts_of(service).get("volumes"))
        )
    ]
    return helpers if len(helpers) < len(services) else []


def find_key(loss: Loss) -> str:
    """Return the word with which the option ``without`` accepts a difference."""
    names = re.sub(r"\[\d+\]", "", loss.path).split(".")
    of_service = names[2:] if names[0] == "services" else []
    # The name of a service may have dots.
    return loss.key or next((name for name in of_service if name in KEYS), (of_service or names[-1:])[0])


def refuse_losses(lost: Iterable[Loss], without: Collection[str]) -> tuple[list[Loss], list[Fault]]:
    """Split notices into warnings, and faults: those change data, access or results, and nobody said yes."""
    warnings, faults = list[Loss](), list[Fault]()
    for notice in lost:
        if notice.row is Chosen.WITHOUT and find_key(notice) not in without:
            faults.append(refuse_loss(notice, find_key(notice)))
        else:
            warnings.append(notice)
    return warnings, faults


def refused_keys(root: Value, faults: Iterable[Fault], spare: Mapping[Fault, bool]) -> tuple[list[str], bool]:
    """Return the refused keys and helper services that an app can do without, and whether that is all.

    ``volumes`` is among them only if it would leave out nothing but parts of the device; ``spare`` is that of
    ``volumes.Placed``.
    """
    faults = list(faults)
    losses = [fault for fault in faults if isinstance(fault, Loss)]
    places, explained = _places(fault for fault in faults if not isinstance(fault, Loss)), set[_Place]()
    of_device = _places(spare) if all(spare.values()) else set()
    services = parts_of(parts_of(root).get("services"))
    helpers = _helpers(services, places)
    gone = {place for name in helpers for place in _places_in(services[name])}
    keys = {loss.key for loss in losses if (loss.line, loss.path) not in gone}
    for name, service in services.items():
        if name in helpers:
            keys.add(name)
            explained |= places.intersection(_places_in(service))
            continue
        for key, value in parts_of(service).items():
            optional = places & of_device if key == "volumes" else places
            if key in _OPTIONAL and (found := optional.intersection(_places_in(value))):
                keys.add(key)
                explained |= found
    return sorted(keys), explained == places


def leave_out(
    root: Value, faults: Iterable[Fault], keys: Collection[str], spare: Iterable[Fault]
) -> tuple[Value, list[Loss]]:
    """Return a Compose file without the values that are refused, and a notice for each.

    Args:
        root: The file.
        faults: What is refused.
        keys: The keys of services that may be left out; their other values stay.
        spare: The faults of entries of ``volumes`` that hold no data; all other entries stay.
    """
    places, notices = _places(faults), list[Loss]()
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


def _without(value: Value, places: AbstractSet[_Place], notices: list[Loss]) -> Value | None:
    """Return a value without those at ``places``; ``None`` when it is one of them."""
    if (value.line, value.path) in places:
        notices.append(classify(Harmless.AS_WRITTEN, value.fault("is ignored because of --without")))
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
