"""Copies a backup out of the folder that it was written to. No other file of that folder is sent."""

from __future__ import annotations

import os
import re
import stat
from functools import partial
from typing import IO, Final

from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.names import few
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.messages import CHUNK, Entry, EntryKind, Tree
from swarmlet.transfer.sender import Sender
from swarmlet.transfer.staging import Staging
from swarmlet.transfer.tree_reader import Item

_SOURCE: Final = "backup"
#: The name of a backup, with that of its application.
_NAME: Final = re.compile(r"([a-z0-9-]+)-\d{8}T\d{6}Z\.tar")


def send_backup(channel: Channel, folder: str, name: str) -> None:
    """Send the backup with this name, or the last one of the application with this name.

    Raises:
        SwarmletError: ``SWL-608``: there is none; ``SWL-576``: it cannot be read; or the receiver failed.
    """
    try:
        found = _find(folder, name)
        flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
        with os.fdopen(os.open(f"{folder}/{found}", flags), "rb") as file:
            status = os.fstat(file.fileno())
            if not stat.S_ISREG(status.st_mode):
                raise error(Code.TRANSFER_FAILED, detail=f"{folder}/{found} is no file")
            entry = Entry(found.encode(), EntryKind.FILE, 0o600, size=status.st_size)
            root = Item(Entry(b"", EntryKind.DIRECTORY, 0o700))
            sender = Sender(channel, _SOURCE)
            sender.begin_pass(status.st_size)
            sender.send_tree(Tree(_SOURCE), (root, Item(entry, lambda: iter(partial(file.read, CHUNK), b""))))
            sender.finish(whole=True)
    except OSError as failure:
        why = (failure.strerror or str(failure)).lower()
        raise error(
            Code.TRANSFER_FAILED, detail=f"{failure.filename or folder} cannot be read: {why}"
        ) from failure


def _find(folder: str, name: str) -> str:
    backups = {found[0]: found[1] for found in map(_NAME.fullmatch, os.listdir(folder)) if found}  # noqa: PTH208
    named = [file for file, application in backups.items() if name in {file, application}]
    if named:
        return max(named)
    newest = sorted(backups, key=lambda file: file.rpartition("-")[2], reverse=True)
    hint = f"name one of {few(newest, 10)}" if newest else "name another folder: this one has none at all"
    raise invalid_request(f"{folder} has no backup named {name[:100]}", hint)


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
            file.writelines(contents.of(entry))
    file.flush()
    staged.discard()
    return name
