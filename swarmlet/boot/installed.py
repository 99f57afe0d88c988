"""Finds the clusters and nodes that this machine has already, whoever started them and wherever."""

from __future__ import annotations

import contextlib
import os
import pwd
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.boot.optional_files import text_of
from swarmlet.boot.service import AGENT
from swarmlet.config import service_settings
from swarmlet.model import coordinator_paths
from swarmlet.system.dynamic_user import is_private
from swarmlet.system.path_access import nearest

_LOCKS: Final = {"swarmlet": "agent.lock", "stratoswarm": coordinator_paths.LOCK}
#: The users of people; those above are systemd's own.
_PEOPLE: Final = range(1000, 60_000)


class Found(NamedTuple):
    """A data directory, and the user whose node or cluster it holds."""

    directory: str
    uid: int


def has_data(program: str, directory: str) -> bool:
    """Return whether a directory visibly holds a node, or what ``stratoswarm up`` would start."""
    if program != AGENT:
        return is_cluster(directory) or has_data(AGENT, f"{directory}/node")
    slots = (f"{directory}/{coordinator_paths.IDENTITY}/{slot}" for slot in "ab")
    return any(map(os.path.exists, slots)) and not is_cluster(directory)


def is_cluster(directory: str) -> bool:
    """Return whether a directory visibly is that of a coordinator."""
    return os.path.exists(f"{directory}/{coordinator_paths.DATABASE}")  # noqa: PTH110 - false for a closed directory


def cluster_of(directory: str) -> str | None:
    """Return the directory of the cluster whose ``up`` runs the node in ``directory``, if there is one."""
    above, _, name = directory.rpartition("/")
    return above if name == "node" and is_cluster(above) else None


def owner_of(directory: str) -> int:
    """Return the person who owns a directory; root stands for all users of the system."""
    with contextlib.suppress(OSError):
        uid = Path(directory).stat().st_uid
        if uid in _PEOPLE or uid == os.geteuid():
            with contextlib.suppress(KeyError):
                return pwd.getpwuid(uid).pw_uid
    return 0


def find(program: str) -> list[Found]:
    """Return the data directories of ``program`` on this machine: those in use first, then the usual ones.

    A user other than root sees only those of root, and their own.
    """
    directories = [*_in_use(program), *_usual(program)]
    found = {
        os.path.realpath(directory): Found(directory, owner_of(directory))
        for directory in reversed(directories)
        if has_data(program, directory) or _is_closed(program, directory)
    }
    return sorted(found.values(), key=lambda one: directories.index(one.directory))


def _is_closed(program: str, directory: str) -> bool:
    """Return whether this is root's directory, and this user cannot look into it."""
    if directory != _of_root(program) or os.access(directory, os.X_OK):
        return False
    return os.path.lexists(directory) or not os.access(nearest(directory), os.X_OK)


def _stored(program: str, home: str | None) -> str | None:
    name = "SWARM_DATA_DIR" if program == AGENT else "STRATOSWARM_DATA_DIR"
    return service_settings.read(program, home).get(name)


def _of_root(program: str) -> str:
    return _stored(program, None) or f"/var/lib/{program}"


def _usual(program: str) -> Iterator[str]:
    yield _of_root(program)
    for user in pwd.getpwall():
        if user.pw_uid in _PEOPLE:
            yield _stored(program, user.pw_dir) or f"{user.pw_dir}/.local/state/{program}"


def _in_use(program: str) -> Iterator[str]:
    """Yield the directories whose lock a process of this machine holds."""
    for pid in dict.fromkeys(pid for pid, _inode in _locks()):
        words = arguments_of(pid)
        candidates = [words[at + 1] for at, word in enumerate(words[:-1]) if word == "--data-dir"]
        with contextlib.suppress(OSError):  # only root may see the files of an agent
            files = [os.path.realpath(link) for link in Path(f"/proc/{pid}/fd").iterdir()]
            candidates += [str(Path(file).parent) for file in files if Path(file).name == _LOCKS[program]]
        yield from (path for path in candidates if path.startswith("/") and holder(program, path) == pid)


def lock_of(program: str, directory: str) -> Path:
    """Return the file that the agent or the coordinator of a directory writes at its start, and locks."""
    return Path(directory, _LOCKS[program])


def holder(program: str, directory: str) -> int | None:
    """Return the process of the agent or the coordinator that uses a directory."""
    lock = lock_of(program, directory)
    try:
        held = (int(lock.read_bytes()), lock.stat().st_ino)
    except (OSError, ValueError):
        return None
    return held[0] if held in _locks() else None


def _locks() -> list[tuple[int, int]]:
    """Return process and inode of each lock on a whole file (proc(5))."""
    rows = (line.split() for line in text_of(Path("/proc/locks")).splitlines())
    return [(int(row[4]), int(row[5].rpartition(":")[2])) for row in rows if row[1] == "FLOCK"]


def arguments_of(pid: int) -> list[str]:
    """Return the command line of a process; nothing when it has ended."""
    return text_of(Path(f"/proc/{pid}/cmdline")).split("\0")[:-1]


def environment_of(pid: int) -> dict[str, str]:
    """Return the variables with which a process was started, if this user may read them."""
    entries = text_of(Path(f"/proc/{pid}/environ")).split("\0")
    return dict(entry.partition("=")[::2] for entry in entries if entry)


def take_back(directory: str) -> None:
    """Give root the files of a stopped service that systemd ran as a user of its own.

    Identity and journal are read only by their owner. systemd gives all back at the next start.
    """
    real = os.path.realpath(directory)
    if not is_private(real) or not Path(real).is_dir() or any(holder(program, real) for program in _LOCKS):
        return
    for _path, _names, files, handle in os.fwalk(real, topdown=False):
        for name in files:
            os.chown(name, 0, 0, dir_fd=handle, follow_symlinks=False)
        os.fchown(handle, 0, 0)
