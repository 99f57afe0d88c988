"""Finds out which project a folder is, so that the cluster can tell two projects of one name apart."""

from __future__ import annotations

import re
import socket
import subprocess
from pathlib import Path
from typing import Final

from swarmlet.model.requests import AppSource

#: The host and path of a Git remote in either notation: ``ssh://git@host:22/path`` or ``git@host:path``.
_REMOTE: Final = re.compile(r"(?:[\w+]+://(?:.*@)?([^/:]+)(?::\d*)?/|(?:[^/]*@)?([^/:]+):(?!//))([^?#]*)")


def find_source(folder: Path) -> AppSource:
    """Return the source of the project in a folder."""
    remote = _ask_git(folder, "ls-remote", "--get-url")  # reads only the configuration
    repository = remote and name_repository(remote, _ask_git(folder, "rev-parse", "--show-prefix"))
    path = str(folder.resolve()).encode(errors="replace").decode()
    return AppSource(f"{socket.gethostname()}:{path}", repository)


def name_repository(remote: str, prefix: str) -> str:
    """Return one name for all URLs of a Git remote, without any login; a local remote has none.

    Args:
        remote: The URL of the remote.
        prefix: The project's folder within the repository.
    """
    if (parts := _REMOTE.match(remote)) is None:
        return ""
    path = parts[3].strip("/").removesuffix(".git")
    return f"{parts[1] or parts[2]}/{path}".lower() + f"/{prefix}".rstrip("/")


def _ask_git(folder: Path, *words: str) -> str:
    """Return what a Git command prints; nothing without Git or outside a repository."""
    command = ["git", "-C", str(folder), *words]
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=True)
    except (OSError, subprocess.CalledProcessError):
        return ""
    return done.stdout.decode(errors="replace").strip()
