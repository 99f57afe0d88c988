"""Defines the format of a backup: a tar archive of files in this order. Pure.

::

    manifest.json   the cluster, the time, and the number of this format
    SHA256SUMS      digests of all other files, for ``sha256sum -c``
    keys.sealed     every key file, encrypted with the passphrase (``key_encryption.py``)
    content/...     pushed images and the files of workloads, by digest (from format 2 on)
    cluster.db      the database

A backup without content has format 1, which earlier versions also read. A later format that adds files gets a
higher number. Readers refuse unknown formats, and file names that are not in the format.
"""

from __future__ import annotations

import re
import tarfile
from collections.abc import Mapping
from typing import Final

import msgspec

from swarmlet.model import coordinator_paths
from swarmlet.model.restores import Restore

#: The format with content, and the one without.
FORMAT: Final = 2
PLAIN: Final = 1
BLOCK: Final = tarfile.BLOCKSIZE
MANIFEST, SUMS, KEYS, DATABASE = "manifest.json", "SHA256SUMS", "keys.sealed", coordinator_paths.DATABASE
#: Most bytes that are read into memory for each file: enough for the sums of 400,000 files.
_MOST_BYTES: Final = {MANIFEST: 64 << 10, SUMS: 64 << 20, KEYS: 1 << 20}
_SMALL_FILES: Final = frozenset({MANIFEST, SUMS, KEYS, DATABASE})
#: Key files that every cluster needs, and all possible ones; the others may be missing.
NEEDED: Final = ("ca/root.crt", "ca/intermediate.pem", "secrets/kek", coordinator_paths.TOKEN_KEY)
KEY_FILES: Final = (
    *NEEDED,
    coordinator_paths.DATA_KEYS,
    "ca/root.key",
    "mesh.key",
    "node/identity/a",
    "node/identity/b",
)

_SUM: Final = re.compile(rf"([0-9a-f]{{64}})  ({coordinator_paths.CONTENT}/[0-9a-f]{{64}}|[\w.]{{1,64}})")


class UnusableError(ValueError):
    """A file cannot be restored; the message has the reason, and ``hint`` the advice."""

    def __init__(self, detail: str, hint: str = "") -> None:
        self.hint = hint or (
            "restore another copy; to check that a copy is intact, run  tar -xf FILE && sha256sum -c"
            " SHA256SUMS"
        )
        super().__init__(detail)


class Manifest(msgspec.Struct, frozen=True, kw_only=True):
    """The description of a backup; ``made_ms`` is in Unix milliseconds by the clock of its machine.

    ``restore`` is the latest restore that the cluster has been through, and ``endpoints`` are the
    addresses at which its coordinators ran during the backup. ``names`` are its advertised DNS names, and
    ``api`` is the address at which its API was open. Earlier versions ignore all four.
    """

    format: int = PLAIN
    cluster_id: str
    cluster_name: str
    made_ms: int
    version: str
    restore: Restore | msgspec.UnsetType = msgspec.UNSET
    endpoints: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    names: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    api: str | msgspec.UnsetType = msgspec.UNSET


class _Form(msgspec.Struct):
    format: int
    version: str = "a newer one"


def read_manifest(data: bytes) -> Manifest:
    """Read a manifest.

    Raises:
        UnusableError: The format is newer, or the manifest is damaged.
    """
    try:
        form = msgspec.json.decode(data, type=_Form)
        if form.format > FORMAT:
            raise UnusableError(
                f"the backup has format {form.format} (written by version {form.version[:40]}), but this"
                f" version reads only format {FORMAT}",
                "install that version or a newer one, then run the same command again",
            )
        return msgspec.json.decode(data, type=Manifest)
    except (msgspec.MsgspecError, UnicodeDecodeError):
        raise UnusableError(f"{MANIFEST} in the backup is damaged") from None


def write_sums(digests: Mapping[str, str]) -> bytes:
    """Return digests in the format of ``sha256sum``."""
    return "".join(f"{digest}  {name}\n" for name, digest in digests.items()).encode()


def read_sums(data: bytes) -> dict[str, str]:
    """Return the digest of each file, in order.

    Raises:
        UnusableError: The list is not that of a backup.
    """
    matches = [_SUM.fullmatch(line) for line in data.decode("ascii", "replace").splitlines()]
    digests = {match[2]: match[1] for match in matches if match is not None}
    names, content = tuple(digests)[:3], tuple(digests)[3:]
    has_valid_names = all(name == content_name(digests[name]) for name in content)
    # Other characters than a newline end a line too.
    if names != (MANIFEST, DATABASE, KEYS) or not has_valid_names or data != write_sums(digests):
        raise UnusableError(f"{SUMS} in the backup is damaged")
    return digests


def content_name(digest: str) -> str:
    """Return the name of an uploaded file."""
    return f"{coordinator_paths.CONTENT}/{digest}"


def large(digests: Mapping[str, str]) -> tuple[str, ...]:
    """Return the files after the keys, in order: the database is last, so that it proves a complete file."""
    return (*(name for name in digests if name not in _SMALL_FILES), DATABASE)


def header(name: str, size: int, made_ms: int) -> bytes:
    """Return the block before a file of ``size`` bytes."""
    entry = tarfile.TarInfo(name)
    entry.size, entry.mode, entry.mtime = size, 0o600, made_ms // 1000
    return entry.tobuf(tarfile.GNU_FORMAT)


def padding(size: int) -> bytes:
    """Return the padding after a file of ``size`` bytes, up to the next block."""
    return bytes(-size % BLOCK)


def whole(name: str, data: bytes, made_ms: int) -> bytes:
    """Return a small file in its form in the archive."""
    return header(name, len(data), made_ms) + data + padding(len(data))


def read_header(block: bytes, expected: str) -> int:
    """Return the size of the file after a header block.

    Raises:
        UnusableError: The block is invalid, or of another file than ``expected``, or the file is too large.
    """
    is_first = expected == MANIFEST
    try:
        entry = tarfile.TarInfo.frombuf(block, "utf-8", "replace")
    except tarfile.HeaderError:
        raise (_not_a_backup(block) if is_first else _damaged(block, expected)) from None
    if entry.name != expected or not entry.isreg():
        found_name = ascii(entry.name[:60])
        problem = (
            "the archive is not a cluster backup" if is_first else "the archive contains an unexpected file"
        )
        raise UnusableError(
            f"{problem}: {found_name}", "specify a file that was created by  stratoswarm cluster backup"
        )
    if block != header(expected, entry.size, int(entry.mtime) * 1000):
        raise _damaged(block, expected)
    if entry.size > _MOST_BYTES.get(expected, entry.size):
        raise UnusableError(f"{expected} in the backup has an invalid size of {entry.size} bytes")
    return entry.size


def _not_a_backup(block: bytes) -> UnusableError:
    if block.startswith(b"\x1f\x8b"):
        return UnusableError("the file is compressed", "gunzip -c FILE | stratoswarm cluster restore -")
    if not block or block.startswith(MANIFEST.encode()):
        return _damaged(block, MANIFEST)
    return UnusableError(
        "the file is not a cluster backup", "specify a file that was created by  stratoswarm cluster backup"
    )


def _damaged(block: bytes, expected: str) -> UnusableError:
    if not block:
        return UnusableError("the file is empty" if expected == MANIFEST else "the file is truncated")
    return UnusableError(
        "the file is truncated"
        if len(block) < BLOCK
        else f"the archive is damaged before the entry {expected}"
    )
