"""Copies a whole backup out of a folder, for a download or a restore that its node cannot serve by itself."""

from __future__ import annotations

import os
from functools import partial
from typing import IO, Final

from swarmlet.errors import Code, error
from swarmlet.transfer.backup_folder import opened_backup, reading
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.holes import with_zeros
from swarmlet.transfer.messages import CHUNK, Chunk, Done, Entry, EntryKind, Offer, Tree, packed
from swarmlet.transfer.sender import Sender
from swarmlet.transfer.staging import Staging
from swarmlet.transfer.tree_reader import Item

_SOURCE: Final = "backup"


def send_backup(channel: Channel, folder: str, name: str, cluster: str = "") -> None:
    """Send the backup with this name, or the last one of the application with this name.

    Raises:
        SwarmletError: ``SWL-608``: there is none; ``SWL-576``: it cannot be read; or the receiver failed.
    """
    with reading(folder), opened_backup(folder, name, cluster) as (found, file):
        size = os.fstat(file.fileno()).st_size
        entry = Entry(found.encode(), EntryKind.FILE, 0o600, size=size)
        root = Item(Entry(b"", EntryKind.DIRECTORY, 0o700))
        sender = Sender(channel, _SOURCE)
        sender.begin_pass(size)
        sender.send_tree(Tree(_SOURCE), (root, Item(entry, lambda: iter(partial(file.read, CHUNK), b""))))
        sender.finish(whole=True)


def send_file(channel: Channel, folder: str, name: str) -> None:
    """Send every byte of a backup in order, so that the receiver needs no disk.

    Raises:
        SwarmletError: As :func:`send_backup`; also if the file changes meanwhile.
    """
    with reading(folder), opened_backup(folder, name) as (found, file):
        before = os.fstat(file.fileno())
        channel.send(packed(Offer(found, before.st_size)))
        left = before.st_size
        while left and (data := file.read(min(CHUNK, left))):
            channel.send(packed(Chunk(data)))
            left -= len(data)
        after = os.fstat(file.fileno())
        if left or (after.st_size, after.st_mtime_ns) != (before.st_size, before.st_mtime_ns):
            raise error(Code.TRANSFER_FAILED, detail=f"{found} was changed during the download")
        channel.send(packed(Done(whole=True)))


def write_backup(staged: Staging, file: IO[bytes]) -> str:
    """Write the backup that was received into a file, discard the staging, and return the backup's name.

    Raises:
        SwarmletError: As :meth:`Staging.contents` and :meth:`Contents.of`.
        OSError: The disk cannot be written.
    """
    name, contents = "", staged.contents([_SOURCE])
    for entry in staged.listing([_SOURCE]):
        if isinstance(entry, Entry) and entry.kind is EntryKind.FILE:
            name = entry.path.decode(errors="replace")
            file.writelines(with_zeros(entry, contents.of(entry)))
    file.flush()
    staged.discard()
    return name
