"""Finds what the script has registered in the program's own modules, which a node imports anew."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Collection, Iterator
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Final, NamedTuple

from swarmlet.client.environment import imports
from swarmlet.client.functions.worker.definitions import MAIN

#: Larger collections are data.
_MOST_ITEMS: Final = 10_000


class Registered(NamedTuple):
    """A module, the attributes that lead to a registry in it, and the script's part of that registry."""

    module: ModuleType
    path: tuple[str, ...]
    added: object


def in_own_modules(needed: Collection[str]) -> list[Registered]:
    """Return the script's functions, classes and objects in the own modules that some modules lead to."""
    tops = imports.resolve(needed).own.keys() - {"swarmlet"}
    modules = [one for name, one in [*sys.modules.items()] if name.partition(".")[0] in tops] if tops else []
    found = [entry for module in modules if isinstance(module, ModuleType) for entry in _in_module(module)]
    if any(map(_asks_for_subclasses, modules)):
        found.append(Registered(modules[0], (), subclasses()))
    return found


def subclasses() -> list[type]:
    """Return the classes of the script that ``__subclasses__`` may find."""
    own = [*getattr(sys.modules.get(MAIN), "__dict__", {}).values()]
    return [
        one for one in own if type in type(one).__mro__ and is_of_script(one) and one.__bases__ != (object,)
    ]


def is_of_script(value: object) -> bool:
    """Return whether a function or class, or the class of an object, is defined in the script."""
    owner = value if issubclass(type(value), type | FunctionType) else type(value)
    return getattr(owner, "__module__", "") == MAIN


def _in_module(module: ModuleType) -> Iterator[Registered]:
    for name, value in [*vars(module).items()]:
        holders: list[tuple[tuple[str, ...], object]] = [] if name.startswith("__") else [((name,), value)]
        owner = value if issubclass(type(value), type) else type(value)
        if holders and owner.__module__.partition(".")[0] == module.__name__.partition(".")[0]:
            inner = [*getattr(value, "__dict__", {}).items()]
            holders += (((name, key), one) for key, one in inner if not key.startswith("__"))
        for path, registry in holders:
            if added := _part_of_script(registry):
                yield Registered(module, path, added)


def _part_of_script(registry: object) -> object:
    if type(registry) is FunctionType and hasattr(registry, "dispatch"):  # of ``functools.singledispatch``
        registry = dict(getattr(registry, "registry", {}))
    if not isinstance(registry, dict | list | set) or len(registry) > _MOST_ITEMS:
        return None
    if isinstance(registry, dict):
        return {key: value for key, value in [*registry.items()] if _has_part(key) or _has_part(value)}
    return [one for one in [*registry] if _has_part(one)]


def _has_part(value: object) -> bool:
    if isinstance(value, list | tuple) and len(value) <= _MOST_ITEMS:
        return any(map(is_of_script, value))
    return is_of_script(value)


def _asks_for_subclasses(module: object) -> bool:
    with contextlib.suppress(OSError, TypeError):
        return b"__subclasses__" in Path(getattr(module, "__file__", "")).read_bytes()
    return False
