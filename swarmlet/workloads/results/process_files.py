"""Reads the outputs of an ended process from its private directory. Blocks on the disk.

The agent may be root, and the task may have left any link. So each name is opened relative to an open folder
without following a link, and a file has to belong to the task's user: another one came by a hard link.
"""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Iterable, Iterator
from pathlib import Path

from swarmlet.model.outputs import place_leftover, place_of
from swarmlet.workloads.results.tree import NEVER_WRITTEN, NO_FILE, NotKeptError, Tree, reason_of


def collect(tree: Tree, directory: Path, outputs: Iterable[str]) -> None:
    """Add the outputs of the process with a private ``directory`` to ``tree``."""
    directory = Path(os.path.realpath(directory))
    for place in map(place_of, outputs):
        with tree.output(place):
            path = Path(os.path.realpath(directory / place.lstrip("/")))
            if directory not in path.parents:
                raise NotKeptError("a link points outside the task's directory")
            try:
                _add_output(tree, place, directory, path.relative_to(directory).parts)
            except (FileNotFoundError, NotADirectoryError):
                raise NotKeptError(NEVER_WRITTEN) from None


def collect_leftovers(tree: Tree, directory: Path) -> None:
    """Add each entry of a process's private ``directory`` to ``tree``, as far as it has room."""
    directory = Path(os.path.realpath(directory))
    for name in sorted(os.listdir(directory)):  # noqa: PTH208 - names are all that is wanted
        with tree.output(place := place_leftover(name)):
            _add_output(tree, place, directory, (name,))


def _add_output(tree: Tree, place: str, directory: Path, names: tuple[str, ...]) -> None:
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(_opened(str(directory), None, os.O_DIRECTORY))
        uid = os.fstat(folder).st_uid
        for name in names[:-1]:
            folder = stack.enter_context(_opened(name, folder, os.O_DIRECTORY))
        _add(tree, place, folder, names[-1], uid)


def _add(tree: Tree, place: str, folder: int, name: str, uid: int) -> None:
    """Add the entry ``name`` of an open folder with all below it."""
    mode = os.stat(name, dir_fd=folder, follow_symlinks=False).st_mode
    if stat.S_ISLNK(mode):
        tree.add_link(place, os.readlink(name, dir_fd=folder))
        return
    if not (stat.S_ISDIR(mode) or stat.S_ISREG(mode)):
        tree.leave_out(place, NO_FILE)
        return
    with contextlib.ExitStack() as stack:
        try:
            entry = stack.enter_context(_opened(name, folder))
        except PermissionError as failure:
            tree.leave_out(place, reason_of(failure))
            return
        status = os.fstat(entry)
        if status.st_uid != uid:
            tree.leave_out(place, "the file is not owned by the task's user")
        elif stat.S_ISREG(status.st_mode):
            tree.add_open(place, entry)
        else:
            tree.add_folder(place)
            for inner in sorted(os.listdir(entry)):  # noqa: PTH208 - a descriptor
                _add(tree, f"{place}/{inner}", entry, inner, uid)


@contextlib.contextmanager
def _opened(name: str, folder: int | None, flags: int = 0) -> Iterator[int]:
    flags |= os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
    descriptor = os.open(name, flags, dir_fd=folder)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
