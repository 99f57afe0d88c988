"""Opens the file that holds a join token (T11).

Native code reads the token from the descriptor, so that its text never becomes a Python string. Docker and
Kubernetes secrets are symbolic links and readable by all, so links are followed and a file that others can
read causes only a warning. A file that others can *write* is refused, since its writer chooses the cluster.
"""

from __future__ import annotations

import os
import stat
from typing import NamedTuple

from swarmlet.config.parse import looks_secret, redacted
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.system.permissions import mounted
from swarmlet.system.similar_names import similar_file


class Verdict(NamedTuple):
    """The consequences of a token file's mode."""

    refused: bool = False
    unusable: str = ""
    warning: str = ""


class TokenFile(NamedTuple):
    """An open token file. The caller closes ``fd``."""

    fd: int
    warnings: tuple[str, ...]


def judge_mode(mode: int) -> Verdict:
    """Check ``st_mode``. Pipes and terminals pass, since their permissions mean nothing."""
    if stat.S_ISFIFO(mode) or stat.S_ISCHR(mode) or stat.S_ISSOCK(mode):
        return Verdict()
    if not stat.S_ISREG(mode):
        return Verdict(unusable="it is a directory" if stat.S_ISDIR(mode) else "it is not a file")
    if mode & (stat.S_IWGRP | stat.S_IWOTH):
        return Verdict(refused=True)
    if mode & (stat.S_IRGRP | stat.S_IROTH):
        return Verdict(warning="can be read by other users")
    return Verdict()


def open_token_file(path: str) -> TokenFile:
    """Open ``path`` (``-`` is standard input) for the native token reader.

    Raises:
        LocalError: ``SWL-113`` or ``SWL-125`` when others can write the file, ``SWL-114`` when it cannot be
            read.
    """
    if path == "-":
        return TokenFile(os.dup(0), ())
    if looks_secret(path):
        # An error with the path would put the token into logs (T11).
        raise error(
            Code.TOKEN_UNREADABLE,
            path=redacted(path),
            detail="this is the token itself, not the path of a file",
        )
    path = os.path.expanduser(path)  # noqa: PTH111 - a shell leaves the ~ in --token-file=~/FILE
    try:
        # Non-blocking, so that a named pipe without a writer is an empty token rather than an endless wait.
        fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NOCTTY | os.O_NONBLOCK)
    except (OSError, ValueError) as fault:
        similar = similar_file(path) if isinstance(fault, FileNotFoundError) else None
        detail = (getattr(fault, "strerror", None) or str(fault)).lower()
        raise error(
            Code.TOKEN_UNREADABLE,
            path=path,
            detail=f"{detail}; did you mean {similar}?" if similar else detail,
        ) from None
    verdict = judge_mode(os.fstat(fd).st_mode)
    if verdict.refused or verdict.unusable:
        os.close(fd)
        raise (
            _writable(path)
            if verdict.refused
            else error(Code.TOKEN_UNREADABLE, path=path, detail=verdict.unusable)
        )
    os.set_blocking(fd, True)
    warning = f"the token file {path} {verdict.warning}; to fix that: chmod go-r {path}"
    return TokenFile(fd, (warning,) if verdict.warning else ())


def _writable(path: str) -> SwarmletError:
    """Return the error for a file that others can write, with the fix for its file system."""
    mount = mounted(path)
    if mount is not None and mount.is_without_modes:
        return error(Code.TOKEN_FILE_PLACE, path=path, system=str(mount))
    return error(Code.TOKEN_FILE_PERMISSIONS, path=path)
