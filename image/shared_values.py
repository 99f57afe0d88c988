"""Marshals bytecode with each value once, so that the functions of a module share equal values in memory.

``marshal`` shares only identical objects, and ``code.replace`` gives each function tuples and tables of its
own, some of which Python does not show. So this module rewrites marshal's bytes (CPython, Python/marshal.c).
"""

from __future__ import annotations

import io
import marshal
from collections import Counter
from types import CodeType
from typing import NamedTuple

#: The bit in a value's first byte that gives it the next number, by which a later ``r`` refers to it.
_NUMBERED = 0x80
#: None, False, True and Ellipsis, which get no number.
_SINGLETONS = "NFT."
#: The bytes of those, and of small integers, floats and complex numbers.
_SIZES = dict.fromkeys(_SINGLETONS, 0) | {"i": 4, "g": 8, "y": 16}
#: The bytes of the length of texts and bytes, and of tuples and frozen sets.
_TEXTS = {"z": 1, "Z": 1, "a": 4, "A": 4, "u": 4, "t": 4, "s": 4}
_COLLECTIONS = {")": 1, "(": 4, ">": 4}


class _Value(NamedTuple):
    """A marshalled value. Two are equal only if their bytes are, so 1, 1.0 and True differ."""

    kind: str
    parts: tuple[bytes | _Value, ...]


class _Reader:
    def __init__(self, data: bytes) -> None:
        self._take = io.BytesIO(data).read
        self._numbered: list[_Value | None] = []

    def value(self) -> _Value:
        (first,) = self._take(1)
        kind, number = chr(first & ~_NUMBERED), len(self._numbered)
        if kind == "r":
            return self._numbered[int.from_bytes(self._take(4), "little")]
        if not first & _NUMBERED:
            return _Value(kind, self._parts(kind))
        self._numbered.append(None)  # it gets its number before its parts do
        value = self._numbered[number] = _Value(kind, self._parts(kind))
        return value

    def _values(self, count: int) -> list[_Value]:
        return [self.value() for _ in range(count)]

    def _parts(self, kind: str) -> tuple[bytes | _Value, ...]:
        if kind in _SIZES:
            return (self._take(_SIZES[kind]),)
        if kind == "c":  # five numbers; instructions, constants and names; the first line; two tables
            return (self._take(20), *self._values(8), self._take(4), *self._values(2))
        if kind == "l":  # a large integer, whose sign is that of its number of digits
            length = self._take(4)
            return (length, self._take(2 * abs(int.from_bytes(length, "little", signed=True))))
        if kind in _TEXTS:
            length = self._take(_TEXTS[kind])
            return (length, self._take(int.from_bytes(length, "little")))
        if kind == ":":  # a slice
            return tuple(self._values(3))
        length = self._take(_COLLECTIONS[kind])
        return (length, *self._values(int.from_bytes(length, "little")))


def dumps(code: CodeType) -> bytes:
    """Return bytes from which ``marshal.loads`` makes ``code`` again.

    Raises:
        ValueError: This Python marshals in another way.
    """
    uses, numbers, out = Counter[_Value](), dict[_Value, int](), bytearray()

    def count(value: bytes | _Value) -> None:
        if isinstance(value, _Value) and value.kind not in _SINGLETONS:
            uses[value] += 1
            for part in value.parts if uses[value] == 1 else ():
                count(part)

    def write(value: bytes | _Value) -> None:
        if isinstance(value, bytes):
            out.extend(value)
        elif value in numbers:
            out.extend(b"r" + numbers[value].to_bytes(4, "little"))
        else:
            if is_shared := uses[value] > 1:
                numbers[value] = len(numbers)
            out.append(ord(value.kind) | (_NUMBERED if is_shared else 0))
            for part in value.parts:
                write(part)

    module = _Reader(marshal.dumps(code)).value()
    count(module)
    write(module)
    # Version 2 of the format has no references, so equal code gives equal bytes.
    if marshal.dumps(marshal.loads(out), 2) != marshal.dumps(code, 2):  # noqa: S302 - made just now
        raise ValueError(f"sharing its values has changed the bytecode of {code.co_filename}")
    return bytes(out)
