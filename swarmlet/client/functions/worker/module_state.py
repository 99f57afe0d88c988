"""Makes checksums of the plain data in a module, so that the client can compare a worker's with its own.

The values themselves are never sent: a module may have read a secret, or a fact about its machine.
"""

from __future__ import annotations

import binascii
import contextlib
import enum
import os
import sys
from collections.abc import Iterator
from types import FunctionType, ModuleType, NoneType
from typing import Any, Final

#: Values of these modules are described by their ``str``.
_PRINTABLE: Final = frozenset({"datetime", "decimal", "fractions", "re"})
_NAMESPACES: Final = frozenset({"Namespace", "SimpleNamespace"})
_PLAIN: Final = frozenset({NoneType, bool, int})
#: The libraries whose arrays and tables are compared.
_OF_ARRAYS: Final = frozenset({"numpy", "pandas"})


def checksums(module: ModuleType) -> dict[str, str]:
    """Return a checksum for each simple value in a module, its classes and their instances, by full name."""
    found = {}
    for name, value in _attributes(module, module.__name__, module.__name__.partition(".")[0], depth=3):
        with contextlib.suppress(Exception):  # the user's own objects
            if words := [*_words(value)]:
                found[name] = str(binascii.crc32(ascii(words).encode()))
    return found


def _attributes(holder: object, prefix: str, package: str, depth: int) -> Iterator[tuple[str, object]]:
    """Yield the attributes of an object, and those of the package's own classes and objects among them."""
    with contextlib.suppress(Exception):  # an object without attributes
        kinds = () if isinstance(holder, ModuleType) else getattr(holder, "__mro__", type(holder).__mro__)
        values = {name: value for one in (*reversed(kinds), holder) for name, value in [*vars(one).items()]}
        for name, value in values.items():
            if name.startswith("__") or ("cache" in name.lower() and issubclass(type(value), dict)):
                continue
            yield f"{prefix}.{name}", value
            kind = value if issubclass(type(value), type) else type(value)
            is_own = kind.__module__.partition(".")[0] == package or type(value).__name__ in _NAMESPACES
            if is_own and depth > 1 and not issubclass(kind, enum.Enum):
                yield from _attributes(value, f"{prefix}.{name}", package, depth - 1)


def _words(value: object) -> Iterator[str]:
    """Yield a description of a value that is the same on all machines; nothing unless it is simple."""
    parts: list[Any] = [value]
    seen = set[int]()
    for part in parts:
        kind = type(part)
        if issubclass(kind, dict | list | tuple | set | frozenset):
            yield f"{len(part)} items"
            if issubclass(kind, dict | list):  # only these can hold themselves
                if id(part) in seen:
                    continue
                seen.add(id(part))
            if issubclass(kind, set | frozenset):
                yield from sorted(map(_word, part))
            elif issubclass(kind, dict):
                keys = sorted(part, key=_word)
                parts += (*keys, *map(part.__getitem__, keys))
            else:
                parts += part
        elif kind.__module__.partition(".")[0] in _OF_ARRAYS and getattr(part, "shape", None):
            parts += _split_array(part)
        elif word := _word(part):
            yield word


def _split_array(array: Any) -> list[object]:
    """Return what describes an array, or the labels and columns of a table."""
    if hasattr(array, "columns"):
        return [array.columns, *(column for _, column in array.items())]
    values = sys.modules["numpy"].asarray(array)
    if values.dtype.hasobject:
        return [values.tolist()]
    if values.dtype.kind == "f":  # the last digits may depend on the machine
        values = values.astype("f4")
    elif values.dtype.kind in "iu":  # so may the width
        values = values.astype("i8", copy=False)
    return [*values.shape, binascii.crc32(values.tobytes())]


def _word(value: Any) -> str:
    kind = type(value)
    if kind in _PLAIN:
        return str(value)
    if issubclass(kind, float):
        return f"{value:.12g}"  # the last digits may depend on the machine
    if issubclass(kind, int | enum.Enum) or kind.__module__ in _PRINTABLE:
        return str(value)
    if issubclass(kind, str) or kind.__module__.startswith("pathlib"):
        text = str(value)
        return "a path" if os.path.isabs(text) or text[:1] == "/" else repr(text.replace("\\", "/"))
    if kind.__module__ == "numpy" and getattr(value, "shape", None) == ():
        return _word(value.item())
    return value.__code__.co_qualname if kind is FunctionType else ""
