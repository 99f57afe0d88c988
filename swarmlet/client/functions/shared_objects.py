"""Keeps an object one object on a worker, although several pickles of a session contain it."""

from __future__ import annotations

import pickle
import sys
from collections.abc import Collection
from types import BuiltinFunctionType, CellType, CodeType, FunctionType, MethodType, ModuleType, NoneType
from typing import Any, Final

from swarmlet.client.functions.pickler import Notes, Pickler, Seen
from swarmlet.client.functions.pieces import Writer
from swarmlet.client.functions.worker.definitions import MAIN

#: Values without an identity that matters, and definitions, which have tokens.
_UNSHARED: Final = (
    NoneType, int, float, str, bytes, tuple, frozenset, pickle.PickleBuffer,
    type, FunctionType, BuiltinFunctionType, MethodType, ModuleType, CodeType, CellType,
)  # fmt: skip


class SharingPickler(Pickler):
    """Pickles a function; ``definitions.shared`` resolves its references on the worker.

    An object of the initializer is named by its number in that pickle. In an executor, the value of a global
    is marked with its name and version wherever it occurs, and a worker that has this version keeps its own.
    """

    def __init__(self, file: Writer, notes: Notes, copied: Collection[int]) -> None:
        """``copied`` has the ids of the objects that stay copies, as the arguments of a ``partial`` do."""
        own = [*getattr(sys.modules.get(MAIN), "__dict__", {}).items()] if notes.has_versions else []
        self._names = {id(value): name for name, value in reversed(own) if _is_variable(name, value)}
        self._initial, self._copied = notes.of_initializer, copied
        self._marked = 0
        super().__init__(file, notes)

    def persistent_id(self, value: Any) -> Any:
        """Return the reference to a shared object; ``None`` for any other."""
        key = id(value)
        if (key not in self._initial and key not in self._names) or key in self._copied:
            return None
        if key in self._initial:
            return self._initial[key][0]
        if key == self._marked:  # the value inside its own mark
            self._marked = 0
            return None
        self._marked = key
        return self._names[key], self._version(value), value


def objects_of(pickler: Pickler) -> Seen:
    """Return the objects in a pickle that later ones may refer to."""
    return {
        key: entry for key, entry in pickler.memo.copy().items() if not issubclass(type(entry[1]), _UNSHARED)
    }


def _is_variable(name: str, value: object) -> bool:
    """Return false for the names that Python and notebooks set, such as ``__spec__``, ``_`` and ``_7``."""
    return not (issubclass(type(value), _UNSHARED) or name.startswith("__") or not name.strip("_0123456789"))
