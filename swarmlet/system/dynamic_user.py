"""Lets root read the files of a service that systemd runs as a user of its own."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator


def is_private(directory: str) -> bool:
    """Return whether this process is root, and a directory is one that systemd gives to such a user."""
    return os.geteuid() == 0 and os.path.realpath(directory).startswith("/var/lib/private/")


@contextlib.contextmanager
def as_owner(directory: str) -> Iterator[str]:
    """Be the owner of a private directory during the block, since only its owner may read an identity.

    Yields:
        A path of the directory that the owner may use. Any other directory is yielded as it is.
    """
    if not is_private(directory) or not os.path.isdir(directory):  # noqa: PTH112
        yield directory
        return
    handle = os.open(directory, os.O_PATH | os.O_DIRECTORY)
    try:
        os.seteuid(os.fstat(handle).st_uid)
        yield f"/proc/self/fd/{handle}/."
    finally:
        os.seteuid(0)
        os.close(handle)
