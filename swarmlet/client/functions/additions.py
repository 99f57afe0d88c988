"""Finds the small packages that running workers lack, so that one more of them needs no new workers."""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from swarmlet.client.deploy.wheel_files import normal_name
from swarmlet.client.environment import installed
from swarmlet.client.environment.installed_files import Files
from swarmlet.client.environment.own_packages import depends_on_patch
from swarmlet.client.environment.preparation import Environment
from swarmlet.client.functions.worker import packages


class Addition(NamedTuple):
    """Some requirements, their top-level modules, and their files as a frame of ``PACKAGES``."""

    requirements: tuple[str, ...]
    modules: frozenset[str]
    body: bytes


def addition(there: Environment, modules: Collection[str], wanted: Environment, most: int) -> Addition | None:
    """Return what an environment lacks of another one, if that is only pure packages that are installed here.

    Args:
        there: The environment of the workers.
        modules: The top-level modules of its packages; none of them may be replaced or completed.
        wanted: The environment that calls need.
        most: The most bytes to send.
    """
    lines = tuple(line for line in wanted.requirements if line not in there.requirements)
    is_new = {*map(normal_name, there.requirements)}.isdisjoint(map(normal_name, lines))
    found = [Files(one) for one in map(installed.satisfying, lines) if one is not None]
    if not (lines and is_new and len(found) == len(lines) and there.has_files_of(wanted)):
        return None
    if not all(one.is_pure and not one.is_editable for one in found) or any(map(depends_on_patch, lines)):
        return None
    needed = {name for line in (() if wanted.locked else lines) for name in installed.needs(line)}
    if not needed <= {*map(normal_name, wanted.requirements)} or sum(one.size for one in found) > most:
        return None
    files = [file for one in found for file in one.contents()]
    new = frozenset(path.partition("/")[0].partition(".")[0] for path, _, _ in files if _is_in_module(path))
    return Addition(lines, new, packages.packed(files)) if new.isdisjoint(modules) else None


def _is_in_module(path: str) -> bool:
    """Return false for commands and for loose files such as ``LICENSE``, which many packages have."""
    return path.endswith(".py") or ("/" in path and not path.startswith("bin/"))
