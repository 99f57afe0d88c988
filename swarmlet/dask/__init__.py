"""Runs Dask on a cluster (``docs/guides/dask.md``). Only ``SwarmCluster`` is public."""

from __future__ import annotations

from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING

from swarmlet.errors import Code, error

if TYPE_CHECKING:
    from swarmlet.dask.cluster import SwarmCluster

__all__ = ["SwarmCluster"]

if not TYPE_CHECKING:  # tools that walk through all packages need no Dask

    def __getattr__(name: str) -> object:
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        if find_spec("distributed") is None:
            raise error(Code.EXTRA_MISSING, feature=name, package="distributed", extra="dask")
        return getattr(import_module("swarmlet.dask.cluster"), name)
