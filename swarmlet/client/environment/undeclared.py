"""Finds the packages that other packages have imported here without declaring them."""

from __future__ import annotations

import contextlib
import functools
import sys
from collections.abc import Collection, Iterator
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Final

from swarmlet.client.environment.plugins import is_in_sites

#: Libraries use these to show results or to test themselves, which no node does.
_TOOLS: Final = frozenset({"IPython", "_pytest", "ipykernel", "ipywidgets", "pytest", "swarmlet"})


def imported_by(packages: Collection[str]) -> frozenset[str]:
    """Return the installed top-level modules that the loaded modules of some others refer to."""
    return _imported_by(frozenset(packages), len(sys.modules))


@functools.lru_cache(maxsize=32)
def _imported_by(packages: frozenset[str], _loaded: int) -> frozenset[str]:
    own = (module for name, module in [*sys.modules.items()] if name.partition(".")[0] in packages)
    tops = {name.partition(".")[0] for module in own for name in _origins(module)} - packages - _TOOLS
    files = {top: _globals(sys.modules.get(top)).get("__file__") for top in tops}
    return frozenset(top for top, file in files.items() if isinstance(file, str) and is_in_sites(Path(file)))


def _origins(module: object) -> Iterator[str]:
    """Yield the module that each module, function and class among the globals of one comes from."""
    for value in _globals(module).values():
        kind, name = type(value), None
        if issubclass(kind, ModuleType):
            name = _globals(value).get("__name__")
        elif kind is FunctionType:
            name = value.__module__
        elif issubclass(kind, type):
            name = vars(type)["__dict__"].__get__(value).get("__module__")
        if isinstance(name, str):
            yield name


def _globals(module: object) -> dict[str, object]:
    with contextlib.suppress(Exception):  # anything may be in ``sys.modules``; a lazy module must stay so
        return dict(object.__getattribute__(module, "__dict__"))
    return {}
