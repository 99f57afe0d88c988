"""Writes backups into the folders that this node lends, and serves restores from them. Blocks on the disk."""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final, NamedTuple

from swarmlet.errors import Code, SwarmletError
from swarmlet.link.stream_targets import ArchiveTarget, BackupFile, BackupPartTarget, SummaryPart, Written
from swarmlet.transfer import archive, backup_folder
from swarmlet.transfer.archive import Archive
from swarmlet.transfer.backup_parts import send_part
from swarmlet.transfer.basis import backup_staging
from swarmlet.transfer.channel import Channel
from swarmlet.workloads.persistence.verified_backups import VerifiedBackups

#: Seconds after its check for which a restore may begin with a backup without checking it again.
_TRUSTED_S: Final = 600.0
_MOST_CHECKED: Final = 100


def listing(folder: str, verified: VerifiedBackups, app: str = "") -> dict[str, BackupFile]:
    """Return the newest backups in a folder by their names, or those of one app."""
    files = backup_folder.newest_backups(folder, app)
    whole = verified.among(folder, files)
    return {
        name: BackupFile(status.st_size, name in whole, backup_folder.read_origin(folder, name))
        for name, status in files.items()
    }


def write(folder: str, target: ArchiveTarget, verified: VerifiedBackups) -> Written:
    """Write what was received as a backup, read it back, and then delete old ones."""
    label = archive.Label(target.name, target.made_ms, target.origin)
    name = backup_folder.name_new_backup(folder, label)
    path, is_whole = f"{folder}/{name}", partial(_check, folder, verified)
    with backup_staging(folder, target.name, target.origin) as staged:
        size = archive.write_archive(staged, target.sources, path, label)
        verified.add(folder, name, os.lstat(path))
        deleted, protected = backup_folder.prune(folder, name, target.keep, target.backed_up, is_whole)
    verified.forget(folder, deleted)
    return Written(path=path, size=size, deleted=deleted, protected=protected)


def _check(folder: str, verified: VerifiedBackups, name: str) -> bool:
    """Return whether a backup is whole; one that has not changed since it was verified is not read again."""
    with contextlib.suppress(SwarmletError, OSError), backup_folder.opened_backup(folder, name) as (_, file):
        status = os.fstat(file.fileno())
        if not verified.among(folder, {name: status}):
            archive.check_archive(file, name)
            verified.add(folder, name, status)
        return True
    return False


class _Checked(NamedTuple):
    backup: Archive
    at_s: float
    is_whole: bool = False


class BackupReader:
    """Sends parts of backups. A restore asks for several, and its backup is checked only once."""

    def __init__(self, verified: VerifiedBackups, cluster_id: str = "") -> None:
        self._verified, self._cluster_id = verified, cluster_id
        self._checked: dict[tuple[int, ...], _Checked] = {}

    def send(
        self, folder: str, target: BackupPartTarget, on_progress: Callable[[int, int], None], channel: Channel
    ) -> None:
        """Send the part that ``target`` names; ``on_progress`` is told how far the check is."""

        def progress(read: int, size: int) -> None:
            channel.check_aborted()
            on_progress(read, size)

        with (
            backup_folder.reading(folder),
            backup_folder.opened_backup(folder, target.name, self._cluster_id) as (name, file),
            self._noting_damage(folder, name),
        ):
            status = os.fstat(file.fileno())
            stamp = _stamp(status)
            known = self._checked.get(stamp)
            is_first = isinstance(target.part, SummaryPart)
            if known is None or (is_first and time.monotonic() - known.at_s > _TRUSTED_S):
                known = self._keep(stamp, _Checked(archive.open_archive(file, name), time.monotonic()))
            backup = known.backup._replace(file=file)
            if not (known.is_whole or target.early):
                archive.check_content(backup, name, progress)
                self._keep(stamp, _Checked(backup, time.monotonic(), is_whole=True))
                self._verified.add(folder, name, status)
            send_part(backup, name, target.part, channel)

    @contextlib.contextmanager
    def _noting_damage(self, folder: str, name: str) -> Iterator[None]:
        """Stop counting a backup as verified if a block finds it damaged, or cannot read it."""
        try:
            yield
        except (SwarmletError, OSError) as failure:
            if isinstance(failure, OSError) or failure.code == Code.VOLUME_BACKUP_DAMAGED:
                self._verified.forget(folder, [name])
            raise

    def _keep(self, stamp: tuple[int, ...], checked: _Checked) -> _Checked:
        self._checked = dict([*self._checked.items()][-_MOST_CHECKED:]) | {stamp: checked}
        return checked


def _stamp(status: os.stat_result) -> tuple[int, ...]:
    return status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns
