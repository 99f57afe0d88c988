"""Decides whether the inputs of a ``map`` are read by a thread of their own, because reading may wait."""

from __future__ import annotations

import gc
import sys
from collections import deque
from collections.abc import Iterable, Iterator, MappingView
from pathlib import Path
from types import FunctionType, GeneratorType, ModuleType
from typing import Final

from swarmlet.client.environment.plugins import is_in_sites

_AT_HAND: Final = (list, tuple, range, set, frozenset, dict, str, bytes, deque, MappingView)
#: The objects around an iterator among which a connection to SQLite is looked for.
_MOST_OBJECTS: Final = 20_000
_MOST_ITEMS: Final = 200


def needs_thread(inputs: Iterable[object], iterator: Iterator[object]) -> bool:
    """Return whether inputs may be slow to come, and another thread may read them."""
    return not (isinstance(inputs, _AT_HAND) or hasattr(inputs, "__array__") or _uses_sqlite(iterator))


def _uses_sqlite(iterator: object) -> bool:
    """Return whether an iterator can reach a connection to SQLite, which only its own thread may use."""
    sqlite = sys.modules.get("sqlite3")
    pending, seen = deque([iterator] if sqlite else []), set[int]()
    while pending and len(seen) < _MOST_OBJECTS:
        value = pending.popleft()
        if sqlite and issubclass(type(value), (sqlite.Connection, sqlite.Cursor)):
            return True
        if id(value) not in seen:
            seen.add(id(value))
            pending += _reached_by(value)
    return False


def _reached_by(value: object) -> list[object]:
    if type(value) is FunctionType:
        return [*map(value.__globals__.get, value.__code__.co_names), *(value.__closure__ or ())]
    if type(value) is GeneratorType and (frame := value.gi_frame) is not None:
        return [*map(frame.f_globals.get, frame.f_code.co_names), *frame.f_locals.values()]
    if issubclass(type(value), ModuleType | type):
        return [*vars(value).values()][:_MOST_ITEMS] if _is_own(value) else []
    return gc.get_referents(value)[:_MOST_ITEMS]


def _is_own(value: object) -> bool:
    """Return whether a module or class is the program's own, so that its variables count."""
    module = sys.modules.get(value.__module__) if isinstance(value, type) else value
    name, file = (str(getattr(module, "__dict__", {}).get(key)) for key in ("__name__", "__file__"))
    return name.partition(".")[0] not in sys.stdlib_module_names and not is_in_sites(Path(file))
