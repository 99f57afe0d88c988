"""Restores a cluster from a backup. Checks the whole file before it installs any part.

The backup is unpacked into a directory inside the coordinator's, opened there like at a coordinator's start,
and then moved. The database is moved last, because without it there is no cluster. The next restore deletes
the remains of a killed one.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import shutil
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import BinaryIO, Final, NamedTuple

import msgspec

from swarmlet._native import IdentityStore, NativeError
from swarmlet.clock import Clock
from swarmlet.coordinator.authority import restores
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.backups import archive_format
from swarmlet.coordinator.backups.archive_format import Manifest, UnusableError
from swarmlet.coordinator.backups.key_encryption import unseal
from swarmlet.coordinator.backups.wrapping import unwrapped
from swarmlet.coordinator.group.identity import be_alone, machine_name
from swarmlet.coordinator.group.lost_changes import Withdrawn, mark_restored
from swarmlet.coordinator.host import api_address, lock, reach
from swarmlet.coordinator.host.disk import sync
from swarmlet.coordinator.host.exit_reason import forget_end
from swarmlet.coordinator.sealing.authority_format import SealError
from swarmlet.coordinator.store.backup_copy import cluster_in, needed_content, volumes_on
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model import coordinator_paths
from swarmlet.model.digest import sha256, sha256_hex
from swarmlet.model.volumes import Kept

#: Files and directories that are moved, in this order.
_MOVE_ORDER: Final = (
    *dict.fromkeys(name.partition("/")[0] for name in archive_format.KEY_FILES),
    coordinator_paths.CONTENT,
    archive_format.DATABASE,
)
#: Directory of the unpacked files, and its name once all files were checked.
_UNPACKED, _CHECKED = "restore.new", "restore.checked"
_PART: Final = 1 << 20
_NO_ROOM: Final = frozenset({errno.ENOSPC, errno.EDQUOT})


class Restored(NamedTuple):
    """The result of a restore.

    Attributes:
        manifest: The manifest of the backup.
        has_node: Whether the machine's own node is there.
        is_node_copied: Whether that node came out of the backup.
        missing: Number of missing files of images and workloads.
        has_api: False if the API was open at an address that this machine does not have.
        withdrawn: The access that the restore has withdrawn.
    """

    manifest: Manifest
    has_node: bool
    is_node_copied: bool
    missing: int
    has_api: bool = True
    withdrawn: Withdrawn = Withdrawn()


class Purpose(NamedTuple):
    """The purpose of a restore: to replace the cluster's coordinators, or only to try the backup.

    Attributes:
        clock: Gives the time of the restore.
        is_trial: Whether the copy only tries the backup; it gets neither a rank nor the node of the backup.
        check: Called with the verified manifest and the cluster's pin, except for a trial; raises to refuse.
        expect: Called with the directory of the backup's node, the cluster's id and the node's volumes.
        keep_access: Whether join tokens and users stay valid, because nothing was revoked since the backup.
    """

    clock: Clock
    is_trial: bool = False
    check: Callable[[Manifest, bytes], None] | None = None
    expect: Callable[[Path, str, Sequence[Kept]], None] | None = None
    keep_access: bool = False


class _TakenError(Exception):
    """The directory cannot be used for a cluster; the arguments are the reason and a hint."""


def restore_backup(
    name: str,
    directory: Path,
    passphrase: Callable[[], bytes],
    prepare: Callable[[Path], None] = lambda _: None,
    purpose: Purpose | None = None,
) -> Restored:
    """Restore the backup in the file ``name``, or on standard input for ``-``.

    Args:
        name: The file.
        directory: The coordinator's directory; created if it is missing, and without a cluster.
        passphrase: Returns the passphrase; called only if the file is a backup and the directory is free.
        prepare: Called with the path of the database, before any file is moved.
        purpose: Without it the copy keeps the cluster's rank, as that for one more coordinator must.

    Raises:
        SwarmletError: ``SWL-620`` if the backup cannot be used, ``SWL-621`` if the passphrase is wrong,
            ``SWL-623`` if the directory cannot be used. The directory is unchanged then.
    """
    # A link may point to a missing directory, as for a systemd unit with its own user.
    directory = directory.resolve()
    with _catalogue_errors(name, directory), _opened(name) as file:
        archive = _Archive(unwrapped(file))
        with _locked_directory(directory):
            unpacked = directory / _UNPACKED
            try:
                unpacked.mkdir(mode=0o700)
                archive.unpack(unpacked, passphrase)
                _check(unpacked, archive.manifest)
                needed = needed_content(unpacked / archive_format.DATABASE)
                missing = sum(
                    not (unpacked / archive_format.content_name(digest)).exists() for digest in needed
                )
                _rank(unpacked, archive.manifest, purpose)
                is_node_copied = _brings_node(unpacked, directory)
                restored = Restored(archive.manifest, is_node_copied, is_node_copied, missing)
                if purpose is not None and not purpose.is_trial:
                    restored = _take_over(unpacked, restored, purpose)
                be_alone(directory)
                forget_end(directory)
                (directory / restores.FILE).unlink(missing_ok=True)
                prepare(unpacked / archive_format.DATABASE)
                _put_in_place(directory, unpacked)
            finally:
                shutil.rmtree(unpacked, ignore_errors=True)
        return restored._replace(has_node=(directory / coordinator_paths.NODE).exists())


# ---- the archive


class _Archive:
    """The files of a backup, read once from start to end."""

    def __init__(self, file: BinaryIO) -> None:
        self._file = file
        text = self._read_file(archive_format.MANIFEST)
        self.manifest = archive_format.read_manifest(text)
        self._digests = archive_format.read_sums(self._read_file(archive_format.SUMS))
        self._verify(archive_format.MANIFEST, sha256_hex(text))

    def unpack(self, directory: Path, passphrase: Callable[[], bytes]) -> None:
        """Write all files into ``directory``."""
        try:
            keys = self._keys(passphrase())
        except SealError:
            # A damaged file also prevents the decryption, so check all files to report the right error.
            for name in archive_format.large(self._digests):
                self._copy(name, lambda _: None)
            raise
        for name, data in keys.items():
            path = directory / name
            path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            with _new_file(path) as file:
                file.write(data)
        for name in archive_format.large(self._digests):
            (directory / name).parent.mkdir(mode=0o700, exist_ok=True)
            with _new_file(directory / name) as file:
                self._copy(name, file.write, shutil.disk_usage(file.fileno()).free)
        self._skip_padding(2 * archive_format.BLOCK)

    def _keys(self, passphrase: bytes) -> dict[str, bytes]:
        sealed_keys = self._read_file(archive_format.KEYS)
        self._verify(archive_format.KEYS, sha256_hex(sealed_keys))
        other_digests = {
            name: digest for name, digest in self._digests.items() if name != archive_format.KEYS
        }
        keys = msgspec.msgpack.decode(
            unseal(passphrase, sealed_keys, archive_format.write_sums(other_digests)), type=dict[str, bytes]
        )
        if not set(archive_format.NEEDED) <= set(keys) <= set(archive_format.KEY_FILES):
            raise UnusableError(f"{archive_format.KEYS} in the backup contains unexpected files")
        return keys

    def _copy(self, name: str, write: Callable[[bytes], object], free: int | None = None) -> None:
        """Pass a file to ``write``, which has room for ``free`` bytes, and check its digest."""
        remaining = size = archive_format.read_header(self._file.read(archive_format.BLOCK), name)
        if free is not None and size > free:
            detail = (
                f"the restore needs {size / 1e6:.1f} MB more, and the disk has only {free / 1e6:.1f} MB free"
            )
            raise _TakenError(detail, "free some space, or choose another disk with --data-dir")
        digest = sha256()
        while remaining:
            part = self._read_exactly(min(remaining, _PART))
            digest.update(part)
            write(part)
            remaining -= len(part)
        self._verify(name, digest.hexdigest())
        self._skip_padding(len(archive_format.padding(size)))

    def _read_file(self, name: str) -> bytes:
        size = archive_format.read_header(self._file.read(archive_format.BLOCK), name)
        data = self._read_exactly(size)
        self._skip_padding(len(archive_format.padding(size)))
        return data

    def _skip_padding(self, size: int) -> None:
        """Read and check the padding after a file, or at the end."""
        if any(self._read_exactly(size)):
            raise UnusableError("the archive contains unexpected data besides the backup's files")

    def _read_exactly(self, size: int) -> bytes:
        data = self._file.read(size)
        if len(data) < size:
            raise UnusableError("the file is truncated")
        return data

    def _verify(self, name: str, digest: str) -> None:
        if self._digests[name] != digest:
            raise UnusableError(f"{name} in the backup is damaged")


def _new_file(path: Path) -> BinaryIO:
    return open(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY | os.O_CLOEXEC, 0o600), "wb")  # noqa: PTH123


def _check(unpacked: Path, manifest: Manifest) -> None:
    """Open the unpacked files like at a coordinator's start."""
    try:
        keys = Keys.open(unpacked)
        cluster = cluster_in(unpacked / archive_format.DATABASE, keys.data)
        keys.check(cluster, unpacked)
    except SwarmletError as failure:
        if failure.code == Code.STORE_NEWER:
            hint = f"install version {manifest.version} or a newer one, then run the same command again"
            raise UnusableError(
                "the backup's database was written by a newer version of Swarmlet", hint
            ) from None
        if failure.code == Code.DISK_FULL:
            raise
        raise UnusableError(f"the files in the backup do not match each other: {failure.what}") from failure
    if cluster is None or cluster.cluster_id != manifest.cluster_id:
        raise UnusableError("the backup's database and manifest belong to different clusters")


def _rank(unpacked: Path, manifest: Manifest, purpose: Purpose | None) -> None:
    """Give the unpacked files the rank that their cluster had, a higher one, or none for a trial."""
    if manifest.restore:
        restores.write_restores(unpacked, restores.Restores(manifest.restore))
    if purpose is None:
        return
    if purpose.is_trial:
        if (unpacked / coordinator_paths.NODE).exists():  # its copy would compete with the living node
            shutil.rmtree(unpacked / coordinator_paths.NODE)
        restores.mark_trial(unpacked, purpose.clock.wall_ms(), machine_name())
        return
    if purpose.check is not None:
        purpose.check(manifest, Keys.open(unpacked).authority.pin)
    node_uid = _copied_node(unpacked)
    restores.raise_number(unpacked, purpose.clock.wall_ms(), machine_name(), node_uid)
    if node_uid and purpose.expect is not None:
        volumes = volumes_on(unpacked / archive_format.DATABASE, node_uid)
        purpose.expect(unpacked / coordinator_paths.NODE, manifest.cluster_id, volumes)


def _take_over(unpacked: Path, restored: Restored, purpose: Purpose) -> Restored:
    """Let the unpacked cluster replace its coordinators: reached as before, and with no revocation undone."""
    manifest = restored.manifest
    has_api = reach.restore_reach(unpacked, reach.Reach(manifest.names or (), manifest.api or ""))
    withdrawn = asyncio.run(mark_restored(unpacked, purpose.clock, keep_access=purpose.keep_access))
    return restored._replace(has_api=has_api, withdrawn=withdrawn)


def _brings_node(unpacked: Path, directory: Path) -> bool:
    """Return whether the backup has a node; refuse it if the directory has a node of its own."""
    has_node = (unpacked / coordinator_paths.NODE).exists()
    if has_node and (directory / coordinator_paths.NODE).exists():
        detail = "the directory already contains a node, and the backup contains a different node"
        raise _TakenError(detail, _move_command(directory, [coordinator_paths.NODE]))
    return has_node


def _copied_node(unpacked: Path) -> str:
    """Return the uid of the node whose identity is in the backup, if there is a usable one."""
    if not (unpacked / coordinator_paths.NODE).exists():
        return ""
    try:
        identity = IdentityStore(str(unpacked / coordinator_paths.NODE / coordinator_paths.IDENTITY)).load()
    except NativeError:
        return ""
    uris = () if identity is None else identity.uris
    return next((uri.rpartition("/")[2] for uri in uris if "/node/" in uri), "")


# ---- the directory


@contextlib.contextmanager
def _locked_directory(directory: Path) -> Iterator[None]:
    """Lock a directory without a cluster; after a failure delete the directory if it is new.

    A node may be in it, and stays.
    """
    is_new = not directory.exists()
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    try:
        with lock.locked(directory):
            _clear(directory)
            yield
    except BaseException:
        if is_new:
            (directory / coordinator_paths.LOCK).unlink(missing_ok=True)
            with contextlib.suppress(OSError):
                directory.rmdir()
        raise


def is_taken(directory: Path) -> bool:
    """Return whether a directory has parts of a cluster, other than remains of a restore."""
    return not (directory / _CHECKED).exists() and bool(_cluster_files(directory))


def _cluster_files(directory: Path) -> list[str]:
    return [name for name in _MOVE_ORDER if name != coordinator_paths.NODE and (directory / name).exists()]


def _clear(directory: Path) -> None:
    """Delete the remains of a killed restore, and refuse a directory with a cluster."""
    if (directory / _CHECKED).exists() and not (directory / archive_format.DATABASE).exists():
        # The restore was moving files: until the database is there, all files are its remains.
        for name in _MOVE_ORDER:
            path = directory / name
            shutil.rmtree(path) if path.is_dir() else path.unlink(missing_ok=True)
    for name in (_CHECKED, _UNPACKED):
        shutil.rmtree(directory / name, ignore_errors=True)
    existing = _cluster_files(directory)
    if existing:
        raise _TakenError(
            f"the directory already contains a cluster ({', '.join(existing)})",
            _move_command(directory, existing),
        )


def _move_command(directory: Path, existing: list[str]) -> str:
    """Return the command that moves a cluster out of the way.

    A mounted directory cannot be moved, and a node in it must stay. Then the files are moved.
    """
    if directory.is_mount() or (directory / coordinator_paths.NODE).exists():
        paths = " ".join(
            f"{directory}/{name}*" if name == archive_format.DATABASE else f"{directory}/{name}"
            for name in existing
        )
        return f"mkdir {directory}/old && mv {paths} {directory}/old  and then run the same command again"
    return f"mv {directory} {_unused_name(directory)}  and then run the same command again"


def _unused_name(directory: Path) -> Path:
    """Return an unused name beside ``directory``: ``mv`` to an existing one would move into it."""
    names = (directory.with_name(f"{directory.name}.old{number or ''}") for number in range(1000))
    return next((path for path in names if not path.exists()), directory.with_name("old"))


def _put_in_place(directory: Path, unpacked: Path) -> None:
    """Move the checked files; each move is atomic, and the last one completes the cluster."""
    owner = directory.stat()
    for path in (directory / coordinator_paths.LOCK, unpacked, *unpacked.rglob("*")):
        path.chmod(0o700 if path.is_dir() else 0o600)
        if os.geteuid() == 0:
            # A coordinator that runs as another user must be able to read files that root restored.
            os.chown(path, owner.st_uid, owner.st_gid)
        sync(path)
    checked = unpacked.rename(directory / _CHECKED)
    for name in (restores.FILE, reach.FILE, api_address.FILE, *_MOVE_ORDER):
        if name == archive_format.DATABASE:
            sync(directory)
        with contextlib.suppress(FileNotFoundError):
            (checked / name).rename(directory / name)
    sync(directory)
    shutil.rmtree(checked, ignore_errors=True)


# ---- errors


@contextlib.contextmanager
def _opened(name: str) -> Iterator[BinaryIO]:
    if name == "-":
        yield sys.stdin.buffer
        return
    try:
        file = open(name, "rb")  # noqa: PTH123, SIM115 - closed below
    except OSError as failure:
        hint = "specify a file that was created by  stratoswarm cluster backup"
        raise UnusableError((failure.strerror or "?").lower(), hint) from None
    with file:
        yield file


@contextlib.contextmanager
def _catalogue_errors(name: str, directory: Path) -> Iterator[None]:
    """Convert failures into errors of the catalogue."""
    path_text = "the standard input" if name == "-" else name
    try:
        yield
    except UnusableError as failure:
        raise error(Code.BACKUP_UNUSABLE, path=path_text, detail=str(failure), hint=failure.hint) from failure
    except SealError:
        raise error(Code.BACKUP_PASSPHRASE, path=path_text) from None
    except _TakenError as failure:
        detail, hint = failure.args
        raise error(Code.RESTORE_OCCUPIED, path=str(directory), detail=detail, hint=hint) from None
    except SwarmletError as failure:
        if failure.code != Code.ALREADY_RUNNING:
            raise
        detail_running = f"a running coordinator (process {failure.fields['pid']}) is using the directory"
        move_command = f"mv {directory} {_unused_name(directory)}"
        hint = f"choose another directory with --data-dir, or run  stratoswarm down  and  {move_command}"
        raise error(Code.RESTORE_OCCUPIED, path=str(directory), detail=detail_running, hint=hint) from None
    except OSError as failure:
        is_disk_full = failure.errno in _NO_ROOM
        detail = "the disk is full" if is_disk_full else (failure.strerror or str(failure)).lower()
        hint = (
            "free some space, or choose another disk with --data-dir"
            if is_disk_full
            else "choose another directory with --data-dir"
        )
        raise error(Code.RESTORE_OCCUPIED, path=str(directory), detail=detail, hint=hint) from failure
