"""Finds the format of the database that a coordinator needs to apply a command. Pure.

An earlier coordinator drops the fields that it does not know, and its log would then differ from the others'.
So the writer refuses such a command until all coordinators are updated.
"""

from __future__ import annotations

import enum
import functools
from collections.abc import Iterator, Mapping
from typing import Final

import msgspec

#: The format that every coordinator reads, which is that of ``compatibility.OLDEST_RELEASE``.
BASE_FORMAT: Final = 21
#: The format that added each later struct (``Name``), field (``Name.field``) and value (``Name=value``).
#: ``tests/unit/coordinator/store/test_formats.py`` fails until this is complete.
ADDED: Final[Mapping[str, int]] = {}

# msgspec resolves the annotations of a struct anew for each call.
_list_fields: Final = functools.cache(msgspec.structs.fields)


def find_format(command: object, added: Mapping[str, int] = ADDED) -> int:
    """Return the earliest format that has everything in a command."""
    names = _list_names(command) if added else ()
    return max((added.get(name, BASE_FORMAT) for name in names), default=BASE_FORMAT)


def _list_names(value: object) -> Iterator[str]:
    """Yield the names of the structs, fields and values of enumerations that are encoded for a value."""
    if isinstance(value, enum.Enum):
        yield f"{type(value).__name__}={value.value}"
    elif isinstance(value, msgspec.Struct):
        yield type(value).__name__
        for field in _list_fields(type(value)):
            content = getattr(value, field.name)
            default = field.default if field.default_factory is msgspec.NODEFAULT else field.default_factory()
            if content is not msgspec.UNSET and not (
                value.__struct_config__.omit_defaults and content == default
            ):
                yield f"{type(value).__name__}.{field.encode_name}"
                yield from _list_names(content)
    elif isinstance(value, dict | tuple | list | set | frozenset):
        for item in value.items() if isinstance(value, dict) else value:
            yield from _list_names(item)
