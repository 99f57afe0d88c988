"""Holds the backup that a browser uploads for a restore, as a file without a name; one at a time."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterable
from pathlib import Path
from typing import IO, Final

from swarmlet.clock import Clock
from swarmlet.errors import invalid_request
from swarmlet.model.sizes import amount
from swarmlet.transfer.receiver import SPARE
from swarmlet.transfer.staging import unwritable

#: Seconds without a use after which the file is deleted.
_KEPT_S: Final = 1800.0


class BackupUpload:
    """The uploaded backup, in the directory of the coordinator."""

    def __init__(self, directory: Path, clock: Clock) -> None:
        self._directory = directory
        self._clock = clock
        self._file: IO[bytes] | None = None
        self._name, self._size, self._used_s = "", 0, 0.0

    def begin(self, name: str, size: int) -> None:
        """Make room for a backup of ``size`` bytes, in place of an earlier one.

        Raises:
            SwarmletError: ``SWL-608``: the disk has no room for it; ``SWL-576``: it cannot be written.
        """
        self.drop()
        try:
            if size + SPARE > (free := shutil.disk_usage(self._directory).free):
                detail = (
                    f"the backup's size is {amount(size)}, and the coordinator's disk has only"
                    f" {amount(free)} free"
                )
                raise invalid_request(
                    detail,
                    "to restore without using the coordinator's disk, run  stratoswarm volume restore FILE",
                )
            self._file = tempfile.TemporaryFile(dir=self._directory, buffering=0)  # noqa: SIM115 - until drop
        except OSError as failure:
            raise unwritable(str(self._directory), failure) from failure
        self._name, self._size, self._used_s = name, size, self._clock.boot()

    def opened(self, name: str, *, whole: bool) -> IO[bytes]:
        """Return the file, which the caller closes; it stays usable after :meth:`drop`.

        Raises:
            SwarmletError: ``SWL-608``: it is not there, or has to be ``whole`` and is not.
        """
        if (
            self._file is None
            or name != self._name
            or (whole and os.fstat(self._file.fileno()).st_size != self._size)
        ):
            raise invalid_request(f"the upload of {name[:100]} is incomplete", "upload the backup again")
        self._used_s = self._clock.boot()
        return os.fdopen(os.dup(self._file.fileno()), "r+b", buffering=0)

    def write(self, file: IO[bytes], offset: int, pieces: Iterable[bytes | bytearray | memoryview]) -> int:
        """Write a part of the upload, unless a gap would come before it; return the bytes so far. Blocks."""
        try:
            for piece in pieces if offset <= os.fstat(file.fileno()).st_size else ():
                offset += os.pwrite(file.fileno(), piece, offset)
            return os.fstat(file.fileno()).st_size
        except OSError as failure:
            raise unwritable(str(self._directory), failure) from failure

    def drop(self) -> None:
        """Delete the file."""
        file, self._file = self._file, None
        if file is not None:
            file.close()

    def drop_if_abandoned(self) -> None:
        """Delete the file if nobody has used it for a while."""
        if self._clock.boot() - self._used_s > _KEPT_S:
            self.drop()
