"""Finds files on this machine that no workload may read, wherever they are. Reads the disk, changes nothing.

Data directories of coordinators and agents hold the cluster's keys, join tokens, identities and the files of
other workloads. An agent that is not root runs its workloads as its own user, who may own all these
directories.
"""
# ruff: noqa: PTH100, PTH110, PTH113, PTH118 - text all through: this is done for each workload

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from itertools import islice
from pathlib import Path

from swarmlet.model import coordinator_paths

#: Default data directories of coordinators and agents; ``~`` is the user's home.
USUAL = (
    "/data", "/var/lib/stratoswarm", "/var/lib/swarmlet",
    "~/.local/state/stratoswarm", "~/.local/state/swarmlet",
)  # fmt: skip
#: Secrets in directories that are otherwise open to all: a user may be in a group that reads them.
GUARDED = ("/etc/shadow", "/etc/gshadow", "/etc/ssl/private")
#: Limits of the search below a directory: its depth, its number of directories, and the names read of each.
_DEPTH = 3
_DIRECTORIES = 2_000
_NAMES = 4_096


def coordinator_above(data_dir: str) -> Path | None:
    """Return the directory around ``data_dir`` if it is a coordinator's, as with ``stratoswarm up``."""
    above = Path(os.path.abspath(data_dir)).parent
    return above if (above / coordinator_paths.DATABASE).exists() else None


def files_of(paths: Iterable[str]) -> tuple[str, ...]:
    """Return those of ``paths`` that are files now, as absolute paths; a pipe cannot be read twice.

    Each start checks this again: such a file may be written, and removed, while the agent runs.
    """
    return tuple(os.path.abspath(path) for path in paths if os.path.isfile(path))


def known(data_dir: str, owner: int | None) -> Iterator[str]:
    """Yield the closed paths that need no search.

    Args:
        data_dir: The agent's own data directory.
        owner: The user that workloads run as, if it is the agent's own.
    """
    yield data_dir
    above = coordinator_above(data_dir)
    if above is not None:
        yield str(above)
    yield from filter(is_data, map(os.path.expanduser, USUAL))
    if owner is not None:
        yield from (place for place in GUARDED if os.access(place, os.R_OK))


def found_in(root: str, owner: int | None = None) -> Iterator[str]:
    """Yield the data directories of coordinators and agents in ``root``, and all that belongs to ``owner``.

    A file of ``owner`` among the system's directories is private to that user.
    """
    pending = [(root, 0)]
    for directory, depth in pending:  # the list grows meanwhile, so that near directories come first
        try:
            with os.scandir(directory) as entries:
                inside = {entry.name: entry for entry in islice(entries, _NAMES)}
        except OSError:
            continue
        if (coordinator_paths.DATABASE in inside or coordinator_paths.IDENTITY in inside) and is_data(
            directory
        ):
            yield directory
            continue
        for entry in inside.values():
            if _belongs(entry, owner):
                yield entry.path
            elif depth < _DEPTH and len(pending) < _DIRECTORIES and entry.is_dir(follow_symlinks=False):
                pending.append((entry.path, depth + 1))


def is_data(directory: str) -> bool:
    """Return whether ``directory`` visibly is the data directory of a coordinator or an agent."""
    signs = (coordinator_paths.DATABASE, f"{coordinator_paths.IDENTITY}/a", f"{coordinator_paths.IDENTITY}/b")
    return any(os.path.exists(os.path.join(directory, sign)) for sign in signs)


def _belongs(entry: os.DirEntry[str], owner: int | None) -> bool:
    try:
        return owner is not None and entry.stat(follow_symlinks=False).st_uid == owner
    except OSError:
        return False
