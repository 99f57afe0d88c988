"""Knows which paths of this machine a worker has through ``files``, and where."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Iterator, Mapping
from functools import partial
from itertools import islice, takewhile
from pathlib import Path, PurePath
from types import FunctionType, MethodType, ModuleType
from typing import Any, Final, NamedTuple

from swarmlet.client.environment import imports
from swarmlet.client.environment.preparation import main_file

#: How much of a value is searched for paths: the items of one collection, and the parts in all.
_MOST_ITEMS, _MOST_PARTS = 30, 200
_PLACEHOLDERS: Final = frozenset("*?[{%")
_LONGEST_PATH: Final = 4096


class Places(NamedTuple):
    """The paths of this machine that matter to a worker.

    Attributes:
        folders: The folders that the worker's directory stands for.
        listed: The files and folders that are sent.
        project: The folder of the project, whose other files the user may expect on the nodes too.
        start: Where the current directory is below the folder, if workers need the project's layout.
        modules: The program's own modules and packages in that layout, which may find files by ``__file__``.
    """

    folders: tuple[Path, ...] = ()
    listed: tuple[Path, ...] = ()
    project: Path | None = None
    start: str = ""
    modules: tuple[Path, ...] = ()

    def import_folders(self) -> list[str]:
        """Return the folders of the modules, below the folder."""
        return sorted({path.parent.relative_to(self.folders[0]).as_posix() for path in self.modules})

    def links(self) -> Iterator[tuple[str, str]]:
        """Yield the paths that listed files have here, each with the name that it gets on the nodes."""
        for path in (*self.listed, *self.modules):
            unneeded = () if self.start else (path, path.parent)
            below = (one for one in self.folders if path.is_relative_to(one) and one not in unneeded)
            yield from ((path.relative_to(folder).as_posix(), path.name) for folder in below)

    def times(self) -> Iterator[tuple[str, int]]:
        """Yield the path on the nodes of each listed file and folder, with its time of modification in ns."""
        for listed in self.listed:
            for path in (listed, *listed.rglob("*")):
                with contextlib.suppress(OSError):
                    yield path.relative_to(listed.parent).as_posix(), path.stat().st_mtime_ns

    def split(self, path: PurePath) -> tuple[Path, str] | None:
        """Return the folder and the rest of a path that is in a listed one, or holds one.

        Of a pattern or a template, the folders before its first placeholder count.
        """
        path = PurePath(os.path.normpath(path))
        fixed = PurePath(*takewhile(_PLACEHOLDERS.isdisjoint, path.parts))
        # "/" holds every file, but is more often a separator than a folder.
        if any(path.is_relative_to(one) or (fixed.name and one.is_relative_to(fixed)) for one in self.listed):
            for folder in reversed(self.folders):
                if path.is_relative_to(folder):
                    return folder, path.relative_to(folder).as_posix()
        return None

    def is_left_behind(self, path: PurePath) -> bool:
        """Return whether a path names a file or folder of the project that workers do not have."""
        is_relative = bool(self.project and path.parts and not path.is_absolute())
        is_expected = is_relative or self._is_inside(path)
        return is_expected and os.path.exists(path) and not self.split(_absolute(path))  # noqa: PTH110 - never fails

    def _is_inside(self, path: PurePath) -> bool:
        folders = (self.project, *(() if self.start else self.folders))
        is_of_python = path.is_relative_to(sys.prefix) and sys.prefix != sys.base_prefix
        return not is_of_python and any(one and one.name and path.is_relative_to(one) for one in folders)

    def lost_path(self, value: object) -> str | Path | None:
        """Return a path among the first parts of a value that workers lack; only a ``Path`` is redirected."""
        parts = [value]
        for part in islice(parts, _MOST_PARTS):
            if type(part) is str and len(part) < _LONGEST_PATH and os.path.isabs(part):  # noqa: PTH117 - any text
                if self.split(PurePath(part)) or self._is_inside(PurePath(part)):
                    return part
            elif isinstance(part, Path):
                if self.is_left_behind(part):
                    return part
            elif not isinstance(part, type | FunctionType | ModuleType):
                parts += parts_of(part)
        return None


def parts_of(value: Any) -> list[object]:
    """Return the first items or attributes of a value, or the defaults and enclosed values of a function."""
    with contextlib.suppress(Exception):  # an object without attributes, or an empty cell
        if isinstance(value, FunctionType):
            enclosed = (cell.cell_contents for cell in value.__closure__ or ())
            return [value.__defaults__, value.__kwdefaults__, *enclosed]
        if isinstance(value, partial | MethodType):
            return [value.args, value.keywords] if isinstance(value, partial) else [value.__self__]
        if isinstance(value, list | tuple | set | dict):
            values = value.values() if isinstance(value, dict) else ()
            return [*islice(values, _MOST_ITEMS), *islice(value, _MOST_ITEMS)]
        return [one for name, one in islice(vars(value).items(), _MOST_ITEMS) if not name.startswith("_")]
    return []


def places_of(files: object, *, needs_layout: bool = False) -> Places:
    """Return the places for the argument ``files``; one that names its own targets lists nothing."""
    script, here = main_file(), Path.cwd()
    folders = (here,) if script is None or script.is_relative_to(here) else (here, script.parent)
    if isinstance(files, Mapping):
        return Places(folders)
    named = files if isinstance(files, list | tuple) else () if files is None else [files]
    given = (Path(str(one)).expanduser() for one in named)
    paths = [path for path in given if os.path.exists(path)]  # noqa: PTH110 - never fails
    listed = tuple(map(_absolute, paths))
    projects = (one for one in (here, *here.parents) if os.path.exists(one / "pyproject.toml"))  # noqa: PTH110
    project = next(projects, here)
    if not listed:
        return Places(folders, (), project)
    with contextlib.suppress(ValueError):  # on Windows, paths may be on different drives
        top = Path(os.path.commonpath([project, *folders, *(path.parent for path in listed)]))
        modules = tuple(one for one in imports.own_paths() if one.parent.is_relative_to(top))
        is_flat = all(one.parent in folders for one in modules) and all(
            ".." not in path.parts and any(map(path.absolute().is_relative_to, folders)) for path in paths
        )
        if needs_layout or not is_flat:
            return Places((top,), listed, project, here.relative_to(top).as_posix(), modules)
    return Places(folders, listed, project)


def _absolute(path: PurePath) -> Path:
    return Path(os.path.abspath(path))  # noqa: PTH100 - it removes "..", but follows no link
