"""Names the places of this machine that belong to a program's project."""

# ruff: noqa: PTH100, PTH110, PTH111, PTH113, PTH118, PTH120 - text all through: it is compared with what code passes

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from swarmlet.client.environment.plugins import is_in_sites
from swarmlet.errors import usage_error
from swarmlet.system import portable


def is_within(path: str, folder: str) -> bool:
    """Return whether an absolute path is a folder, or lies below it."""
    return path == folder or path.startswith(folder.rstrip(os.sep) + os.sep)


def list_folders_above(path: str) -> Iterator[str]:
    """Yield the folders that hold an absolute path, from the nearest on."""
    while (folder := os.path.dirname(path)) != path:
        yield (path := folder)


def find_repository(folder: str) -> str:
    """Return the top of the Git repository that has a folder; empty if there is none."""
    folders = (folder, *list_folders_above(folder))
    return next((one for one in folders if os.path.exists(os.path.join(one, ".git"))), "")


class Places(NamedTuple):
    """Where a program is on this machine. All paths are absolute.

    Attributes:
        start: Its working folder.
        script: Its script; empty in a notebook.
        repository: The Git repository of its script, or else of the working folder; empty without one.
        named: The paths in ``files``.
        outputs: The paths in ``outputs``.
    """

    start: str = ""
    script: str = ""
    repository: str = ""
    named: tuple[str, ...] = ()
    outputs: tuple[str, ...] = ()

    def is_output(self, path: str) -> bool:
        """Return whether a path is among the outputs, or below one."""
        return any(is_within(path, one) or is_within(path, os.path.realpath(one)) for one in self.outputs)

    def refuse_unfit_outputs(self) -> None:
        """Raise ``SWL-400`` unless each output is a folder that nodes may fill."""
        own = (self.start, self.script, self.repository, *self.named, *list_import_folders())
        for output in self.outputs:
            if os.path.isfile(output):
                raise usage_error(f"outputs takes folders, but {output} is a file", "write it into a folder")
            folder = os.path.realpath(output)
            if held := next((one for one in own if one and is_within(os.path.realpath(one), folder)), ""):
                raise usage_error(
                    f"{output} cannot be an output, because nodes could overwrite {held}, which they get",
                    'write into a folder of its own, as in  outputs=["results"]',
                )


def find_places(script: Path | None, named: Iterable[str], outputs: Iterable[str]) -> Places:
    """Return the places of a program that runs in the current folder.

    Raises:
        SwarmletError: ``SWL-400``: a named path does not exist.
    """
    start, file = os.path.abspath(os.curdir), os.path.abspath(script) if script else ""
    paths, written = (
        (*dict.fromkeys(os.path.abspath(os.path.expanduser(one)) for one in given),)
        for given in (named, outputs)
    )
    for path in paths:
        if not os.path.exists(path):
            raise usage_error(f"{path}: no such file or directory", "specify a readable file or folder")
    return Places(start, file, find_repository(os.path.realpath(file) if file else start), paths, written)


def list_words(given: Any) -> list[str]:
    """Return the paths in a keyword that takes one or several."""
    return [*map(str, [given] if isinstance(given, str | os.PathLike) else given or ())]


def split_files(files: Any) -> tuple[list[str], Any]:
    """Split ``files`` into the paths that keep their place, and the value for those that name another one."""
    if isinstance(files, Mapping):
        return [], files
    words = list_words(files)
    moved = [word for word in words if portable.partition_path(word)[1] and not os.path.exists(word)]
    return [word for word in words if word not in moved], moved or None


def list_import_folders() -> list[str]:
    """Return the folders from which this program imports its own modules."""
    folders = (os.path.abspath(one) for one in sys.path if isinstance(one, str))
    standard = os.path.dirname(os.__file__)
    return [
        one
        for one in folders
        if not (is_in_sites(Path(one)) or is_within(one, standard) or one.endswith(".zip"))
    ]


class ProjectPaths:
    """Tells the absolute paths that lead into the project from those that mean a node's own files.

    Attributes:
        beginnings: How the former begin, so that a search can pass over all other data.
    """

    def __init__(self, places: Places) -> None:
        own = {places.start, os.path.dirname(places.script), places.repository, *places.named}
        roots = {one for one in (*own, *list_import_folders()) if os.path.dirname(one) != one}
        temporary = os.path.normpath(os.environ.get("TMPDIR") or os.environ.get("TEMP") or "/tmp")  # noqa: S108 - only compared
        #: A text such as ``/app/login`` is more likely no path, so below these it has to name what exists.
        self._shallow = {one for one in roots if one.count(os.sep) == 1} | {temporary}
        self._deep = (roots - self._shallow) | {*places.outputs}
        above = {
            folder for one in self._deep for folder in list_folders_above(one) if folder.count(os.sep) > 1
        }
        self._whole = (above | roots) - {temporary}
        self._beginnings = (*{os.sep.join(one.split(os.sep)[:2]) for one in self._shallow | self._deep},)  # noqa: PTH206 - text
        self.beginnings = (*(one.encode(errors="surrogatepass") for one in self._beginnings),)

    def has(self, text: str) -> bool:
        """Return whether a text is a path into the project, or into a temporary folder of the program."""
        if not text.startswith(self._beginnings):
            return False
        if text.rstrip(os.sep) in self._whole or not self._deep.isdisjoint((text, *list_folders_above(text))):
            return True
        firsts = (one for one in (text, *list_folders_above(text)) if os.path.dirname(one) in self._shallow)
        return any(os.path.basename(one) and os.path.exists(one) for one in firsts)  # noqa: PTH119 - text
