"""Finds the backup of a cluster in the file that the off-site copies have of it.

That file has the form of an application's backup, so that nodes write, verify and delete it like one.
"""

from __future__ import annotations

import io
import tarfile
from typing import BinaryIO, Final

from swarmlet.coordinator.backups.archive_format import BLOCK, UnusableError
from swarmlet.model.backup_layout import CLUSTER, CLUSTER_FILE, CLUSTER_TREE

#: The members before the backup, and the most bytes of each: a manifest, a directory, and pax headers.
_MOST_BEFORE, _MOST_BYTES = 8, 1 << 16
_INNER: Final = f"{CLUSTER}/{CLUSTER_TREE}/{CLUSTER_FILE}"


def unwrapped(file: BinaryIO) -> BinaryIO:
    """Return a file or a pipe at the start of the cluster's backup, which has checksums of its own.

    Raises:
        UnusableError: The wrapping is damaged.
    """
    start = file.peek(BLOCK) if isinstance(file, io.BufferedReader) else b""
    if not start.startswith(f"{CLUSTER}/".encode()):
        return file
    for _ in range(_MOST_BEFORE):
        try:
            member = tarfile.TarInfo.frombuf(file.read(BLOCK), "ascii", "replace")
        except tarfile.HeaderError:
            break
        if member.name == _INNER:
            return file
        if not 0 <= member.size <= _MOST_BYTES:
            break
        file.read(member.size + -member.size % BLOCK)
    raise UnusableError("the file is truncated or damaged", "restore another copy")
