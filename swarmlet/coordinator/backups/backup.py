"""Writes a backup of a cluster, also while its coordinator runs; ``archive_format.py`` defines the format.

The keys are read before the database, whose copy is consistent. The file is written in a temporary directory
beside its target, and moved there once it is complete and on disk.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import shutil
import stat
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import BinaryIO, Final

import msgspec

from swarmlet import __version__
from swarmlet.clock import Clock
from swarmlet.coordinator.authority import ca
from swarmlet.coordinator.authority.restores import read_restores
from swarmlet.coordinator.backups import archive_format
from swarmlet.coordinator.backups.archive_format import Manifest
from swarmlet.coordinator.backups.key_encryption import seal
from swarmlet.coordinator.host.disk import sync
from swarmlet.coordinator.host.reach import describe_reach
from swarmlet.coordinator.sealing.authority_format import Sealed
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.store.backup_copy import cluster_in, copy_database, needed_content
from swarmlet.coordinator.store.encryption_migration import holds_sealed
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model import coordinator_paths
from swarmlet.model.digest import sha256_hex, sha256_of_file
from swarmlet.model.records import ClusterRecord

_NEWER: Final = (
    "run the same command with the  stratoswarm  of the coordinator's version (docs/operate/upgrade.md)"
)
_DISK_FULL_ERRORS: Final = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG})
_ARCHIVE: Final = "backup.tar"


class BackupOptions(msgspec.Struct, frozen=True):
    """The options of a backup.

    Args:
        directory: The coordinator's directory.
        passphrase: Returns the passphrase for the keys; called only if there is a cluster.
        clock: The clock for the time of the backup.
        content: Whether to include pushed images and the files of workloads.
        node: Whether to include the identity of the machine's own node.
        endpoints: The addresses of the running coordinators.
    """

    directory: Path
    passphrase: Callable[[], bytes]
    clock: Clock
    content: bool = True
    node: bool = True
    endpoints: tuple[str, ...] = ()


def write_backup(options: BackupOptions, name: str) -> Manifest:
    """Write a backup to the file ``name``; an older file there stays until the new one is complete.

    Raises:
        SwarmletError: ``SWL-601`` when there is no cluster, ``SWL-622`` for any other failure.
    """
    target = Path(os.path.realpath(name))
    with _catalogue_errors(name):
        _check_target(target, name)
        with _draft_directory(target) as directory:
            draft = directory / _ARCHIVE
            with open(os.open(draft, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o600), "wb") as file:  # noqa: PTH123
                manifest = _compose(options, directory, file)
                file.flush()
                os.fsync(file.fileno())
            draft.rename(target)
            sync(target.parent)
    return manifest


def stream_backup(options: BackupOptions, out: BinaryIO) -> Manifest:
    """Write a backup to a pipe; the copy of the database is in the system's temporary directory meanwhile.

    Raises:
        SwarmletError: Any error of :func:`write_backup`.
    """
    with _catalogue_errors("-"), tempfile.TemporaryDirectory(prefix="stratoswarm-") as directory:
        manifest = _compose(options, Path(directory), out)
        out.flush()
    return manifest


def _compose(options: BackupOptions, directory: Path, out: BinaryIO) -> Manifest:
    keys = _keys(options.directory)
    if not options.node:
        keys = {name: key for name, key in keys.items() if not name.startswith("node/")}
    passphrase = options.passphrase()
    copy = directory / archive_format.DATABASE
    copy_database(options.directory / archive_format.DATABASE, copy)
    # Read this again, because a new key may have sealed values in the copy.
    with contextlib.suppress(FileNotFoundError):
        keys[coordinator_paths.DATA_KEYS] = (options.directory / coordinator_paths.DATA_KEYS).read_bytes()
    cluster = _cluster_in(copy, _data_keys(keys, options.directory), options.directory)
    if cluster is None:
        raise error(Code.CLUSTER_MISSING, path=str(options.directory))
    _check_keys(keys, cluster, options.directory)
    content = _content(options.directory, copy) if options.content else {}
    reach = describe_reach(options.directory)
    manifest = Manifest(
        format=archive_format.FORMAT if content else archive_format.PLAIN,
        cluster_id=cluster.cluster_id,
        cluster_name=cluster.name,
        made_ms=options.clock.wall_ms(),
        version=__version__,
        restore=read_restores(options.directory).own or msgspec.UNSET,
        endpoints=options.endpoints or msgspec.UNSET,
        names=reach.names or msgspec.UNSET,
        api=reach.api or msgspec.UNSET,
    )
    text = msgspec.json.encode(manifest)
    with copy.open("rb") as database:
        digests = {
            archive_format.MANIFEST: _digest(text),
            archive_format.DATABASE: sha256_of_file(database).hexdigest(),
        }
    sealed_keys = seal(
        passphrase, msgspec.msgpack.encode(keys), archive_format.write_sums({**digests, **content})
    )
    sums = archive_format.write_sums({**digests, archive_format.KEYS: _digest(sealed_keys), **content})
    small_files = (
        (archive_format.MANIFEST, text),
        (archive_format.SUMS, sums),
        (archive_format.KEYS, sealed_keys),
    )
    out.writelines(archive_format.whole(name, data, manifest.made_ms) for name, data in small_files)
    for name in archive_format.large(content):
        _append(
            out, name, copy if name == archive_format.DATABASE else options.directory / name, manifest.made_ms
        )
    out.write(bytes(2 * archive_format.BLOCK))
    return manifest


def _append(out: BinaryIO, name: str, path: Path, made_ms: int) -> None:
    """Append a file to the archive."""
    with path.open("rb") as source:
        size = os.fstat(source.fileno()).st_size
        out.write(archive_format.header(name, size, made_ms))
        shutil.copyfileobj(source, out, 1 << 20)
        out.write(archive_format.padding(size))


def _content(directory: Path, copy: Path) -> dict[str, str]:
    """Return the digests of the files that the cluster needs, by name, except missing or damaged ones."""
    digests = {}
    for digest in sorted(needed_content(copy)):
        path = directory / archive_format.content_name(digest)
        with contextlib.suppress(OSError):
            os.utime(path)  # a new age keeps the coordinator from deleting the file during the backup
        with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
            if sha256_of_file(file).hexdigest() == digest:
                digests[archive_format.content_name(digest)] = digest
    return digests


def _digest(data: bytes) -> str:
    return sha256_hex(data)


def _keys(directory: Path) -> dict[str, bytes]:
    """Return the key files by name.

    Raises:
        SwarmletError: ``SWL-601`` when there is no cluster, ``SWL-622`` when one is missing or unreadable.
    """
    if not (directory / archive_format.DATABASE).exists():
        raise error(Code.CLUSTER_MISSING, path=str(directory))
    keys = {}
    for name in archive_format.KEY_FILES:
        try:
            keys[name] = (directory / name).read_bytes()
        except FileNotFoundError:
            if name in archive_format.NEEDED:
                raise UnfitError(
                    f"{directory / name} is missing", "restore that file from your own copy"
                ) from None
        except OSError as failure:
            detail = f"{directory / name} cannot be read: {(failure.strerror or '?').lower()}"
            raise UnfitError(
                detail, "run the command as root, or as the user that runs the coordinator"
            ) from None
    return keys


def _cluster_in(copy: Path, keys: DataKeys, directory: Path) -> ClusterRecord | None:
    try:
        return cluster_in(copy, keys)
    except SwarmletError as failure:
        if failure.code != Code.KEY_DAMAGED:
            raise
        detail = f"{directory / coordinator_paths.DATA_KEYS} and the database belong to different clusters"
        raise UnfitError(detail, "restore this cluster's file from your own copy") from None


def _data_keys(keys: dict[str, bytes], directory: Path) -> DataKeys:
    """Return the keys for the encrypted values in the database.

    A cluster that no coordinator of this version has run yet has none. Its copy is sealed with a new key,
    which is stored only in the backup.
    """
    kek = keys["secrets/kek"]
    try:
        if coordinator_paths.DATA_KEYS in keys:
            return DataKeys.from_text(keys[coordinator_paths.DATA_KEYS].decode("ascii", "replace"), kek)
        if holds_sealed(directory / archive_format.DATABASE):
            raise UnfitError(
                f"{directory / coordinator_paths.DATA_KEYS} is missing",
                "restore that file from your own copy",
            )
        new_keys = DataKeys.new()
        keys[coordinator_paths.DATA_KEYS] = new_keys.to_text(kek).encode()
    except ValueError as failure:
        detail = f"secrets/kek cannot decrypt {coordinator_paths.DATA_KEYS}: {failure}"
        raise UnfitError(detail, "restore the key files from your own copy") from None
    return new_keys


def _check_keys(keys: dict[str, bytes], cluster: ClusterRecord, directory: Path) -> None:
    """Refuse to back up keys that could not restore the cluster."""
    root, intermediate = (
        keys[name].decode("ascii", "replace") for name in ("ca/root.crt", "ca/intermediate.pem")
    )
    try:
        authority = ca.restore(Sealed(root, None, intermediate), keys["secrets/kek"], os.urandom)
    except ValueError as failure:
        detail = f"{directory}/secrets/kek cannot decrypt {directory}/ca: {failure}"
        raise UnfitError(detail, "restore the key files from your own copy") from None
    if authority.root != cluster.root:
        raise UnfitError(
            f"{directory}/ca and the database belong to different clusters",
            "restore this cluster's ca directory from your own copy",
        )


# ---- files


class UnfitError(Exception):
    """The cluster's files are unfit for a backup; the arguments are the reason and a hint."""


def _check_target(target: Path, name: str) -> None:
    if target.is_dir():
        raise UnfitError(
            "the path is a directory", f"stratoswarm cluster backup {name.rstrip('/')}/cluster-backup.tar"
        )
    if target.exists() and not stat.S_ISREG(target.stat().st_mode):
        raise UnfitError("the path is not a regular file", f"stratoswarm cluster backup - > {name}")


@contextlib.contextmanager
def _draft_directory(target: Path) -> Iterator[Path]:
    """Create a private directory beside ``target``; reuse one that a killed backup left."""
    directory = target.with_name(target.name + ".new")
    with contextlib.suppress(FileExistsError):
        directory.mkdir(mode=0o700)
    handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        try:
            fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise UnfitError(
                "another backup is being written to the same path", "wait until that backup has finished"
            ) from None
        _clear(directory)
        try:
            yield directory
        finally:
            _clear(directory)
            with contextlib.suppress(OSError):
                directory.rmdir()
    finally:
        os.close(handle)


def _clear(directory: Path) -> None:
    for name in (
        _ARCHIVE,
        archive_format.DATABASE,
        *(f"{archive_format.DATABASE}-{end}" for end in ("journal", "wal", "shm")),
    ):
        (directory / name).unlink(missing_ok=True)


@contextlib.contextmanager
def _catalogue_errors(name: str) -> Iterator[None]:
    """Convert failures into ``SWL-622``."""
    piped = name == "-"
    path_text = "on standard output" if piped else name
    kept = "the output so far is not a backup" if piped else "the previous file is unchanged"
    try:
        yield
    except UnfitError as failure:
        detail, hint = failure.args
        raise error(Code.BACKUP_UNWRITTEN, path=path_text, kept=kept, detail=detail, hint=hint) from None
    except SwarmletError as failure:
        if failure.code in {Code.USAGE, Code.CLUSTER_MISSING}:
            raise
        hint = _NEWER if failure.code == Code.STORE_NEWER else failure.next
        detail = "the disk is full" if failure.code == Code.DISK_FULL and not piped else failure.what
        raise error(Code.BACKUP_UNWRITTEN, path=path_text, kept=kept, detail=detail, hint=hint) from failure
    except OSError as failure:
        detail, hint = (failure.strerror or str(failure)).lower(), "choose a writable path"
        if failure.errno in _DISK_FULL_ERRORS:
            detail = (
                f"no space left in {tempfile.gettempdir()} or at the pipe's destination"
                if piped
                else "the disk is full"
            )
            hint = "free some space or choose another disk, then run the same command again"
        elif piped:
            hint = "check why the command that reads the pipe exited, then run the backup again"
        elif failure.errno == errno.ENOENT:
            hint = f"mkdir -p {Path(name).parent}"
        raise error(Code.BACKUP_UNWRITTEN, path=path_text, kept=kept, detail=detail, hint=hint) from failure
