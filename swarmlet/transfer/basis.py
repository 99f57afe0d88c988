"""Takes the chunks of a new backup from the last one in its folder, so that only what changed is sent.

The last backup is read and hashed anew for each new one. So whatever is damaged in it is simply sent again.
"""

from __future__ import annotations

import contextlib
import os
import struct
from collections.abc import Callable, Iterator
from typing import IO, Final

from swarmlet.errors import SwarmletError
from swarmlet.model.backup_layout import NO_ORIGIN, Origin
from swarmlet.transfer.backup_folder import opened_backup
from swarmlet.transfer.messages import DIGEST, digest_of
from swarmlet.transfer.staging import BASIS_INDEX, Basis, Staging, staging
from swarmlet.transfer.tar import DamagedError, members

#: A chunk in the index: its digest, its offset in the backup, and its length.
_RECORD: Final = struct.Struct(f">{DIGEST}sQI")
_UNFINISHED: Final = f"{BASIS_INDEX}.new"


@contextlib.contextmanager
def backup_staging(
    folder: str, name: str, origin: Origin = NO_ORIGIN, check: Callable[[], None] = lambda: None
) -> Iterator[Staging]:
    """Open the staging directory for a backup of the application ``name``; raise as :func:`staging`.

    ``check`` is called while the last backup is read, and raises to end that.
    """
    own = digest_of(f"{origin.cluster} {origin.app}".encode()).hex()[:8]  # others may have the same name
    with staging(f"{folder}/.{name}.{own}.partial") as staged, contextlib.ExitStack() as stack:
        try:
            found, file = stack.enter_context(opened_backup(folder, origin.app or name, origin.cluster))
        except SwarmletError:  # there is none, so everything is sent
            pass
        else:
            status = os.fstat(file.fileno())
            stamp = digest_of(f"{found} {status.st_size} {status.st_mtime_ns}".encode())
            if (basis := _read_index(staged, stamp, file)) is None:
                _write_index(staged, stamp, file, check)
            staged.basis = basis or _read_index(staged, stamp, file)
        yield staged


def _read_index(staged: Staging, stamp: bytes, file: IO[bytes]) -> Basis | None:
    """Return the basis that an earlier step of this backup has indexed, unless the file has changed."""
    with contextlib.suppress(FileNotFoundError), staged.open(BASIS_INDEX) as index:
        if index.read(DIGEST) == stamp:
            basis = Basis(file)
            while len(record := index.read(_RECORD.size)) == _RECORD.size:
                basis.add(*_RECORD.unpack(record))
            return basis
    return None


def _write_index(staged: Staging, stamp: bytes, file: IO[bytes], check: Callable[[], None]) -> None:
    with staged.create(_UNFINISHED) as index:
        index.write(stamp)
        for offset, data in _chunks(file):
            check()
            index.write(_RECORD.pack(digest_of(data), offset, len(data)))
    staged.rename(_UNFINISHED, BASIS_INDEX)


def _chunks(file: IO[bytes]) -> Iterator[tuple[int, bytes]]:
    """Yield the chunks of a backup with their offsets, as far as it can be read."""
    with contextlib.suppress(DamagedError, OSError):
        for member in members(file.fileno()):
            offset = member.content_offset
            for data in member.content(file.fileno()):
                yield offset, data
                offset += len(data)
