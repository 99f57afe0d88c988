"""Finds out which project a folder is, so that the cluster can tell two projects of one name apart."""

from __future__ import annotations

import socket
import subprocess
from pathlib import Path

from swarmlet.model.app_source import AppSource, name_repository


def find_source(folder: Path) -> AppSource:
    """Return the source of the project in a folder."""
    remote = _ask_git(folder, "ls-remote", "--get-url")  # reads only the configuration
    repository = remote and name_repository(remote, _ask_git(folder, "rev-parse", "--show-prefix"))
    path = str(folder.resolve()).encode(errors="replace").decode()
    return AppSource(f"{socket.gethostname()}:{path}", repository)


def _ask_git(folder: Path, *words: str) -> str:
    """Return what a Git command prints; nothing without Git or outside a repository."""
    command = ["git", "-C", str(folder), *words]
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=True)
    except (OSError, subprocess.CalledProcessError):
        return ""
    return done.stdout.decode(errors="replace").strip()
