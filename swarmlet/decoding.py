"""Reads typed values in code that several threads may run at once.

msgspec prepares a type at its first use, and ends the interpreter if another thread uses the type meanwhile.
So one thread at a time reads; msgspec holds the interpreter's lock anyway.
"""

from __future__ import annotations

import _thread
from typing import Any, Final, TypeVar

import msgspec

T = TypeVar("T")

_LOCK: Final = _thread.allocate_lock()  # threading takes a millisecond to import


def from_json(data: bytes | str, kind: type[T]) -> T:
    """Return the value of JSON; raises as ``msgspec.json.decode``."""
    with _LOCK:
        return msgspec.json.decode(data, type=kind)


def from_msgpack(data: bytes, kind: type[T]) -> T:
    """Return the value of MessagePack; raises as ``msgspec.msgpack.decode``."""
    with _LOCK:
        return msgspec.msgpack.decode(data, type=kind)


def convert(value: Any, kind: type[T]) -> T:
    """Return plain values as a type; raises as ``msgspec.convert``."""
    with _LOCK:
        return msgspec.convert(value, kind)
