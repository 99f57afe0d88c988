"""Remembers the disk of each lent folder, and reads ``/etc/fstab``; ``model/disks.py`` has the rules."""

from __future__ import annotations

import contextlib
import os
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from swarmlet.model.disks import attached_at, fstab_points, is_away, unmounted
from swarmlet.model.folders import FoundFolder, ListedFolder
from swarmlet.model.mounts import Mount
from swarmlet.system import private_files

#: The directory of the data directory with a file for each folder, which has the mount point of its disk.
KNOWN: Final = "folders-known"
FSTAB: Final = "/etc/fstab"


def missing_disk(
    folder: ListedFolder, path: str, mounts: Sequence[Mount], data_dir: str
) -> FoundFolder | None:
    """Return the trouble of a folder with the real ``path`` whose disk is not mounted; else ``None``."""
    mark = Path(data_dir, KNOWN, folder.name)
    known = _read(mark).removesuffix("\n")
    listed = unmounted(mounts, path, map(os.path.realpath, fstab_points(_read(Path(FSTAB)))))
    ways = [f"remove it from {FSTAB}"] if listed else []
    if was_there := known.startswith("/") and bool(mounts) and is_away(mounts, path, known):
        ways.append(f"run  rm {shlex.quote(str(mark))}")
    if not ways:
        return None
    trouble = f"the disk that holds {folder.path} is not mounted at {known if was_there else listed}"
    return FoundFolder(
        trouble, f"mount the disk; if the disk is gone permanently, {' and '.join(ways)}", is_away=True
    )


def remember_disk(folder: ListedFolder, path: str, mounts: Sequence[Mount], data_dir: str) -> None:
    """Record the disk of a usable folder with the real ``path``, unless that is the system's or known."""
    mark, point = Path(data_dir, KNOWN, folder.name), attached_at(mounts, path)
    if point != "/" and _read(mark) != f"{point}\n":
        with contextlib.suppress(OSError):  # the next look tries again
            mark.parent.mkdir(exist_ok=True)
            private_files.save(mark, os.fsencode(f"{point}\n"))


def _read(path: Path) -> str:
    try:
        return os.fsdecode(path.read_bytes())
    except OSError:
        return ""
