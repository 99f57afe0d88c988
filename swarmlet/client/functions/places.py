"""Knows which paths of this machine a worker has through ``files``, and where."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from pathlib import Path, PurePath
from typing import NamedTuple

from swarmlet.client.environment.preparation import main_file


class Places(NamedTuple):
    """The ``folders`` that a worker's directory stands for, and the files and folders that are ``listed``."""

    folders: tuple[Path, ...] = ()
    listed: tuple[Path, ...] = ()

    def links(self) -> Iterator[tuple[str, str]]:
        """Yield the paths that listed files have here, each with the name that it gets on the nodes."""
        for path in self.listed:
            below = (
                one for one in self.folders if path.is_relative_to(one) and one not in {path, path.parent}
            )
            yield from ((path.relative_to(folder).as_posix(), path.name) for folder in below)

    def split(self, path: PurePath) -> tuple[Path, str] | None:
        """Return the folder and the rest of a path that is in a listed one, or holds one."""
        if ".." not in path.parts and any(
            path.is_relative_to(one) or one.is_relative_to(path) for one in self.listed
        ):
            for folder in reversed(self.folders):
                if path.is_relative_to(folder):
                    return folder, path.relative_to(folder).as_posix()
        return None

    def is_left_behind(self, path: PurePath) -> bool:
        """Return whether a path names a file or folder of the project that workers do not have."""
        is_inside = any(path.is_relative_to(folder) and folder.parent != folder for folder in self.folders)
        return is_inside and not self.split(path) and os.path.exists(path)  # noqa: PTH110 - never fails


def places_of(files: object) -> Places:
    """Return the places for the argument ``files``; one that names its own targets lists nothing."""
    script, here = main_file(), Path.cwd()
    folders = (here,) if script is None or script.is_relative_to(here) else (here, script.parent)
    named = files if isinstance(files, list | tuple) else () if isinstance(files, Mapping | None) else [files]
    paths = (Path(str(one)).expanduser().absolute() for one in named)
    return Places(folders, tuple(path for path in paths if ".." not in path.parts and os.path.exists(path)))  # noqa: PTH110
