"""Finds what turns a tree that was written from one listing into the tree of a later one. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import zip_longest
from typing import Final, NamedTuple

from swarmlet.transfer.messages import Entry, EntryKind

#: The most entries that may differ. More would take much memory, and writing anew is not much slower.
_MOST_CHANGES: Final = 20_000
_DIRECTORY: Final = EntryKind.DIRECTORY


class Stale(NamedTuple):
    """What is in the way of the changes to a written tree.

    Attributes:
        opened: The directories that change or whose content does, each after the one that holds it.
        removed: The entries that go or are replaced, each before the directory that holds it.
    """

    opened: tuple[Entry, ...] = ()
    removed: tuple[Entry, ...] = ()


class Changes(NamedTuple):
    """What is in the way in a tree, and then the entries to write, with all the directories above them."""

    stale: Stale
    written: tuple[Entry, ...]


def find_changes(earlier: Iterable[Entry], later: Iterable[Entry]) -> Changes | None:
    """Compare the checked entries of a tree at two times; return ``None`` if too many differ.

    The ``earlier`` ones have no hard links, so no file that stays has a further name that must not.
    """
    old: dict[bytes, Entry] = {}
    new: dict[bytes, Entry] = {}
    folders: dict[bytes, Entry] = {}
    for before, now in zip_longest(earlier, later):
        if now is not None and now.kind is _DIRECTORY:
            folders[now.path] = now
        if before != now:  # after an entry has come or gone, each one meets its equal a little later
            _pair_off(before, old, new)
            _pair_off(now, new, old)
            if len(old) + len(new) > 2 * _MOST_CHANGES:
                return None
    above = {folder for path in (*old, *new) for folder in _list_folders_above(path)}
    unchanged = {path: folders[path] for path in above if path not in old and path not in new}
    before_all, now_all = unchanged | old, unchanged | new
    opened = [entry for _, entry in sorted(before_all.items()) if entry.kind is _DIRECTORY]
    removed = [
        entry
        for path, entry in sorted(old.items(), reverse=True)
        if not (entry.kind is _DIRECTORY and path in folders)
    ]
    written = [entry for _, entry in sorted(now_all.items()) if entry.kind is _DIRECTORY]
    written += [entry for entry in new.values() if entry.kind is not _DIRECTORY]
    return Changes(Stale(tuple(opened), tuple(removed)), tuple(written))


def _pair_off(entry: Entry | None, own: dict[bytes, Entry], other: dict[bytes, Entry]) -> None:
    """Forget the equal of an entry in the ``other`` listing, or else keep the entry."""
    if entry is None:
        return
    if other.get(entry.path) == entry:
        del other[entry.path]
    else:
        own[entry.path] = entry


def _list_folders_above(path: bytes) -> Iterator[bytes]:
    while path:
        path = path.rpartition(b"/")[0]
        yield path
