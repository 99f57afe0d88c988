"""Reads and writes the descriptions of this node's volumes. Blocks on the disk.

Each description lies in the directory of its volume, and once more apart from all volumes. So the node still
knows a volume whose directory was deleted, or whose disk is not mounted.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

import msgspec

from swarmlet import decoding
from swarmlet.model.volumes import Kept, Key, Verified
from swarmlet.system import private_files

_ABOUT: Final = "about"
_DEPLOYED: Final = "deployed"


class About(msgspec.Struct, frozen=True, omit_defaults=True):
    """The description of a volume: its last use by a replica, its name in the engine, and ``held``.

    It is held while it belongs to a container that did not begin as root, as all did before ``held`` came.
    While it is ``empty``, no replica could write to it, and its first content may be there in part; once that
    is whole, replicas can ``read`` it. A ``marked`` directory has an attribute that one made anew lacks.
    An ``expected`` volume is known only from a backup of the cluster, and has not been found here yet.
    One with a ``folder`` only says that its replica keeps data in the host folder with that path.
    """

    used_ms: int = 0
    engine: str = ""
    held: bool = True
    empty: bool = False
    read: bool = False
    backed_up_ms: int = 0
    marked: bool = False
    verified: Verified | None = None
    expected: bool = False
    folder: str = ""

    @property
    def has_data(self) -> bool:
        """Whether a replica may have written to a volume that this node stores."""
        return bool(self.used_ms) and not (self.empty or self.folder)


class Notes:
    """The descriptions of the volumes in ``root``, which is ``volumes/CLUSTER`` in the data directory."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._apart = _apart(root)

    def read(self) -> dict[Key, About]:
        """Return all descriptions; one that is missing or damaged is written again at the next use."""
        known = {key: _read(self._apart / name) for key, name in _listed(self._apart)}
        for key, name in _listed(self._root):
            about = _read(self._root / name / _ABOUT)
            if about is not None and about != known.get(key):  # an earlier version wrote it
                self._write_apart(key, about)
            known[key] = about or known.get(key)
        return {key: about or About() for key, about in known.items()}

    def write(self, key: Key, about: About, *, sync: bool) -> None:
        """Replace a description; with ``sync`` a power cut cannot bring the earlier one back.

        Raises:
            OSError: The directory of the volume cannot be written.
        """
        _replace(self._root / directory_name(key) / _ABOUT, msgspec.json.encode(about), sync=sync)
        self._write_apart(key, about)

    def expect(self, volumes: Iterable[Kept]) -> None:
        """Describe the volumes of a node whose identity came without them, so that none starts empty.

        Raises:
            OSError: The data directory cannot be written.
        """
        for one in volumes:
            about = About(
                one.used_ms,
                backed_up_ms=one.backed_up_ms,
                verified=one.verified or None,
                expected=not one.folder,
                folder=one.folder or "",
            )
            self._replace_apart(one.key, about, sync=True)

    def deployed(self, key: Key) -> bytes:
        """Return the note of a volume that follows a folder (``resources/folder_merge.py``), if any."""
        try:
            return (self._root / directory_name(key) / _DEPLOYED).read_bytes()
        except OSError:
            return b""

    def write_deployed(self, key: Key, note: bytes) -> None:
        """Replace that note; fails as :meth:`write`."""
        if note != self.deployed(key):
            _replace(self._root / directory_name(key) / _DEPLOYED, note, sync=True)

    def forget(self, key: Key) -> None:
        """Remove the description that lies apart; the other one goes with the directory of its volume."""
        with contextlib.suppress(OSError):
            (self._apart / directory_name(key)).unlink()

    def _write_apart(self, key: Key, about: About) -> None:
        with contextlib.suppress(OSError):  # a full disk must not stop a replica that has its volume
            self._replace_apart(key, about, sync=False)

    def _replace_apart(self, key: Key, about: About, *, sync: bool) -> None:
        self._apart.parent.mkdir(mode=0o700, exist_ok=True)
        self._apart.mkdir(exist_ok=True)
        _replace(self._apart / directory_name(key), msgspec.json.encode(about), sync=sync)


def volumes_root(data_dir: str | Path, cluster_id: str) -> Path:
    """Return the directory of the volumes that a node has for a cluster."""
    return Path(data_dir, "volumes", cluster_id)


def has_volumes(root: Path) -> bool:
    """Return whether :meth:`Notes.read` would find a volume, even a lost one."""
    return any(_listed(root)) or any(_listed(_apart(root)))


def _apart(root: Path) -> Path:
    return Path(f"{root.parent}-known", root.name)


def directory_name(key: Key) -> str:
    """Return the name of a volume's directory; names of workloads have no dots."""
    workload, replica, name = key
    return f"{workload}.{replica}.{name}"


def _listed(directory: Path) -> Iterator[tuple[Key, str]]:
    """Yield the entries of a directory that are named after volumes."""
    try:
        entries = sorted(os.listdir(directory))  # noqa: PTH208 - names are all that is wanted
    except OSError:
        return
    for entry in entries:
        workload, _, rest = entry.partition(".")
        replica, _, name = rest.partition(".")
        if workload and name and replica.isdecimal():
            yield (workload, int(replica), name), entry


def _read(path: Path) -> About | None:
    try:
        return decoding.from_json(path.read_bytes(), About)
    except (OSError, msgspec.MsgspecError, UnicodeDecodeError):
        return None


def _replace(path: Path, data: bytes, *, sync: bool) -> None:
    new = path.with_name(f".{path.name}.new")
    with new.open("wb") as file:
        file.write(data)
        if sync:
            file.flush()
            os.fsync(file.fileno())
    new.replace(path)
    if sync:
        private_files.sync(path.parent)
