"""Finds the backups in a folder, and deletes old ones. No other file of that folder is named or opened."""

from __future__ import annotations

import contextlib
import itertools
import os
import stat
from collections.abc import Callable, Collection, Iterator
from functools import lru_cache, partial
from typing import IO, NamedTuple

from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.model.backup_layout import KEEP, NO_ORIGIN, Origin, protection_warning
from swarmlet.model.backups import BACKUP_NAME, MOST_LISTED
from swarmlet.model.names import few, to_node_name
from swarmlet.system import portable
from swarmlet.transfer.archive import Label, file_name, open_archive, read_manifest


def newest_backups(folder: str, app: str = "") -> dict[str, os.stat_result]:
    """Return the status of the newest backups by their names: of all apps, or of one by its backups' name.

    Raises:
        SwarmletError: ``SWL-576``: the folder cannot be read.
    """
    found = {}
    with reading(folder):
        for name in [file for file, own in _backups(folder).items() if app in {"", own}][:MOST_LISTED]:
            with contextlib.suppress(FileNotFoundError):  # a newer one took its place
                if stat.S_ISREG((status := os.lstat(f"{folder}/{name}")).st_mode):
                    found[name] = status
    return found


@contextlib.contextmanager
def opened_backup(folder: str, name: str, cluster: str = "") -> Iterator[tuple[str, IO[bytes]]]:
    """Yield the backup with this name, or the last one of the application with this name, and its name.

    Backups of other clusters than ``cluster`` count only if that has none, as when it replaces a lost one.

    Raises:
        SwarmletError: ``SWL-608``: there is none; ``SWL-576``: it cannot be opened.
    """
    with reading(folder):
        found = _find(folder, name, cluster)
        file = os.fdopen(os.open(f"{folder}/{found}", os.O_RDONLY | portable.PLAIN_FILE), "rb")
    with file:
        if not stat.S_ISREG(os.fstat(file.fileno()).st_mode):
            raise error(Code.TRANSFER_FAILED, detail=f"{folder}/{found} is not a file")
        yield found, file


@contextlib.contextmanager
def reading(folder: str) -> Iterator[None]:
    """Turn the failures of reading a folder into ``SWL-576``."""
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


def read_origin(folder: str, name: str) -> Origin:
    """Return the origin of a backup; none if that cannot be read."""
    try:
        status = os.lstat(path := f"{folder}/{name}")
        return _read_origin(path, status.st_size, status.st_mtime_ns)
    except (SwarmletError, OSError):
        return NO_ORIGIN


@lru_cache(MOST_LISTED)  # a list must not wake a sleeping disk each time
def _read_origin(path: str, *_stamp: int) -> Origin:
    with os.fdopen(os.open(path, os.O_RDONLY | portable.PLAIN_FILE), "rb") as file:
        return read_manifest(file.fileno(), path)[0].origin


def name_new_backup(folder: str, label: Label) -> str:
    """Return the name for a new backup. It has a later second, if one of another origin has the usual one."""
    names = (file_name(label.name, made_ms) for made_ms in itertools.count(label.made_ms, 1000))
    return next(name for name in names if read_origin(folder, name) in {NO_ORIGIN, label.origin})


def _find(folder: str, name: str, cluster: str) -> str:
    backups = _backups(folder)
    if name in backups:
        return name
    files = [file for file, application in backups.items() if application == to_node_name(name)]
    for wanted in (Origin(name, cluster), Origin(name), NO_ORIGIN):
        if found := next((file for file in files if read_origin(folder, file).may_be(wanted)), None):
            return found
    hint = (
        f"specify one of {few([*backups], 10)}"
        if backups
        else "specify another folder: this folder contains no backups"
    )
    if name.endswith(".tar") and not BACKUP_NAME.fullmatch(name):
        hint = (
            f"only files with names like APP-20260131T040000Z.tar are recognized; rename the file, or {hint}"
        )
    raise invalid_request(f"{folder} has no backup named {name[:100]}", hint)


# ---- retention


class Pruned(NamedTuple):
    """The backups that were deleted, and the one that is protected from now on, if any."""

    deleted: tuple[str, ...]
    protected: str


def prune(
    folder: str,
    newest: str,
    keep: int,
    backed_up: Collection[str] | None,
    is_whole: Callable[[str], bool] | None = None,
) -> Pruned:
    """Delete the old backups of an application after a new one was written.

    Protected ones, and those of other apps and clusters, stay. Damaged ones do not count.

    Args:
        folder: The folder.
        newest: The name of the new backup. It stays, whatever the clock said when the others were made.
        keep: How many stay; 0 for all.
        backed_up: The volumes that had a backup before, if that is known. Any other one has started empty, so
            the previous backup may have the last copy of its lost data, and is protected. So is one with a
            volume that the new backup lacks.
        is_whole: Returns whether the backup with a name can be restored; by default, whether it is complete.
    """
    backups = _backups(folder)
    origin = read_origin(folder, newest)
    named = (name for name in backups if backups[name] == backups.get(newest) and name != newest)
    earlier = [name for name in named if read_origin(folder, name).may_be(origin)]
    protected = ""
    if earlier and backed_up is not None:
        continued = _volumes_in(folder, newest).intersection(backed_up)
        protected = _protect(folder, earlier[0]) if _volumes_in(folder, earlier[0]) - continued else ""
    alike = (name for name in earlier if read_origin(folder, name).before_deploy is origin.before_deploy)
    counted = [name for name in alike if not os.path.lexists(f"{folder}/{name}{KEEP}")]
    left, wanted = counted[:] if 0 < keep <= len(counted) else [], keep - 1
    while left and wanted:
        wanted -= (is_whole or partial(_is_complete, folder))(left.pop(0))
    deleted = tuple(reversed(left))
    for name in deleted:
        os.unlink(f"{folder}/{name}")  # noqa: PTH108 - a text
    return Pruned(deleted, protected)


def _is_complete(folder: str, name: str) -> bool:
    with contextlib.suppress(SwarmletError, OSError), opened_backup(folder, name) as (_, file):
        return bool(open_archive(file, name))
    return False


def _volumes_in(folder: str, name: str) -> set[str]:
    with contextlib.suppress(SwarmletError, OSError), opened_backup(folder, name) as (_, file):
        return {tree.name for tree in read_manifest(file.fileno(), name)[0].trees if "/" in tree.name}
    return set()


def _protect(folder: str, name: str) -> str:
    with contextlib.suppress(FileExistsError), open(f"{folder}/{name}{KEEP}", "x", encoding="utf-8") as note:  # noqa: PTH123
        note.write(protection_warning(name) + "\n")
    return name
