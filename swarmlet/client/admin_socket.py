"""Finds the coordinator's socket for administrators."""

from __future__ import annotations

import argparse
import contextlib
import errno
import os
import stat

from swarmlet.cli.settings import load_cluster_settings
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model import places


def socket_path(args: argparse.Namespace) -> str:
    """Return the socket of the coordinator that the arguments name.

    Raises:
        SwarmletError: ``SWL-301`` when the data directory is no directory.
    """
    directory = load_cluster_settings(args).config.data_dir
    check_directory(directory)
    return socket_of(directory)


def check_directory(path: str) -> None:
    """Refuse a data directory that is no directory; accept a missing one like an empty one.

    Raises:
        SwarmletError: ``SWL-301``.
    """
    try:
        mode = os.stat(path).st_mode  # noqa: PTH116
    except NotADirectoryError as failure:
        raise error(Code.DATA_DIR_UNWRITABLE, path=path, detail=failure.strerror or "?") from None
    except OSError:
        return  # the command that uses it reports the failure
    if not stat.S_ISDIR(mode):
        raise error(Code.DATA_DIR_UNWRITABLE, path=path, detail=os.strerror(errno.ENOTDIR))


def socket_of(directory: str) -> str:
    """Return the socket of the coordinator with this data directory."""
    real = os.path.realpath(directory)
    try:
        owner = os.stat(real).st_uid  # noqa: PTH116
    except OSError:
        owner = os.geteuid()
    return places.admin_socket(real, owner)


def end_of(directory: str) -> SwarmletError | None:
    """Return the failure that ended the coordinator of a directory for good, if there is one."""
    if not os.path.exists(f"{directory}/{places.ENDED}"):  # noqa: PTH110 - commands start faster without pathlib
        return None
    from pathlib import Path  # noqa: PLC0415 - only when no coordinator answers

    from swarmlet.coordinator.host.ended import read_end  # noqa: PLC0415 - as above

    return read_end(Path(directory))


def with_end(failure: SwarmletError, args: argparse.Namespace) -> SwarmletError | None:
    """Return the failure to reach this machine's coordinator with the reason, if that one ended for good."""
    with contextlib.suppress(SwarmletError):
        directory, socket = load_cluster_settings(args).config.data_dir, failure.fields["path"]
        if socket_of(directory) == socket and (end := end_of(directory)):
            detail = f"it ended because {end.what} ({end.code})"
            return error(Code.COORDINATOR_NOT_RUNNING, path=socket, detail=detail, instead=end.next)
    return None
