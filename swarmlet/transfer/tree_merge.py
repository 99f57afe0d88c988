"""Copies directories into others that may have files already, and never replaces one of those.

It runs in the copier, which has nothing else mounted: a link that appears meanwhile leads nowhere.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator, Sequence
from typing import Final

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


def conflicts(source: str, target: str) -> Iterator[bytes]:
    """Yield the paths at which both directories have something, but not the same."""
    below = b"/"
    for entry, _, _ in directory_items(source):
        there = None if entry.path.startswith(below) else examine(target, entry.path).entry
        if there is not None and not is_alike(there, examine(source, entry.path).entry):
            below = entry.path + b"/"
            yield entry.path


def merge(pairs: Sequence[tuple[str, str]]) -> list[tuple[str, ...]]:
    """Copy each source into its target; return what each target did not keep.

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
                os.chown(target, root.st_uid, root.st_gid)
                os.chmod(target, stat.S_IMODE(root.st_mode))
        for number, ((_, target), draft) in enumerate(zip(pairs, drafts, strict=True)):
            losses[number] += tuple(_move_missing(draft, target))[:_MOST_LOSSES]
    finally:
        for draft in drafts:
            _remove(draft)
    for _, target in pairs:
        sync_file_system(target)
    return losses


def _without_rights(item: Item) -> Item:
    """Return an entry that gives nobody rights who runs it: the folder is open to the users of its node."""
    entry = item.entry
    if entry.kind is EntryKind.DIRECTORY:
        return item
    attributes = {name: value for name, value in entry.attributes.items() if name != b"security.capability"}
    return item._replace(entry=replace(entry, mode=entry.mode & 0o777, attributes=attributes))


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
