"""Reads the body of a request, or lists its faults in plain sentences.

The limits stand in ``model/requests.py`` and, for what is stored, too, in ``model/workload.py``. On the fast
path, msgspec alone reads the body. A body that msgspec refuses is checked again, so that one answer names
every fault: the field, the option that sets the field, the value and the accepted values. Pure.
"""

from __future__ import annotations

import enum
from collections.abc import Iterator, Mapping
from functools import cache, partial
from itertools import islice
from types import NoneType, UnionType
from typing import Annotated, Any, Final, NamedTuple, Union, get_args, get_origin

import msgspec
from msgspec import Meta

from swarmlet import decoding
from swarmlet.errors import invalid_request
from swarmlet.manifests.budget import MOST_FAULTS
from swarmlet.model.spec import SET_BY_COORDINATOR

#: Most characters of a value in a refusal, and most faults in it.
_SHOWN: Final = 40
_FAULTS: Final = 5
_HINT: Final = (
    "correct the request and send it again; docs/reference/api.md lists the valid values of every field"
)


def read(kind: type[msgspec.Struct], raw: bytes) -> Any:
    """Return the body of a request.

    Raises:
        SwarmletError: ``SWL-608`` with a sentence for each fault.
    """
    raw = raw or b"{}"
    try:
        decoding.from_json(raw, limited(kind))
        return decoding.from_json(raw, kind)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as fault:
        detail = _first_faults(kind, raw) or f"the request body is invalid: {fault}"
        raise invalid_request(detail, _HINT) from None


def taken(kind: type[Any]) -> Iterator[tuple[str, str, str]]:
    """Yield each field of a body with its option and its accepted values, for the documents."""
    if issubclass(kind, msgspec.Struct):
        yield from _rows(limited(kind), "")


# ---- limits


@cache
def limited(kind: type[msgspec.Struct]) -> type[msgspec.Struct]:
    """Return a type like ``kind`` that refuses unknown fields and values beyond their ``limits``."""
    fields = [
        (field.name, _with_limits(field.type), msgspec.NODEFAULT if field.required else None)
        for field in sorted(msgspec.structs.fields(kind), key=lambda field: not field.required)
        if SET_BY_COORDINATOR not in get_args(field.type)
    ]
    names = {field.name: field.encode_name for field in msgspec.structs.fields(kind)}
    return msgspec.defstruct(kind.__name__, fields, forbid_unknown_fields=True, rename=names)


def _with_limits(hint: Any) -> Any:
    if isinstance(hint, partial):
        return hint()
    if isinstance(hint, type) and issubclass(hint, msgspec.Struct):
        return limited(hint)
    parts = tuple(map(_with_limits, get_args(hint)))
    if not parts:
        return hint
    if get_origin(hint) is Annotated and NoneType in get_args(parts[0]):  # msgspec limits no optional values
        return Annotated[(get_args(parts[0])[0], *parts[1:])] | None
    if get_origin(hint) is UnionType:
        return Union[parts]  # noqa: UP007 - the parts are known at run time only
    return get_origin(hint)[parts]


def core_of(hint: Any) -> tuple[Any, Mapping[str, Any]]:
    """Return a type without its limits and without ``None``, and the rules of its limits."""
    rules: dict[str, Any] = {}
    while get_origin(hint) in {Annotated, Union, UnionType}:
        hint, *others = get_args(hint)
        for limit in others:
            if isinstance(limit, Meta):
                bounds = {name: getattr(limit, name) for name in ("ge", "le", "min_length", "max_length")}
                given = {name: bound for name, bound in bounds.items() if bound is not None}
                rules |= given | (limit.extra or {})
    return hint, rules


# ---- faults


class InvalidField(NamedTuple):
    """A field of a body whose value is not accepted.

    Attributes:
        path: The names and positions that lead to the value.
        text: The fault in a sentence, with the field, its option, the value and the accepted values.
        takes: The accepted values.
        is_missing: Whether a required value is missing.
    """

    path: tuple[str | int, ...]
    text: str
    takes: str = ""
    is_missing: bool = False


def faults(kind: type[msgspec.Struct], value: Any) -> Iterator[InvalidField]:
    """Yield the faults of a decoded body, up to the most that are looked at."""
    return islice(_check(limited(kind), value, "the request body", "", ()), MOST_FAULTS)


def _first_faults(kind: type[msgspec.Struct], raw: bytes) -> str:
    try:
        listed = [fault.text for fault in faults(kind, msgspec.json.decode(raw))]
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as fault:
        return f"the request body is not valid JSON ({fault})"
    at_least = "at least " if len(listed) == MOST_FAULTS else ""
    more = [f"and {at_least}{len(listed) - _FAULTS} more"] if len(listed) > _FAULTS else []
    return "; ".join(listed[:_FAULTS] + more)


def _check(
    hint: Any, value: Any, name: str, flag: str, path: tuple[str | int, ...]
) -> Iterator[InvalidField]:
    """Yield the faults of one value, or of the values in it; ``name`` and ``flag`` are those of its field."""
    try:
        decoding.convert(value, hint)
    except msgspec.ValidationError:
        kind, rules = core_of(hint)
        flag = str(rules.get("flag", flag))
        is_overfull = isinstance(value, list | dict) and len(value) > rules.get("max_length", len(value))
        inner = [] if is_overfull else list(islice(_check_parts(kind, value, name, flag, path), MOST_FAULTS))
        label, takes = f"{name} ({flag})" if flag else name, _accepted(kind, rules)
        yield from inner or [InvalidField(path, f"{label} {_description(value, rules)} {takes}", takes)]


def _check_parts(
    kind: Any, value: Any, name: str, flag: str, path: tuple[str | int, ...]
) -> Iterator[InvalidField]:
    """Yield the faults of the values in a list, a map or a structure."""
    if isinstance(value, list) and get_origin(kind) is tuple:
        for number, item in enumerate(value):
            yield from _check(get_args(kind)[0], item, f"{name}, entry {number + 1}", flag, (*path, number))
    elif isinstance(value, dict) and get_origin(kind) is dict:
        key_kind, item_kind = get_args(kind)
        for key, item in value.items():
            yield from _check(key_kind, key, f"{name}, a key", flag, (*path, key))
            yield from _check(item_kind, item, f"{name}, the value of {_show(key)}", flag, (*path, key))
    elif isinstance(value, dict) and isinstance(kind, type) and issubclass(kind, msgspec.Struct):
        yield from _check_fields(kind, value, f"{name}." if path else "", path)


@cache  # each call of ``fields`` evaluates all annotations again
def list_fields(kind: type[msgspec.Struct]) -> Mapping[str, msgspec.structs.FieldInfo]:
    """Return the fields of a struct by their names in JSON."""
    return {field.encode_name: field for field in msgspec.structs.fields(kind)}


def _check_fields(
    kind: type[msgspec.Struct], value: dict[str, Any], prefix: str, path: tuple[str | int, ...]
) -> Iterator[InvalidField]:
    known = list_fields(kind)
    for key, item in value.items():
        if key in known:
            yield from _check(known[key].type, item, prefix + key, "", (*path, key))
        else:
            yield InvalidField(
                (*path, key), f"there is no field {_show(key)}: the valid fields are {', '.join(known)}"
            )
    for key in [key for key, field in known.items() if field.required and key not in value]:
        takes = _accepted(*core_of(known[key].type))
        text = f"{prefix}{key} is missing: it must be {takes}"
        yield InvalidField((*path, key), text, takes, is_missing=True)


def _description(value: Any, rules: Mapping[str, Any]) -> str:
    """Return the first words of a fault, up to the accepted values."""
    if isinstance(value, list | dict) and "max_length" in rules:
        return f"has {len(value)} entries: it must have"
    if rules.get("private") and isinstance(value, str):
        return f"has {len(value)} characters: it must be"
    return f"is {_show(value)}: it must be"


def _show(value: Any) -> str:
    if isinstance(value, str):
        cut = value if len(value) <= _SHOWN else value[:_SHOWN] + "..."
        long = f" ({len(value)} characters)" if len(value) > _SHOWN else ""
        return f"{cut!r}{long}"
    if isinstance(value, list | dict):
        return f"{'a list' if isinstance(value, list) else 'an object'} of {len(value)}"
    if value is None or isinstance(value, bool):
        return {None: "null", True: "true", False: "false"}[value]
    return str(value)[:_SHOWN]


# ---- accepted values


def _accepted(kind: Any, rules: Mapping[str, Any]) -> str:  # noqa: PLR0911 - one answer a kind
    """Return the accepted values of a field in words."""
    if "takes" in rules:
        return str(rules["takes"])
    if kind is bool:
        return "true or false"
    if kind in {int, float}:
        bounds = f" from {rules['ge']} to {rules['le']}" if {"ge", "le"} <= rules.keys() else ""
        return f"a {'whole ' if kind is int else ''}number{bounds}"
    if kind is str:
        return f"a string of at most {rules['max_length']} characters" if "max_length" in rules else "text"
    if get_origin(kind) in {tuple, dict}:
        least = f"{rules['min_length']} to" if "min_length" in rules else "at most"
        return f"{least} {rules['max_length']} entries"
    if issubclass(kind, enum.Enum):
        return ", ".join(str(member.value) for member in kind)
    names = (field.encode_name for field in msgspec.structs.fields(kind))
    return f"an object with the fields {', '.join(names)}"


def _rows(kind: type[msgspec.Struct], prefix: str) -> Iterator[tuple[str, str, str]]:
    for field in msgspec.structs.fields(kind):
        name = prefix + field.encode_name
        inner, rules = core_of(field.type)
        if isinstance(inner, type) and issubclass(inner, msgspec.Struct):
            yield from _rows(inner, f"{name}.")
        else:
            yield name, str(rules.get("flag", "")), _accepted_with_entries(inner, rules)


def _accepted_with_entries(kind: Any, rules: Mapping[str, Any]) -> str:
    """Return the accepted values of a field, and of each entry in it."""
    takes = _accepted(kind, rules)
    entries = [_accepted(*core_of(part)) for part in get_args(kind) if part is not ...]
    if get_origin(kind) is dict:
        return f"{takes}, each key {entries[0]}, each value {entries[1]}"
    return f"{takes}, each {entries[0]}" if entries else takes
