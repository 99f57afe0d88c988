"""Splits a listing into its trees, and checks that no entry of it leads out of its tree. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby
from typing import Final

from swarmlet.transfer.holes import has_valid_holes
from swarmlet.transfer.messages import Entry, EntryKind, Tree

#: The ends of the numbers that the kernel takes.
_IDS, _SECONDS, _SIZES = 2**32 - 1, 2**63, 2**63
_MODES: Final = 0o10000


def trees_of(listing: Iterable[Tree | Entry]) -> Iterator[tuple[Tree, Iterator[Entry]]]:
    """Yield each tree of a listing with its entries, which last until the next tree is taken."""
    current = Tree("")

    def tree_of(part: Tree | Entry) -> Tree:
        nonlocal current
        current = part if isinstance(part, Tree) else current
        return current

    for tree, parts in groupby(listing, tree_of):
        yield tree, (part for part in parts if isinstance(part, Entry))


class ListingCheck:
    """Checks that each entry lies in a directory that was listed before it, and so behind no link."""

    def __init__(self) -> None:
        self._folders: set[bytes] | None = None

    def fault_of(self, part: Tree | Entry) -> str:
        """Take the next part of a listing; return what is wrong with it, if anything."""
        if isinstance(part, Tree):
            path, self._folders = part.name.encode(), set()
            is_inside = all(map(_is_name, path.split(b"/")))
        else:
            path, is_inside = part.path, self._add_entry(part)
        if is_inside and (isinstance(part, Tree) or _is_possible(part)):
            return ""
        fault = "is not a valid file entry" if is_inside else "is outside its volume"
        return f"{path.decode(errors='replace')[:200]!r} {fault}"

    def _add_entry(self, entry: Entry) -> bool:
        if self._folders is None or entry.path in self._folders:
            return False
        is_folder = entry.kind is EntryKind.DIRECTORY
        is_inside = self._is_inside(entry.path) if entry.path else is_folder
        if is_folder:
            self._folders.add(entry.path)
        return is_inside and (entry.kind is not EntryKind.HARD_LINK or self._is_inside(entry.link))

    def _is_inside(self, path: bytes) -> bool:
        folder, _, name = path.rpartition(b"/")
        return _is_name(name) and not path.startswith(b"/") and folder in (self._folders or ())


def _is_name(name: bytes) -> bool:
    return name not in {b"", b".", b".."} and b"\0" not in name


def _is_possible(entry: Entry) -> bool:
    return (
        0 <= entry.mode < _MODES
        and all(0 <= number < _IDS for number in (entry.uid, entry.gid))
        and abs(entry.mtime) < _SECONDS
        and 0 <= entry.nanoseconds < 1_000_000_000
        and 0 <= entry.device < _SIZES
        and 0 <= entry.size < (_SIZES if entry.kind is EntryKind.FILE else 1)
        and has_valid_holes(entry)
        and not any(b"\0" in text for text in (entry.link, *entry.attributes))
    )
