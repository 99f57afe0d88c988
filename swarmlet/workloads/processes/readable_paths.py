"""Lists what a process may read: system directories, its command's own files, and lent directories.

Everything else is closed: homes, other workloads, coordinators, disks. The kernel accepts such a list but no
exceptions from it (Landlock), so a directory with a closed entry is replaced by its other entries. The
workload's own directory is added elsewhere.

Where Landlock cannot close them, mounts hide the same paths from a process of the agent's own user.
"""
# ruff: noqa: PTH110, PTH112, PTH115, PTH118, PTH120 - text all through: this is done for each workload

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from itertools import islice

from swarmlet.system import installation
from swarmlet.workloads import programs
from swarmlet.workloads.processes import protected_files

#: Directories that all users of a machine may read. Links are followed; missing paths are ignored.
SYSTEM = (
    "/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/libx32", "/opt", "/snap",
    "/nix", "/gnu/store",
    "/etc", "/proc", "/sys",
    # These may be links to anywhere; WSL has the first below /mnt.
    "/etc/resolv.conf", "/etc/localtime", "/etc/ssl/certs",
    # Certificates of openSUSE, and the cache of fonts.
    "/var/lib/ca-certificates", "/var/cache/fontconfig",
    # Lists of installed packages.
    "/var/lib/dpkg", "/var/lib/apt", "/var/cache/apt", "/var/lib/rpm", "/var/lib/pacman",
    # Directories and not the files in them, which are replaced while a workload runs: the resolution of
    # names, and data about devices.
    "/run/systemd/resolve", "/run/systemd/userdb", "/run/resolvconf", "/run/NetworkManager", "/run/connman",
    "/run/netconfig", "/run/udev",
    # The sockets that answer for names of hosts and users.
    "/run/avahi-daemon", "/run/nscd", "/var/lib/sss/pipes", "/var/lib/sss/mc",
)  # fmt: skip
#: Links that programs expect on the way to those directories.
_USUAL_LINKS = ("/etc/resolv.conf", "/var/run")
#: Directories where administrators link programs that lie elsewhere.
_LINKED = ("/usr/local/bin", "/usr/local/sbin", "/etc/alternatives", "/opt")
#: System directories where users may have private files.
_MIXED = ("/opt", "/usr/local", "/etc")
#: Seconds until the machine is searched again.
LOOK_S = 60.0
#: Seconds that the files of a program are cached: one array of tasks starts it many times.
_SAME_S = 1.0
#: A directory with more names than this beside a closed one is closed too.
_NAMES = 4_096


class Readable:
    """Lists what workloads may read on this machine. For one thread at a time."""

    def __init__(
        self, data_dir: str, lent_paths: Sequence[str], hidden: Sequence[str], now: Callable[[], float]
    ) -> None:
        """Close ``data_dir`` and the files ``hidden``; the owner lends ``lent_paths``."""
        self._data_dir = data_dir
        self._lent_paths = lent_paths
        self._hidden = hidden
        self._now = now
        self._until = 0.0
        self._files: tuple[str, ...] = ()
        self._closed: tuple[str, ...] = ()
        self._open: tuple[str, ...] = ()
        #: The paths without links in which a process may use only what :meth:`paths_for` returns.
        self.private: tuple[str, ...] = ()
        #: The last request, the end of its cache time, and all paths that its command may read.
        self._last: tuple[tuple[object, ...], float, tuple[str, ...]] = ((), 0.0, ())

    def paths_for(self, command: Sequence[str], path: str) -> tuple[str, ...]:
        """Return the paths that ``command`` may read; search for its program in ``path``."""
        files, now = protected_files.files_of(self._hidden), self._now()
        request = (path, files, *command)
        last_request, until, paths = self._last
        if request == last_request and now < until:
            return paths
        if now >= self._until or files != self._files:
            self._look(files)
            self._files, self._until = files, self._now() + LOOK_S
        paths = (*self._open, *self._not_open_yet(programs.files_of(command, path)))
        self._last = request, now + _SAME_S, paths
        return paths

    def list_names(self, command: Sequence[str], path: str) -> tuple[str, ...]:
        """Return the names by which ``command`` may use its files; they may lead over links."""
        return (*_USUAL_LINKS, *self._lent_paths, sys.executable, *programs.files_of(command, path))

    def _look(self, files: Sequence[str]) -> None:
        # An agent that is root gives each workload a user of its own, who owns no file here.
        owner = os.geteuid() or None
        closed = {"/dev", *files, *protected_files.known(self._data_dir, owner)}
        closed.update(path for place in self._lent_paths for path in protected_files.found_in(place))
        self._closed = tuple(map(os.path.realpath, closed))
        own = {path for place in _MIXED for path in protected_files.found_in(os.path.realpath(place), owner)}
        self._open = _outermost(part for place in SYSTEM for part in without(place, {*self._closed, *own}))
        if owner is not None:
            others = (entry.path for entry in _entries("/") if entry.is_dir(follow_symlinks=False))
            self.private = _outermost({*others, *self._closed, *own} - {*SYSTEM, "/dev"})
        # Directories that the owner lends, and this agent's own program, may belong to the agent's user.
        further = (*self._lent_paths, *programs.files_of([sys.executable], ""), *_linked(self._open))
        self._open = _outermost((*self._open, *self._not_open_yet(further)))
        if installation.is_update():  # its interpreter is in the data directory
            self._open = _outermost((*self._open, sys.prefix))

    def _not_open_yet(self, places: Iterable[str]) -> Iterator[str]:
        """Yield the parts of ``places`` that may be opened and are not open yet."""
        for place in places:
            if not programs.is_within(place, self._open):
                yield from (
                    path for path in without(place, self._closed) if not programs.is_within(path, self._open)
                )


def without(place: str, closed: Collection[str]) -> Iterator[str]:
    """Yield the paths that make up ``place`` without the paths in ``closed``; nothing if it is missing.

    Args:
        place: A file or directory; a link is followed.
        closed: Paths without links.
    """
    if os.path.exists(place):
        real = os.path.realpath(place)
        if real != "/" and not programs.is_within(real, closed):
            yield from _rest(real, closed)


def _rest(place: str, closed: Collection[str]) -> Iterator[str]:
    if not any(path.startswith(f"{place}/") for path in closed):
        yield place
        return
    entries = _entries(place)
    for entry in entries if len(entries) <= _NAMES else ():
        if entry.path not in closed and not entry.is_symlink():
            yield from _rest(entry.path, closed)


def _entries(directory: str) -> list[os.DirEntry[str]]:
    try:
        with os.scandir(directory) as entries:
            return list(islice(entries, _NAMES + 1))
    except OSError:
        return []


def _linked(covered: Sequence[str]) -> Iterator[str]:
    """Yield the files of programs outside ``covered`` that links in system directories lead to."""
    for link in (entry.path for place in _LINKED for entry in _entries(place) if entry.is_symlink()):
        try:
            destination = os.path.join(os.path.dirname(link), os.readlink(link))
        except OSError:  # it has just been removed
            continue
        if not programs.is_within(os.path.normpath(destination), covered):
            target = os.path.realpath(link)
            yield from programs.installation_parts(f"{target}/bin/" if os.path.isdir(target) else target)


def _outermost(places: Iterable[str]) -> tuple[str, ...]:
    """Return ``places`` without those that lie in another one."""
    outermost: list[str] = []
    for place in sorted(places, key=lambda path: path.split("/")):
        if not outermost or not programs.is_within(place, outermost[-1:]):
            outermost.append(place)
    return tuple(outermost)
