"""Lays out the sent files as they are in the client's project, and sets the client's time zone.

Dask's workers get this file too, so it imports nothing of Swarmlet.
"""

# ruff: noqa: PTH100, PTH103, PTH110, PTH113, PTH123, PTH208, PTH211 - pathlib is slow to import

from __future__ import annotations

import contextlib
import os
import sys
import time
from collections.abc import Iterable, Mapping
from typing import Final

#: The folder in a worker's directory that stands for the top of the project.
TREE: Final = ".project"
#: Whether the user has chosen a time zone for the workers, with ``env``.
_HAS_ZONE: Final = "TZ" in os.environ


def arrange(places: Mapping[str, str], start: str, import_folders: Iterable[str]) -> None:
    """Move files from the current directory into :data:`TREE`, unless an earlier process has.

    Args:
        places: The path of each file or folder in the project, with the name under which it was sent.
        start: The client's current directory in the project. It gets a link to each file by that name.
        import_folders: The folders of the project that modules are imported from.
    """
    tree = os.path.abspath(TREE)
    for path, name in sorted(places.items()):
        if os.path.exists(name) and not os.path.exists(place := f"{tree}/{path}"):
            os.renames(name, place)
            os.symlink(place, name)
    os.makedirs(f"{tree}/{start}", exist_ok=True)
    for name in set(os.listdir()) - {TREE}:
        with contextlib.suppress(FileExistsError):
            os.symlink(os.path.abspath(name), f"{tree}/{start}/{name}")
    sys.path[:0] = (os.path.normpath(f"{tree}/{folder}") for folder in import_folders)


def use_zone(name: str, file: bytes) -> None:
    """Use the client's time zone: by its name if the node knows that, else from a copy of its file."""
    if not name or _HAS_ZONE:
        return
    if file and not os.path.isfile(f"/usr/share/zoneinfo/{name}"):
        name = os.path.abspath(f".zone-{hash(file):x}")
        with contextlib.suppress(FileExistsError), open(name, "xb") as copy:
            copy.write(file)
    os.environ["TZ"] = name
    time.tzset()
