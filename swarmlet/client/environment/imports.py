"""Finds the modules that code imports, and tells the program's own from installed ones."""

from __future__ import annotations

import ast
import importlib.util
import sys
import warnings
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final, NamedTuple

_SITES: Final = frozenset({"site-packages", "dist-packages"})
#: No index has the client, and its files import what only coordinators and agents need.
_CLIENT, _CLIENT_NEEDS = "swarmlet", "msgspec"


class Imports(NamedTuple):
    """Top-level modules: the names of installed and of missing ones, and the paths of the program's own."""

    installed: frozenset[str]
    own: frozenset[Path]
    missing: frozenset[str]


def resolve(modules: Iterable[str], beside: Path | None = None, *, only_beside: bool = False) -> Imports:
    """Return what modules need, with all that own modules import; nothing is imported for that.

    Args:
        modules: Names such as ``shop.prices``.
        beside: A folder that is searched first, as that of a script is.
        only_beside: Whether the path of this Python is left out, as it is not the user's.
    """
    installed, own, missing, seen, pending = set[str](), set[Path](), set[str](), set[str](), [*modules]
    while pending:
        name = pending.pop()
        top = name.partition(".")[0]
        if name in seen or not top or top == "__main__" or top in sys.stdlib_module_names:
            continue
        seen.add(name)
        pending.append(name.rpartition(".")[0])
        paths = _paths_of(top, beside, only_beside=only_beside)
        missing.update(() if paths else [top])
        for path in paths:
            if top == _CLIENT and not only_beside:
                own.add(path)
                installed.add(_CLIENT_NEEDS)
            elif _SITES & {*path.parts} and not only_beside:
                installed.add(top)
            else:
                own.add(path)
                pending += _imported_by(name, path)
    return Imports(frozenset(installed), frozenset(own), frozenset(missing))


def loaded_own() -> list[str]:
    """Return the names of the program's own modules that it has imported."""
    files = (
        (name, getattr(module, "__dict__", {}).get("__file__")) for name, module in [*sys.modules.items()]
    )
    outside = (name for name, file in files if isinstance(file, str) and not _SITES & {*Path(file).parts})
    return [name for name in outside if name.partition(".")[0] not in {_CLIENT, *sys.stdlib_module_names}]


def in_source(file: Path, package: str = "") -> Iterator[str]:
    """Yield the modules that a file of ``package`` may import; nothing if it is no Python."""
    try:
        with warnings.catch_warnings(action="ignore"):
            tree = ast.parse(file.read_bytes())
    except (OSError, SyntaxError, ValueError, RecursionError):
        return
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            parents = package.split(".")[: package.count(".") + 2 - node.level] if node.level else []
            base = ".".join(filter(None, (*parents, node.module)))
            yield from (f"{base}.{alias.name}" for alias in node.names if base)


def _paths_of(top: str, beside: Path | None, *, only_beside: bool) -> list[Path]:
    """Return the file of a top-level module, or the folders of a package."""
    if beside is not None and (beside / top / "__init__.py").is_file():
        return [beside / top]
    if beside is not None and (beside / f"{top}.py").is_file():
        return [beside / f"{top}.py"]
    found = [] if only_beside else _on_path(top)
    return found or ([beside / top] if beside is not None and any((beside / top).glob("*.py")) else [])


def _on_path(top: str) -> list[Path]:
    try:
        spec = importlib.util.find_spec(top)
    except (ImportError, ValueError):
        return []
    if spec is None:
        return []
    places = spec.submodule_search_locations or ([spec.origin or ""] if spec.has_location else [])
    return [Path(place).absolute() for place in places if place and Path(place).exists()]


def _imported_by(name: str, top_path: Path) -> Iterator[str]:
    if top_path.is_file():
        return in_source(top_path)
    path = top_path.joinpath(*name.split(".")[1:])
    if path.is_dir():
        return in_source(path / "__init__.py", name)
    return in_source(path.with_name(f"{path.name}.py"), name.rpartition(".")[0])
