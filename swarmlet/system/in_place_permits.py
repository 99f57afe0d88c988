"""Reads and writes the permits to mount paths of this machine in place. Blocks on the disk.

A permit is a file in a node's data directory, so no coordinator and no user elsewhere can give one. It is
named after its path, and holds the project that the path lies in.
"""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import Final

from swarmlet.model import coordinator_paths
from swarmlet.model.digest import sha256_hex
from swarmlet.model.folders import why_closed
from swarmlet.model.paths import is_in

_PERMITS: Final = "in-place"
#: Files by which a data directory of a coordinator or a node is known.
_MARKS: Final = (coordinator_paths.LOCK, coordinator_paths.AGENT_SOCKET, "volumes-known")


def why_refused(source: str, project: str, node_dir: str) -> str:
    """Return why the node of ``stratoswarm up`` may not mount a path that has no links; else nothing."""
    if source != os.path.normpath(source) or not is_in(source, project):
        return f"the path is outside the project {project}"
    near = [Path(source), *Path(source).parents]
    with contextlib.suppress(OSError), os.scandir(source) as entries:
        near += (Path(entry) for entry in entries if entry.is_dir(follow_symlinks=False))
    others = (str(place) for place in near if any(os.path.lexists(place / mark) for mark in _MARKS))
    sockets = map(coordinator_paths.short_directory, {0, os.geteuid()})
    return why_closed(
        source, map(os.path.realpath, (node_dir, str(Path(node_dir).parent), *others, *sockets))
    )


def project_of(source: str, node_dir: str) -> str:
    """Return the project for which a path is permitted; empty if it is not."""
    try:
        return os.fsdecode(Path(node_dir, _PERMITS, _name(source)).read_bytes())
    except OSError:
        return ""


def permit(source: str, project: str, node_dir: str) -> None:
    """Permit a path. Root may be writing into the directory of another user, so no link is followed.

    Raises:
        OSError: The data directory cannot be written.
    """
    if project_of(source, node_dir) == project:
        return
    with contextlib.ExitStack() as stack:
        node = os.open(node_dir, os.O_DIRECTORY | os.O_NOFOLLOW)
        stack.callback(os.close, node)
        with contextlib.suppress(FileExistsError):
            os.mkdir(_PERMITS, 0o700, dir_fd=node)
        folder = os.open(_PERMITS, os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=node)
        stack.callback(os.close, folder)
        with contextlib.suppress(FileNotFoundError):
            os.unlink(_name(source), dir_fd=folder)
        file = os.open(_name(source), os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=folder)
        stack.callback(os.close, file)
        os.write(file, os.fsencode(project))
        for made in (file, folder):
            os.fchown(made, os.fstat(node).st_uid, -1)
            os.fsync(made)
        os.fsync(node)


def _name(source: str) -> str:
    return sha256_hex(os.fsencode(source))
