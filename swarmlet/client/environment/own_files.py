"""Packs the program's own modules for the nodes."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final

from swarmlet.client import folder_archive
from swarmlet.client.folder_archive import FolderEntry
from swarmlet.client.uploads import Local, from_entries, look
from swarmlet.errors import Code, error

#: Bytes of a package above which its largest files are named, and above which it is refused.
_LARGE, _MOST = 20 * 10**6, 10**9
_NAMED: Final = 3
#: Programs for this machine, which nodes may not be able to load.
_COMPILED: Final = (".so", ".pyd", ".dylib")


def packed(paths: Iterable[Path], warn: Callable[[str], None]) -> list[Local]:
    """Return modules and packages under their own names; packages without what git ignores.

    Raises:
        SwarmletError: ``SWL-595``: a package is too large. ``SWL-400``: a module cannot be read.
    """
    named = {path.name: path for path in sorted(paths)}
    return [_package(path, warn) if path.is_dir() else look(path, name) for name, path in named.items()]


def _package(folder: Path, warn: Callable[[str], None]) -> Local:
    files = _files(folder)
    if compiled := [file for file in files if file.path.endswith(_COMPILED)]:
        files = [file for file in files if not file.path.endswith(_COMPILED)]
        if folder.name != "swarmlet":  # the client needs no native part
            warn(f"{folder / compiled[0].path} is compiled for this machine, and is not sent")
    size = sum(file.size for file in files)
    if size > _LARGE:
        largest = sorted(files, key=lambda file: -file.size)[:_NAMED]
        listed = ", ".join(f"{file.path} ({file.size / 1e6:.0f} MB)" for file in largest)
        detail = f"it has {size / 1e6:.0f} MB, most of all {listed}"
        if size > _MOST:
            hint = f"move data out of it, or into .gitignore; a package may have {_MOST // 10**9} GB"
            raise error(Code.NOT_SENT, subject=f"the package {folder}", detail=detail, hint=hint)
        warn(f"the package {folder} is sent to the nodes: {detail}")
    parents = {parent.as_posix() for file in files for parent in Path(file.path).parents[:-1]}
    return from_entries(
        folder, sorted([*files, *(FolderEntry(path, 0o40755) for path in parents)]), folder.name
    )


def _files(folder: Path) -> list[FolderEntry]:
    """Return the files of a package that are neither hidden nor ignored; ignored modules still count."""
    found = []
    for parent, folders, names in os.walk(folder):
        folders[:] = [name for name in folders if name[0] != "." and name not in folder_archive.LEFT_OUT]
        found += [Path(parent, name) for name in names if name[0] != "." and Path(parent, name).is_file()]
    relative = {file.relative_to(folder).as_posix(): file.stat() for file in found}
    ignored = _ignored(folder, [path for path in relative if not path.endswith(".py")])
    return [
        FolderEntry(path, one.st_mode, one.st_size) for path, one in relative.items() if path not in ignored
    ]


def _ignored(folder: Path, paths: list[str]) -> set[str]:
    """Return the paths that git ignores; none without git, or if it ignores the whole package."""
    if not paths:
        return set()
    asked = b"".join(os.fsencode(path) + b"\0" for path in (".", *paths))
    try:
        command = ["git", "check-ignore", "--stdin", "-z"]
        done = subprocess.run(command, cwd=folder, input=asked, capture_output=True, check=False)
    except OSError:
        return set()
    ignored = set(map(os.fsdecode, done.stdout.split(b"\0")))
    return set() if "." in ignored else ignored
