"""Creates, measures and removes the private directories of process workloads. Blocks on the disk.

When the agent is root, each workload gets a user id of its own, so that workloads cannot signal, trace or
read each other (W2). The ids come from a range without accounts; an id that has an account is skipped. The
owner of a directory keeps its id over restarts of the agent. An agent that is not root cannot change users:
its workloads run as itself, and the native sandbox alone keeps them from its data.
"""
# ruff: noqa: PTH102, PTH104, PTH110, PTH116 - text all through: this is done for each workload

from __future__ import annotations

import contextlib
import errno
import os
import threading
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from zlib import crc32

from swarmlet import _native
from swarmlet.errors import Code, error
from swarmlet.model.spec import File
from swarmlet.workloads.persistence.eviction import used_below
from swarmlet.workloads.processes.accounts import Accounts
from swarmlet.workloads.processes.protected_files import coordinator_above

#: Name of the directory for temporary files in each private directory.
TEMPORARY = "tmp"
#: Suffix of a directory whose files are incomplete.
_UNFINISHED = ".new"
#: User ids for workloads: above the accounts of people, below those of packages and containers.
FIRST_UID = 47_000
UIDS = 1_000


class WorkDirs:
    """``work/<assignment id>`` under the data directory."""

    def __init__(self, root: str) -> None:
        """Use ``root``, created on first use."""
        self._root = Path(root)
        self._own_uid = os.geteuid()
        self._is_passable = False
        #: The owner of each directory, read from the disk once; several threads create directories at a time.
        self._owners: dict[str, int] | None = None
        self._owners_lock = threading.Lock()
        self._accounts = Accounts()
        #: Returns the sizes of volumes (``workloads/resources/volumes.py``).
        self.volumes: Callable[[], Mapping[str, int]] = dict
        #: Returns what containers wrote to their root file systems (``storage/layers.py``).
        self.layers: Callable[[], Mapping[str, int]] = dict
        #: Returns what processes hold open of deleted files.
        self.unnamed: Callable[[], Mapping[str, int]] = dict

    def path(self, assignment_id: str) -> Path:
        """Return the path of an assignment's directory, which may not exist."""
        return self._root / assignment_id

    def text_of(self, assignment_id: str) -> str:
        """Return :meth:`path` as text, which is much cheaper to make."""
        return f"{self._root}/{assignment_id}"

    def path_of(self, name: str) -> Path:
        """Return the path of ``name`` in the data directory."""
        return self._root.parent / name

    def make(self, assignment_id: str, files: Mapping[File, Path] | None = None) -> int | None:
        """Create an assignment's directory, with one for temporary files in it.

        Args:
            assignment_id: The assignment.
            files: The files for its first run, with the current path of each.

        Returns:
            The user (and group) id to run as, or ``None`` to run as the agent itself.

        Raises:
            SwarmletError: ``SWL-302``, the disk is full.
            OSError: The directory cannot be created for another reason.
        """
        try:
            return self._make(assignment_id, files or {})
        except OSError as failure:
            if failure.errno in {errno.ENOSPC, errno.EDQUOT}:
                raise error(Code.DISK_FULL, path=str(self._root)) from None
            raise

    def _make(self, assignment_id: str, files: Mapping[File, Path]) -> int | None:
        final = self.text_of(assignment_id)
        # A directory gets its final name only with all files in it, even if the agent ends early.
        directory = final
        if files and not os.path.exists(final):
            directory = f"{final}{_UNFINISHED}"
            self._remove(directory)  # left by an agent that ended early
        is_new = self._make_private(directory)
        temporary = f"{directory}/{TEMPORARY}"
        uid = self._owner(assignment_id, directory, is_new=is_new) if self._own_uid == 0 else None
        if uid is not None:
            # A directory that has the right owner may be on a disk that is read-only by now; it is enough to
            # run.
            if is_new:
                os.chown(directory, uid, uid, follow_symlinks=False)
            elif os.stat(directory).st_uid != uid:  # the agent ran as another user
                from swarmlet.workloads.processes.granted_links import set_owner  # noqa: PLC0415 - it is rare

                set_owner(directory, uid)
            if not self._is_passable:
                let_through(self._root.parent, self._root)
                self._is_passable = True
        if is_new or not os.path.lexists(temporary):
            os.mkdir(temporary, 0o700)
            if uid is not None:
                os.chown(temporary, uid, uid, follow_symlinks=False)
        if directory is not final:
            from swarmlet.workloads.processes.initial_files import place  # noqa: PLC0415 - it loads modules for archives

            try:
                place(files, Path(directory), uid)
            except BaseException:
                self._remove(directory)
                raise
            os.rename(directory, final)
        return uid

    def _make_private(self, directory: str) -> bool:
        """Create a directory for its owner alone unless it exists; return whether it was created."""
        try:
            os.mkdir(directory, 0o700)
        except FileExistsError:
            return False
        except FileNotFoundError:
            # Workloads may pass this directory to their own, but not list it: each directory below is 0700.
            self._root.mkdir(mode=0o711, parents=True, exist_ok=True)
            self._is_passable = False
            os.mkdir(directory, 0o700)
        return True

    def remove(self, assignment_id: str) -> bool:
        """Remove an assignment's directory with its content; return false when some files have to stay."""
        is_gone = self._remove(self.text_of(assignment_id))
        is_rest_gone = self._remove(self.text_of(f"{assignment_id}{_UNFINISHED}"))
        with self._owners_lock:
            if is_gone and self._owners is not None:
                self._owners.pop(assignment_id, None)
        return is_gone and is_rest_gone

    def _remove(self, directory: str) -> bool:
        """Remove a directory; return whether nothing of it is left."""
        if _native.remove_tree(directory):
            return True
        self._remove_what_goes(directory)
        return not os.path.lexists(directory)

    def _remove_what_goes(self, directory: str) -> None:
        import shutil  # noqa: PLC0415 - it loads compressors that an agent does not need

        with contextlib.suppress(FileNotFoundError):
            # Root needs no help, and must not change modes below a directory that a workload controls.
            shutil.rmtree(directory, onerror=_leave if self._own_uid == 0 else _open_up)

    def names(self) -> list[str]:
        """Return the names of all existing directories."""
        try:
            return [entry.name for entry in self._root.iterdir() if entry.is_dir() and not entry.is_symlink()]
        except OSError:
            return []

    def has_remains(self) -> bool:
        """Return whether processes have left directories or packages."""
        return bool(self.names()) or self.path_of("packages").exists()

    def assignments(self) -> set[str]:
        """Return the assignments that have a directory, even an incomplete one."""
        return {name.removesuffix(_UNFINISHED) for name in self.names()}

    def usage(self, *, whole: bool = False) -> dict[str, int]:
        """Return the bytes on disk of each assignment, and those of unused volumes.

        ``whole`` adds deleted files that are still open, which takes a look at every process.
        """
        unnamed = self.unnamed() if whole else {}
        sizes = {name: used_below(self.path(name)) for name in self.names()}
        for name, size in (*self.volumes().items(), *self.layers().items(), *unnamed.items()):
            sizes[name] = sizes.get(name, 0) + size
        return sizes

    def free(self) -> int:
        """Return the free bytes of the directories' file system."""
        status = os.statvfs(self._root.parent)
        return status.f_bfree * status.f_frsize

    def _owner(self, assignment_id: str, directory: str, *, is_new: bool) -> int:
        """Return the user id that owns the directory, else reserve a free id and return it."""
        with self._owners_lock:
            if self._owners is None:
                owners = {name: self._uid_of(name) for name in self.names()}
                self._owners = {name: owner for name, owner in owners.items() if owner is not None}
            uid = self._own_uid if is_new else os.stat(directory).st_uid
            if not FIRST_UID <= uid < FIRST_UID + UIDS:
                used = self._owners.values()
                uid = choose_uid(
                    assignment_id, lambda candidate: candidate in used or self._accounts.has(candidate)
                )
            self._owners[assignment_id] = uid
            return uid

    def _uid_of(self, name: str) -> int | None:
        try:
            return self.path(name).stat(follow_symlinks=False).st_uid
        except OSError:
            return None


def let_through(data_dir: str | Path, *inside: Path) -> None:
    """Let workloads pass the data directory and the directories ``inside``, without reading them.

    The same applies to a coordinator's directory around it: all files in it are for its owner alone.
    """
    # The umask limits the modes that were asked for, and an agent that was not root may have created them.
    for directory in filter(None, (*inside, Path(data_dir), coordinator_above(str(data_dir)))):
        mode = directory.stat().st_mode & 0o7777
        if not mode & 0o001:
            directory.chmod(mode | 0o011)


def choose_uid(assignment_id: str, is_taken: Callable[[int], bool]) -> int:
    """Return a user id for an assignment: always the same id, or the next free id when it is used."""
    for uid in _candidates(assignment_id):
        if not is_taken(uid):
            return uid
    # There are more workloads than ids: a shared id still separates them from the agent and from other users.
    return next(_candidates(assignment_id))


def _candidates(assignment_id: str) -> Iterator[int]:
    first = crc32(assignment_id.encode())
    return (FIRST_UID + (first + n) % UIDS for n in range(UIDS))


def _leave(_function: Callable[..., object], _path: str, _why: object) -> None:
    """Ignore a file that cannot be removed."""


def _open_up(function: Callable[..., object], path: str, _why: object) -> None:
    """Open a path that a workload closed and remove it; ignore a path that stays closed."""
    import shutil  # noqa: PLC0415 - as above

    with contextlib.suppress(OSError):
        os.chmod(os.path.dirname(path), 0o700)  # noqa: PTH101, PTH120 - text paths from rmtree
        if function is os.scandir or function is os.open:
            os.chmod(path, 0o700)  # noqa: PTH101
            shutil.rmtree(path, ignore_errors=True)
        else:
            function(path)
