"""Copies directories into others that may have files already.

It runs in the copier, which has nothing else mounted: a link that appears meanwhile leads nowhere.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.model.folder_listing import is_alike
from swarmlet.system.private_files import sync_file_system
from swarmlet.transfer.messages import EntryKind
from swarmlet.transfer.tree_editor import examine
from swarmlet.transfer.tree_reader import Item, directory_items
from swarmlet.transfer.tree_writer import write_directory

# ruff: noqa: PTH101, PTH104, PTH106, PTH108, PTH112, PTH114, PTH208 - texts, as in the other modules here

#: The directory in a target that has the copy until it is whole.
_DRAFT: Final = ".swarmlet-copy"
_MOST_LOSSES: Final = 10
#: The most conflicts that are named for one directory.
MOST_CONFLICTS: Final = 6


def conflicts(source: str, target: str) -> Iterator[bytes]:
    """Yield the paths at which both directories have something, but not the same."""
    below = b"/"
    for entry in (item.entry for item in directory_items(source)):
        there = None if entry.path.startswith(below) else examine(target, entry.path).entry
        if there is not None and not is_alike(there, examine(source, entry.path).entry):
            below = entry.path + b"/"
            yield entry.path


def merge(pairs: Sequence[tuple[str, str]]) -> list[tuple[str, ...]]:
    """Copy each source into its target, and replace no file; return what each target did not keep.

    No target changes before all copies are whole and on the disk. An unused target gets the owner and the
    mode of its source, unless that belongs to root. One target may lie in another.

    Raises:
        OSError: A file cannot be read or written.
        OwnerError: A file cannot get its owner.
    """
    drafts = [f"{target}/{_DRAFT}" for _, target in pairs]
    try:
        for draft in drafts:
            _remove(draft)
        unused, losses = {target for _, target in pairs if _is_unused(target)}, []
        for (source, _), draft in zip(pairs, drafts, strict=True):
            losses.append(write_directory(map(_without_rights, directory_items(source)), draft))
        for (_, target), draft in zip(pairs, drafts, strict=True):
            root = os.lstat(draft)
            if root.st_uid and target in unused:
                _copy_access(root, target)
        for number, ((_, target), draft) in enumerate(zip(pairs, drafts, strict=True)):
            losses[number] += tuple(_move_missing(draft, target))[:_MOST_LOSSES]
    finally:
        for draft in drafts:
            _remove(draft)
    for _, target in pairs:
        sync_file_system(target)
    return losses


class Overlaid(NamedTuple):
    """The files for which a tree was refused; or else what was not kept, and how many others stay."""

    conflicts: tuple[bytes, ...] = ()
    losses: tuple[str, ...] = ()
    extras: int = 0


def overlay(items: Iterable[Item], target: str, *, replaces: bool, deletes: bool) -> Overlaid:
    """Write a tree over a directory, which does not change before the whole tree is on the disk.

    Args:
        items: The entries of the tree.
        target: The directory. If it is unused, it gets the owner and the mode of the tree.
        replaces: Whether files that differ are replaced; if not, nothing changes when there are any.
        deletes: Whether entries that the tree lacks are deleted.

    Raises:
        OSError: A file cannot be read or written.
        OwnerError: A file cannot get its owner.
    """
    draft = f"{target}/{_DRAFT}"
    try:
        _remove(draft)
        is_unused, losses = _is_unused(target), write_directory(map(_without_rights, items), draft)
        found = conflicts(draft, target) if not replaces else () if deletes else _list_hidden(draft, target)
        if refused := tuple(islice(found, MOST_CONFLICTS)):
            return Overlaid(refused)
        if is_unused and (root := os.lstat(draft)).st_uid:
            _copy_access(root, target)
        extras = _move_over(draft, target, deletes=deletes)
    finally:
        _remove(draft)
    sync_file_system(target)
    return Overlaid((), losses, extras)


def _list_hidden(source: str, target: str, below: str = "") -> Iterator[bytes]:
    """Yield the directories of a target in whose place a source has a file."""
    for name in os.listdir(source):
        if _is_directory(place := f"{target}/{name}"):
            inner = f"{source}/{name}"
            yield from (
                _list_hidden(inner, place, f"{below}{name}/")
                if _is_directory(inner)
                else [os.fsencode(below + name)]
            )


def _move_over(source: str, target: str, *, deletes: bool) -> int:
    """Move all entries of a directory into another; return how many entries only that one still has."""
    names, count = os.listdir(source), 0
    for name in set(os.listdir(target)).difference(names, [_DRAFT]):
        if deletes:
            _remove(f"{target}/{name}")
        else:
            count += 1
    for name in names:
        inner, place = f"{source}/{name}", f"{target}/{name}"
        if _is_directory(inner) and _is_directory(place):
            status = os.lstat(inner)
            count += _move_over(inner, place, deletes=deletes)
            _copy_access(status, place)
            continue
        if _is_directory(inner) or _is_directory(place):
            _remove(place)
        os.rename(inner, place)
    return count


def _copy_access(status: os.stat_result, path: str) -> None:
    if (status.st_uid, status.st_gid) != ((there := os.lstat(path)).st_uid, there.st_gid):
        os.chown(path, status.st_uid, status.st_gid)
    os.chmod(path, stat.S_IMODE(status.st_mode))


def _without_rights(item: Item) -> Item:
    """Return an entry that gives nobody rights who runs it: the folder is open to the users of its node."""
    entry = item.entry
    if entry.kind is EntryKind.DIRECTORY:
        return item
    attributes = {name: value for name, value in entry.attributes.items() if name != b"security.capability"}
    return replace(item, entry=replace(entry, mode=entry.mode & 0o777, attributes=attributes))


def _is_unused(folder: str) -> bool:
    """Return whether a folder is empty, or is root's and has only empty folders, as sharing creates them."""
    if os.lstat(folder).st_uid:
        return not os.listdir(folder)
    return not any(files for _, _, files in os.walk(folder))


def _move_missing(source: str, target: str, below: str = "") -> Iterator[str]:
    """Move what a target lacks into it; yield what the app had in its volume and does not get."""
    user, there = os.lstat(source).st_uid, os.lstat(target)
    if user not in {0, there.st_uid} and not there.st_mode & (stat.S_IWGRP | stat.S_IWOTH):
        yield f"write access for user {user} (grant it with chown){below and f' to {below!a}'}"
    for name in os.listdir(source):
        inner, place = f"{source}/{name}", f"{target}/{name}"
        if not os.path.lexists(place):
            os.rename(inner, place)
        elif _is_directory(inner) and _is_directory(place):
            yield from _move_missing(inner, place, f"{below}{name}/")
        elif not is_alike(*(examine(one, os.fsencode(name)).entry for one in (source, target))):
            yield f"{below + name!a}, because another volume has a different file with that name"


def _remove(path: str) -> None:
    if _is_directory(path):
        for name in os.listdir(path):
            _remove(f"{path}/{name}")
        os.rmdir(path)
    elif os.path.lexists(path):
        os.unlink(path)


def _is_directory(path: str) -> bool:
    return os.path.isdir(path) and not os.path.islink(path)
