"""Lets the note of a deployed folder travel in backups and moves, as one more file of its volume's tree."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from swarmlet.transfer.known_files import Known
from swarmlet.transfer.messages import CHUNK, Entry, EntryKind
from swarmlet.transfer.tree_reader import Item
from swarmlet.workloads.containers.storage.volume_copies import Pass

_NAME: Final = b".swarmlet-deployed"
_MOST_BYTES: Final = 64_000_000


def with_note(read: Pass, note: bytes, *, in_use: bool, known: Known | None = None) -> Iterator[Item]:
    """Yield the entries of a volume and its note, unless a program has taken the note's name."""
    for item in read(in_use=in_use, known=known):
        note = b"" if item.entry.path == _NAME else note
        yield item
    if note:
        entry = Entry(_NAME, EntryKind.FILE, 0o600, size=len(note), holes=b"")
        yield Item(entry, lambda: (note[start : start + CHUNK] for start in range(0, len(note), CHUNK)))


def without_note(items: Iterable[Item], note: bytearray) -> Iterator[Item]:
    """Yield the entries of a tree but its note, whose content goes into ``note``."""
    for item in items:
        entry = item.entry
        is_note = entry.path == _NAME and (entry.kind, entry.mtime) == (EntryKind.FILE, 0)
        if is_note and item.content and entry.size <= _MOST_BYTES:
            note[:] = b"".join(item.content())
        else:
            yield item
