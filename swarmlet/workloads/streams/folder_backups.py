"""Writes backups into the folders that this node lends, and serves restores from them. Blocks on the disk."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from typing import IO, Final, NamedTuple

from swarmlet.link.stream_targets import ArchiveTarget, BackupPartTarget, SummaryPart, Written
from swarmlet.transfer import archive, backup_folder
from swarmlet.transfer.archive import Archive
from swarmlet.transfer.backup_parts import send_part
from swarmlet.transfer.basis import backup_staging
from swarmlet.transfer.channel import Channel

#: Seconds after its check for which a restore may begin with a backup without checking it again.
_TRUSTED_S: Final = 600.0
_MOST_CHECKED: Final = 100


def write(folder: str, target: ArchiveTarget) -> Written:
    """Write what was received as a backup, read it back, and then delete old ones."""
    name = archive.file_name(target.name, target.made_ms)
    path = f"{folder}/{name}"
    with backup_staging(folder, target.name) as staged:
        size = archive.write_archive(staged, target.sources, path, target.name, target.made_ms)
        deleted, protected = backup_folder.prune(folder, name, target.keep, target.backed_up)
    return Written(path=path, size=size, deleted=deleted, protected=protected, verified=True)


class _Checked(NamedTuple):
    backup: Archive
    at_s: float
    is_whole: bool = False


class BackupReader:
    """Sends parts of backups. A restore asks for several, and its backup is checked only once."""

    def __init__(self) -> None:
        self._checked: dict[tuple[int, ...], _Checked] = {}

    def send(
        self, folder: str, target: BackupPartTarget, on_progress: Callable[[int, int], None], channel: Channel
    ) -> None:
        """Send the part that ``target`` names; ``on_progress`` is told how far the check is."""

        def progress(read: int, size: int) -> None:
            channel.check_aborted()
            on_progress(read, size)

        with backup_folder.reading(folder), backup_folder.opened_backup(folder, target.name) as (name, file):
            stamp = _stamp(file)
            known = self._checked.get(stamp)
            is_first = isinstance(target.part, SummaryPart)
            if known is None or (is_first and time.monotonic() - known.at_s > _TRUSTED_S):
                known = self._keep(stamp, _Checked(archive.open_archive(file, name), time.monotonic()))
            backup = known.backup._replace(file=file)
            if not (known.is_whole or target.early):
                archive.check_content(backup, name, progress)
                self._keep(stamp, _Checked(backup, time.monotonic(), is_whole=True))
            send_part(backup, name, target.part, channel)

    def _keep(self, stamp: tuple[int, ...], checked: _Checked) -> _Checked:
        self._checked = dict([*self._checked.items()][-_MOST_CHECKED:]) | {stamp: checked}
        return checked


def _stamp(file: IO[bytes]) -> tuple[int, ...]:
    status = os.fstat(file.fileno())
    return status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns
