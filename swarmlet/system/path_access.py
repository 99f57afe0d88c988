"""Checks which parts of a path exist, and which users may use them.

A link exists wherever it leads, as it does for a program that creates the path.
"""
# ruff: noqa: PTH116, PTH120 - pathlib costs milliseconds at every start

from __future__ import annotations

import os
import stat


def missing(path: str) -> tuple[str, ...]:
    """Return the missing parts of ``path``, innermost first."""
    parts = []
    while path and not os.path.lexists(path):
        parts.append(path)
        path = os.path.dirname(path)
    return tuple(parts)


def nearest(path: str) -> str:
    """Return ``path``, or the nearest existing directory above it."""
    parts = missing(path)
    return os.path.dirname(parts[-1]) if parts else path


def closed(path: str, needed: int) -> str:
    """Return the directory or file that keeps other users from ``path``; empty when nothing does.

    Args:
        path: The full path.
        needed: The right that the users need for the path, such as ``stat.S_IROTH``.
    """
    for route in dict.fromkeys((path, os.path.realpath(path))):
        parts = route.split("/")
        folders = ["/".join(parts[:end]) for end in range(2, len(parts))]
        for place, permission in (*((folder, stat.S_IXOTH) for folder in folders), (route, needed)):
            try:
                if not os.stat(place).st_mode & permission:
                    return place
            except OSError:
                return ""
    return ""


def in_its_place(path: str) -> str:
    """Return what blocks a directory at ``path`` or above it; empty when nothing does."""
    path = nearest(path)
    if os.path.islink(path) and not os.path.exists(path):  # noqa: PTH110, PTH114
        return f"{path} is a link to {os.readlink(path)}, which does not exist"  # noqa: PTH115
    return "" if os.path.isdir(path) else f"{path} is a file, not a directory"  # noqa: PTH112
