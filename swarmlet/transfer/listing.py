"""Splits a listing into its trees, and checks that no entry of it leads out of its tree. Pure."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from typing import Final

from swarmlet.transfer.holes import has_valid_holes
from swarmlet.transfer.messages import Entry, EntryKind, Tree

#: The ends of the numbers that the kernel takes.
_IDS, _SECONDS, _SIZES = 2**32 - 1, 2**63, 2**63
_MODES: Final = 0o10000
_NO_NAMES: Final = frozenset({b"", b".", b".."})
_SLASH: Final = ord("/")
_OUTSIDE: Final = "is outside its volume"
# Looking up a member of an enum takes as long as the rest of a check.
_FILE, _DIRECTORY, _HARD_LINK = EntryKind.FILE, EntryKind.DIRECTORY, EntryKind.HARD_LINK


def trees_of(listing: Iterable[Tree | Entry]) -> Iterator[tuple[Tree, Iterator[Entry]]]:
    """Yield each tree of a listing with its entries, which last until the next tree is taken."""
    parts = iter(listing)
    following = next((part for part in parts if isinstance(part, Tree)), None)

    def take_entries() -> Iterator[Entry]:
        nonlocal following
        for part in parts:
            if isinstance(part, Tree):
                following = part
                return
            yield part

    while (tree := following) is not None:
        following, entries = None, take_entries()
        yield tree, entries
        deque(entries, 0)


class ListingCheck:
    """Checks that each entry lies in a directory that was listed before it, and so behind no link."""

    def __init__(self) -> None:
        self._folders: set[bytes] | None = None

    def fault_of(self, part: Tree | Entry) -> str:
        """Take the next part of a listing; return what is wrong with it, if anything."""
        if isinstance(part, Tree):
            path, self._folders = part.name.encode(), set()
            is_inside = 0 not in path and _NO_NAMES.isdisjoint(path.split(b"/"))
            return "" if is_inside else _describe_fault(path, _OUTSIDE)
        path, kind, folders = part.path, part.kind, self._folders
        if (
            folders is None
            or path in folders
            or not (_is_inside(path, folders) if path else kind is _DIRECTORY)
            or (kind is _HARD_LINK and not _is_inside(part.link, folders))
        ):
            return _describe_fault(path, _OUTSIDE)
        if kind is _DIRECTORY:
            folders.add(path)
        return "" if _is_possible(part) else _describe_fault(path, "is not a valid file entry")


def _describe_fault(path: bytes, fault: str) -> str:
    return f"{path.decode(errors='replace')[:200]!r} {fault}"


def _is_inside(path: bytes, folders: set[bytes]) -> bool:
    folder, _, name = path.rpartition(b"/")
    return folder in folders and name not in _NO_NAMES and 0 not in name and path[0] != _SLASH


def _is_possible(entry: Entry) -> bool:
    return (
        0 <= entry.mode < _MODES
        and 0 <= entry.uid < _IDS
        and 0 <= entry.gid < _IDS
        and -_SECONDS < entry.mtime < _SECONDS
        and 0 <= entry.nanoseconds < 1_000_000_000
        and 0 <= entry.device < _SIZES
        and 0 <= entry.size < (_SIZES if entry.kind is _FILE else 1)
        and 0 not in entry.link
        and (not entry.holes or has_valid_holes(entry))
        and (not entry.attributes or not any(0 in name for name in entry.attributes))
    )
