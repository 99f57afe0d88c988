"""Lays one Compose file or service over another, by the rules of the Compose Specification. Pure."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Hashable, Mapping
from typing import Final

from swarmlet.manifests.compose.service_keys import Form, with_form
from swarmlet.manifests.document import Value
from swarmlet.manifests.values import items_of, pairs_of, parts_of, text_of

_OVERRIDE: Final = "!override"
_RESET: Final = "!reset"
#: Tags of a value that takes the place of the earlier one, and of one that removes it.
TAGS: Final = frozenset({_OVERRIDE, _RESET})

_REPLACED: Final = with_form(Form.COMMAND)
_PAIRS: Final = with_form(Form.PAIRS) | {"additional_contexts", "args"}  # these two are inside build
_NAMES: Final = with_form(Form.NAMES)
_TEXTS: Final = with_form(Form.STRINGS)

_Merge = Callable[[str, Value, Value], Value]


def merge_files(under: Mapping[str, Value], over: Mapping[str, Value]) -> dict[str, Value]:
    """Return what two files have at their top as one; ``over`` comes later."""

    def section(name: str, before: Value, value: Value) -> Value:
        if name != "services" or not isinstance(value.content, dict):
            return _merge_plain(name, before, value)
        return value._replace(content=_lay(parts_of(before), value.content, service))

    def service(_name: str, before: Value, value: Value) -> Value:
        return value._replace(content=merge_services(parts_of(before), parts_of(value)))

    return _lay(under, over, section)


def merge_services(under: Mapping[str, Value], over: Mapping[str, Value]) -> dict[str, Value]:
    """Return the keys of two services as one; ``over`` comes later."""
    return _lay(under, over, _merge_key)


def _lay(under: Mapping[str, Value], over: Mapping[str, Value], merge: _Merge) -> dict[str, Value]:
    """Return two maps as one, in which ``merge`` makes one value of two."""
    merged = dict(under)
    for name, value in over.items():
        before = merged.get(name)
        if value.tag == _RESET:
            merged.pop(name, None)
        elif before is None or value.tag == _OVERRIDE or name.startswith("x-"):
            merged[name] = value
        else:
            merged[name] = merge(name, before, value)
    return merged


def _merge_key(name: str, before: Value, value: Value) -> Value:
    """Return two values of one key of a service as one."""
    if name in _REPLACED or value.content is None:
        return value if name in _REPLACED else before
    if name in _PAIRS:
        pairs = _lay(dict(pairs_of(before)), dict(pairs_of(value)), lambda _name, _before, later: later)
        return value._replace(content=pairs)
    if name in _NAMES:
        return value._replace(content=_lay(_named(before), _named(value), _merge_plain))
    if name == "build":
        return value._replace(content=_lay(_build_of(before), _build_of(value), _merge_key))
    if name in _TEXTS or (isinstance(before.content, list) and isinstance(value.content, list)):
        return value._replace(content=_merge_lists(_KEYS.get(name, _whole), before, value))
    return _merge_plain(name, before, value)


def _merge_plain(name: str, before: Value, value: Value) -> Value:
    """Return two values as one: maps and lists together, of anything else the later."""
    if value.content is None:
        return before
    if isinstance(before.content, dict) and isinstance(value.content, dict):
        return value._replace(content=_lay(before.content, value.content, _merge_plain))
    if isinstance(before.content, list) and isinstance(value.content, list) and name != "test":
        return value._replace(content=_merge_lists(_whole, before, value))
    return value


def _merge_lists(key: Callable[[Value], Hashable], before: Value, value: Value) -> list[Value]:
    """Return the entries of two lists; a later one takes the place of one with the same key."""
    return list({key(entry): entry for entry in (*items_of(before), *items_of(value))}.values())


def _named(value: Value) -> dict[str, Value]:
    return parts_of(value) or {text_of(entry): entry._replace(content=None) for entry in items_of(value)}


def _build_of(value: Value) -> dict[str, Value]:
    return parts_of(value) or {"context": value}


# ---- what makes two entries of a list the same one


def _whole(entry: Value) -> Hashable:
    """Return a text as it is; a map has nothing in common with another."""
    return entry.content if isinstance(entry.content, str) else (entry.line, entry.path)


def _target(entry: Value) -> Hashable:
    """Return where a volume or a device lies in the container."""
    parts = parts_of(entry)
    if parts:
        return text_of(parts.get("target")) or text_of(parts.get("source"))
    words = re.split(r":(?![^{]*\})", text_of(entry))  # not the colon of a variable
    return posixpath.normpath(words[1] if len(words) > 1 else words[0])


def _port(entry: Value) -> Hashable:
    """Return the address, both ports and the protocol."""
    parts = parts_of(entry)
    if parts:
        address, published, port = (text_of(parts.get(name)) for name in ("host_ip", "published", "target"))
        return address, published, port, text_of(parts.get("protocol")) or "tcp"
    text, _, protocol = text_of(entry).partition("/")
    outside, _, port = text.rpartition(":")
    address, _, published = outside.rpartition(":")
    return address.strip("[]"), published, port, protocol or "tcp"


def _file(entry: Value) -> Hashable:
    """Return the name under which the container finds a secret or a config."""
    parts = parts_of(entry)
    return text_of(parts.get("target")) or text_of(parts.get("source")) or text_of(entry)


_KEYS: Final[Mapping[str, Callable[[Value], Hashable]]] = {
    "configs": _file,
    "devices": _target,
    "ports": _port,
    "secrets": _file,
    "volumes": _target,
}
