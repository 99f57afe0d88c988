"""Finds the descriptions that code reads by ``importlib.metadata``, and the modules of entry points."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final

from swarmlet.client.deploy.wheel_files import normal_name

if TYPE_CHECKING:
    from importlib.metadata import Distribution

#: Their entry points are commands, which no program loads as plugins.
_COMMANDS: Final = frozenset({"console_scripts", "gui_scripts"})
_SITES: Final = frozenset({"site-packages", "dist-packages"})


def modules_of(texts: Iterable[str]) -> set[str]:
    """Return the modules of the entry points whose group is among some texts."""
    if not (groups := {*texts} - _COMMANDS):
        return set()
    from importlib import metadata  # noqa: PLC0415 - slow to import

    return {
        point.module
        for one in metadata.distributions()
        for point in one.entry_points
        if point.group in groups
    }


def is_in_sites(path: Path) -> bool:
    """Return whether a path lies where installers put packages."""
    return not _SITES.isdisjoint(path.parts)


def is_editable(distribution: Distribution) -> bool:
    """Return whether the modules of an installed distribution stay in the folder of its project."""
    try:
        return bool(json.loads(distribution.read_text("direct_url.json") or "{}")["dir_info"]["editable"])
    except (ValueError, LookupError, TypeError):
        return False


def top_modules(distribution: Distribution) -> set[str]:
    """Return the names that the top-level modules of an editable distribution may have."""
    named = (distribution.read_text("top_level.txt") or "").split()
    folders = [folder for folder in _added_folders(distribution) if not (folder / "pyproject.toml").exists()]
    inside = (path.stem for folder in folders for path in folder.iterdir() if path.stem.isidentifier())
    return {*named, *(() if named else inside), normal_name(distribution.name).replace("-", "_")} - {
        "__pycache__"
    }


def describing(own: Mapping[str, Sequence[Path]]) -> list[Distribution]:
    """Return the distributions whose modules are among the program's own, such as editable installs."""
    if not own.keys() - {"swarmlet"}:
        return []
    from importlib import metadata  # noqa: PLC0415 - as above

    parents, found = (
        {path.parent for paths in own.values() for path in paths},
        dict[str, metadata.Distribution](),
    )
    for one in metadata.distributions():
        is_own = is_editable(one) or not is_in_sites(Path(str(one.locate_file(""))).absolute())
        if (
            not is_own
            or not (one.read_text("METADATA") or one.read_text("PKG-INFO"))
            or one.name == "swarmlet"
        ):
            continue
        if top_modules(one) & own.keys() or parents.intersection(_added_folders(one)):
            found.setdefault(normal_name(one.name), one)
    return [*found.values()]


def plugin_modules(distribution: Distribution) -> set[str]:
    """Return the modules of a distribution's entry points, except its commands."""
    return {point.module for point in distribution.entry_points if point.group not in _COMMANDS}


def description(distribution: Distribution) -> dict[str, str]:
    """Return the files that ``importlib.metadata`` reads of a distribution, by their paths."""
    folder = f"{normal_name(distribution.name).replace('-', '_')}-{distribution.version}.dist-info"
    texts = {name: distribution.read_text(name) for name in ("METADATA", "entry_points.txt", "top_level.txt")}
    texts["METADATA"] = texts["METADATA"] or distribution.read_text("PKG-INFO")
    return {f"{folder}/{name}": text for name, text in texts.items() if text}


def _added_folders(distribution: Distribution) -> Iterator[Path]:
    """Yield the folders that the ``.pth`` files of a distribution add to the path."""
    for line in (distribution.read_text("RECORD") or "").splitlines():
        file = Path(str(distribution.locate_file(line.partition(",")[0])))
        if file.suffix == ".pth" and file.is_file():
            named = (
                Path(one)
                for one in file.read_text(errors="replace").splitlines()
                if not one.startswith("import")
            )
            yield from (folder for folder in named if folder.is_absolute() and folder.is_dir())
