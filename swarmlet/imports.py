"""Imports modules faster and with less memory: without what they do not need, or need only later."""

from __future__ import annotations

import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module
from types import ModuleType


@contextmanager
def without(name: str) -> Iterator[None]:
    """Let the import of a module fail during a block, as if the module were not installed.

    A module that is already loaded stays available. Later imports work again.
    """
    if name in sys.modules:
        yield
        return
    # None makes an import fail (importlib, "sys.modules").
    sys.modules[name] = None  # type: ignore[assignment]
    try:
        yield
    finally:
        del sys.modules[name]


class _Deferred(ModuleType):
    """Stands for a module, and imports it when one of its attributes is read."""

    def __getattr__(self, name: str) -> object:
        _withdraw(self)
        return getattr(import_module(self.__name__), name)


def _withdraw(placeholder: _Deferred) -> None:
    if sys.modules.get(placeholder.__name__) is placeholder:
        del sys.modules[placeholder.__name__]


@contextmanager
def deferred(*names: str) -> Iterator[None]:
    """Let the libraries that load during a block import these modules only when they first use them."""
    placeholders = [_Deferred(name) for name in names]
    for placeholder in placeholders:
        sys.modules.setdefault(placeholder.__name__, placeholder)
    try:
        yield
    finally:
        for placeholder in placeholders:
            _withdraw(placeholder)


@contextmanager
def uncollected() -> Iterator[None]:
    """Keep the garbage collector from searching the modules that a block loads: they stay until the end."""
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()
