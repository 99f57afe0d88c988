"""Opens the files that a command line names: paths, ``-`` for standard input, and pipes of the shell."""

from __future__ import annotations

import os
import re
from typing import BinaryIO


def descriptor_of(path: str) -> int | None:
    """Return the open descriptor that a name stands for, such as ``-`` or the path of ``<(command)``."""
    if path in {"-", "/dev/stdin"}:
        return 0
    number = re.fullmatch(r"/(?:dev|proc/self)/fd/([0-9]{1,9})", path)
    return None if number is None else int(number[1])


def open_input(path: str) -> BinaryIO:
    """Open a file for reading.

    A descriptor is read as it is. Linux would open its path anew, which fails for the socket that sshd gives
    a command, and for the pipe of another user under sudo.

    Raises:
        OSError, ValueError: It cannot be opened.
    """
    descriptor = descriptor_of(path)
    if descriptor is None:
        return open(os.path.expanduser(path), "rb")  # noqa: PTH111, PTH123 - pathlib is slow to load
    os.set_blocking(descriptor, True)  # else a read ends with what has arrived so far
    return open(descriptor, "rb", closefd=False)
