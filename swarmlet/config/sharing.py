"""Stores what the owner has allowed with ``swarmlet share`` and ``swarmlet privileged``. Blocks on the disk.

The file lies in the node's data directory, so no coordinator can change it. The agent reads it whenever it
needs it, so a change needs no restart.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import time
from collections.abc import Iterator
from typing import Final

import msgspec

from swarmlet.config.node_settings import Config
from swarmlet.model.folders import ListedFolder

FILE: Final = "sharing.json"
_UNFINISHED: Final = f"{FILE}.new"
_TRIES, _PAUSE_S = 500, 0.02


class Sharing(msgspec.Struct, frozen=True):
    """The shared folders of a node, and whether the cluster's administrators may have root on it."""

    folders: tuple[ListedFolder, ...] = ()
    privileged: bool = False


def stored(data_dir: str) -> Sharing:
    """Return what the commands have stored; a missing or damaged file allows nothing."""
    try:
        with open(f"{data_dir}/{FILE}", "rb") as file:  # noqa: PTH123 - pathlib costs time at every start
            return msgspec.json.decode(file.read(), type=Sharing)
    except (OSError, ValueError, msgspec.MsgspecError):
        return Sharing()


def is_stored(data_dir: str) -> bool:
    """Return whether a command has ever stored anything."""
    return os.access(f"{data_dir}/{FILE}", os.F_OK)


def in_effect(config: Config) -> Sharing:
    """Return what a node allows. Where its settings and the commands differ, the settings win."""
    kept, names = stored(config.data_dir), {folder.name for folder in config.folders}
    folders = (*config.folders, *(folder for folder in kept.folders if folder.name not in names))
    return Sharing(folders, kept.privileged if config.privileged is None else config.privileged)


@contextlib.contextmanager
def changing(data_dir: str) -> Iterator[Sharing]:
    """Yield what is stored. Other commands wait for the block, so that none undoes the change of another."""
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(
            OSError
        ):  # some file systems have no locks; :func:`store` names other faults
            folder = os.open(data_dir, os.O_DIRECTORY)
            stack.callback(os.close, folder)
            for _ in range(_TRIES):  # an agent that started on a full disk holds this lock for good
                with contextlib.suppress(BlockingIOError):
                    fcntl.flock(folder, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break
                time.sleep(_PAUSE_S)
        yield stored(data_dir)


def allow_root(data_dir: str) -> None:
    """Store the owner's consent to root access.

    Raises:
        OSError: The data directory cannot be written.
    """
    with changing(data_dir) as kept:
        store(data_dir, Sharing(kept.folders, privileged=True))


def store(data_dir: str, sharing: Sharing) -> None:
    """Replace the file. Root may be writing into the directory of another user, so no link in it is followed.

    Raises:
        OSError: The data directory cannot be written.
    """
    with contextlib.ExitStack() as stack:
        folder = os.open(data_dir, os.O_DIRECTORY)
        stack.callback(os.close, folder)
        with contextlib.suppress(FileNotFoundError):
            os.unlink(_UNFINISHED, dir_fd=folder)
        descriptor = os.open(_UNFINISHED, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=folder)
        with os.fdopen(descriptor, "wb") as file:
            file.write(msgspec.json.encode(sharing))
            file.flush()
            os.fchown(descriptor, os.fstat(folder).st_uid, -1)
            os.fsync(descriptor)
        os.replace(_UNFINISHED, FILE, src_dir_fd=folder, dst_dir_fd=folder)
        os.fsync(folder)
