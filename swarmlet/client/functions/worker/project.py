"""Keeps a node's copy of the client's project, in which each file has its absolute path below one folder.

Run as a program, it starts a script in that copy. So it imports nothing else of this package.
"""

from __future__ import annotations

import contextlib
import importlib.util
import json
import os
import stat
import sys
from collections.abc import Iterable
from typing import Final, NamedTuple

#: The folder in a workload's directory that stands for the root of the client's file system.
TREE: Final = "swarmlet-project"
#: The variable with the arguments of :func:`_start_script`, in JSON.
SCRIPT_VARIABLE: Final = "SWARM_PROJECT"
_OPEN, _LOCKED = 0o755, 0o555


class Form:
    """What a :class:`Change` makes of its path; ``MORE`` adds to a file that is there."""

    GONE, FOLDER, LINK, FILE, MORE = range(5)


class Change(NamedTuple):
    """The new state of a path in the tree; ``data`` is content, or the path to which a link leads."""

    path: str
    form: int
    data: bytes = b""
    mode: int = 0
    modified_ns: int = 0


def to_tree(path: str) -> str:
    """Return the path below the tree for an absolute path of the client, which calls this."""
    drive, rest = os.path.splitdrive(path)
    return f"/{drive}{rest.replace(os.sep, '/')}" if drive else path


class Tree:
    """The copy in the current directory. It is read-only, so that no write is lost unnoticed.

    Attributes:
        top: Its absolute path.
        is_of_windows: Whether the client's paths have drives.
    """

    def __init__(self, start: str, targets: Iterable[str]) -> None:
        """Create the working folder ``start``, and move what the workload has at some paths into it."""
        self.top = os.path.abspath(TREE)
        self.is_of_windows = start[2:3] == ":" or start[1:2] == "\\"
        self.start = self.top + start
        os.makedirs(self.start, exist_ok=True)
        self._targets = [*targets]
        for target in self._targets:
            _move(target, f"{self.start}/{target}")

    def to_client(self, text: str) -> str:
        """Return a text with the client's paths in the place of those in the tree."""
        if self.is_of_windows and text.startswith(self.top):
            return text.removeprefix(f"{self.top}/").replace("/", "\\")
        return text.replace(self.top, "")

    def apply(self, changes: Iterable[Change]) -> None:
        """Make changes, in which removals come first and each folder precedes what it holds."""
        opened = set[str]()
        for path, form, data, mode, modified_ns in changes:
            place = (self.top + path).rstrip("/")
            if path != "/" and (folder := os.path.dirname(place)) not in opened:
                if os.path.realpath(folder) != folder or not os.path.isdir(folder):
                    continue  # a later version has removed it
                os.chmod(folder, _OPEN)
                opened.add(folder)
            if form == Form.FOLDER:
                if os.path.islink(place) or not os.path.isdir(place):
                    remove(place)
                    os.mkdir(place)
                os.chmod(place, _OPEN)
                opened.add(place)
            elif form == Form.MORE:
                _write(place, data, mode, modified_ns, is_new=False)
            else:
                self._replace(place, form, data, mode, modified_ns)
        for folder in opened:
            with contextlib.suppress(FileNotFoundError):
                os.chmod(folder, _LOCKED)
        importlib.invalidate_caches()

    def _replace(self, place: str, form: int, data: bytes, mode: int, modified_ns: int) -> None:
        remove(place)
        if place.endswith(".py"):  # it may have the size and the second of its last version
            remove(importlib.util.cache_from_source(place))
        if form == Form.LINK:
            os.symlink(self.top + os.fsdecode(data), place)
        elif form == Form.FILE:
            _write(place, data, mode, modified_ns, is_new=True)

    def lock_targets(self) -> None:
        """Make the files that were moved into the working folder read-only too."""
        for place in (f"{self.start}/{target}" for target in self._targets):
            inside = (
                os.path.join(folder, name)
                for folder, folders, files in os.walk(place)
                for name in (*folders, *files)
            )
            for path in (place, *inside) if not os.path.islink(place) else ():
                if not os.path.islink(path):
                    os.chmod(path, os.stat(path).st_mode & _LOCKED)


def add_folder(place: str) -> None:
    """Make a writable folder in a folder that may be read-only."""
    if not os.path.isdir(place):
        mode = stat.S_IMODE(os.stat(folder := os.path.dirname(place)).st_mode)
        os.chmod(folder, _OPEN)
        os.mkdir(place)
        os.chmod(folder, mode)
    os.chmod(place, _OPEN)


def add_missing(place: str) -> None:
    """Make a read-only folder, and those above it, unless something is there."""
    if not os.path.lexists(place):
        add_missing(os.path.dirname(place))
        add_folder(place)
        os.chmod(place, _LOCKED)


def remove(place: str) -> None:
    """Remove a file or a folder if it is there, also a read-only one."""
    try:
        os.unlink(place)
    except (FileNotFoundError, NotADirectoryError):
        pass
    except IsADirectoryError:
        os.chmod(place, _OPEN)
        for name in os.listdir(place):
            remove(f"{place}/{name}")
        os.rmdir(place)


def _write(place: str, data: bytes, mode: int, modified_ns: int, *, is_new: bool) -> None:
    with contextlib.suppress(FileNotFoundError):  # a later version has removed a file of the archives
        if data and not is_new:
            os.chmod(place, _OPEN)
        if data or is_new:
            with open(place, "ab") as file:
                file.write(data)
        os.chmod(place, mode)
        os.utime(place, ns=(modified_ns, modified_ns))


def _move(source: str, place: str) -> None:
    """Give a file its place unless an earlier run has; a link is copied, since each run gets it anew."""
    if os.path.lexists(source) and not os.path.lexists(place):
        os.makedirs(os.path.dirname(place), exist_ok=True)
        if os.path.islink(source):
            os.symlink(os.readlink(source), place)
        else:
            os.rename(source, place)


def _start_script(start: str, targets: list[str], outputs: list[str], script: str) -> None:
    """Become a script in its working folder. The node looks for ``outputs`` here, so links lead to them."""
    tree = Tree(start, targets)
    for output in sorted(outputs):
        with contextlib.suppress(FileExistsError):
            os.makedirs(folder := os.path.dirname(output) or os.curdir, exist_ok=True)
            os.symlink(os.path.relpath(f"{tree.start}/{output}", folder), output)
    os.chdir(tree.start)
    os.execv(sys.executable, [sys.executable, script, *sys.argv[1:]])  # noqa: S606 - the user's script


if __name__ == "__main__":
    _start_script(*json.loads(os.environ.pop(SCRIPT_VARIABLE)))
