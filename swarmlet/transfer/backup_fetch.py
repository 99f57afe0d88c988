"""Lists the backups in a folder, and copies one out of it. No other file of that folder is named or sent."""

from __future__ import annotations

import contextlib
import os
import re
import stat
from collections.abc import Iterator
from functools import partial
from typing import IO, Final

from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.names import few
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.holes import with_zeros
from swarmlet.transfer.messages import CHUNK, Entry, EntryKind, Tree
from swarmlet.transfer.sender import Sender
from swarmlet.transfer.staging import Staging
from swarmlet.transfer.tree_reader import Item

_SOURCE: Final = "backup"
#: The name of a backup: that of its application, and its time.
BACKUP_NAME: Final = re.compile(r"([a-z0-9-]+)-(\d{8}T\d{6}Z)\.tar")
#: The most backups in the list of a folder.
MOST_LISTED: Final = 2000


def sizes_of_backups(folder: str) -> dict[str, int]:
    """Return the bytes of the newest backups by their names.

    Raises:
        SwarmletError: ``SWL-576``: the folder cannot be read.
    """
    sizes = {}
    with _reading(folder):
        for name in [*_backups(folder)][:MOST_LISTED]:
            with contextlib.suppress(FileNotFoundError):  # a newer one took its place
                if stat.S_ISREG((status := os.lstat(f"{folder}/{name}")).st_mode):
                    sizes[name] = status.st_size
    return sizes


def send_backup(channel: Channel, folder: str, name: str) -> None:
    """Send the backup with this name, or the last one of the application with this name.

    Raises:
        SwarmletError: ``SWL-608``: there is none; ``SWL-576``: it cannot be read; or the receiver failed.
    """
    with _reading(folder):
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


@contextlib.contextmanager
def _reading(folder: str) -> Iterator[None]:
    try:
        yield
    except OSError as failure:
        why = (failure.strerror or str(failure)).lower()
        raise error(
            Code.TRANSFER_FAILED, detail=f"{failure.filename or folder} cannot be read: {why}"
        ) from failure


def _backups(folder: str) -> dict[str, str]:
    """Return the application of each backup by its name, the newest first."""
    found = filter(None, map(BACKUP_NAME.fullmatch, os.listdir(folder)))  # noqa: PTH208
    return {name[0]: name[1] for name in sorted(found, key=lambda name: name[2], reverse=True)}


def _find(folder: str, name: str) -> str:
    backups = _backups(folder)
    if found := next((file for file, application in backups.items() if name in {file, application}), None):
        return found
    hint = (
        f"name one of {few([*backups], 10)}" if backups else "name another folder: this one has none at all"
    )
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
            file.writelines(with_zeros(entry, contents.of(entry)))
    file.flush()
    staged.discard()
    return name
