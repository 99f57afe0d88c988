"""Opens the files that a command line names: paths, ``-`` for standard input, and pipes of the shell."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from typing import BinaryIO

from swarmlet.config.text_decoding import MOST_BYTES, UnclearError, text_of
from swarmlet.errors import usage_error
from swarmlet.system import portable


def descriptor_of(path: str) -> int | None:
    """Return the open descriptor that a name stands for, such as ``-`` or the path of ``<(command)``."""
    if path in {"-", "/dev/stdin"}:
        return 0
    number = re.fullmatch(r"/(?:dev|proc/self)/fd/([0-9]{1,9})", path)
    return None if number is None else int(number[1])


def output_descriptor_of(path: str) -> int | None:
    """Return the open descriptor that the name of an output stands for, such as ``-`` or ``/dev/stdout``."""
    return {"-": 1, "/dev/stdout": 1, "/dev/stderr": 2}.get(path) or descriptor_of(path)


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
    portable.make_blocking(descriptor)  # else a read ends with what has arrived so far
    return open(descriptor, "rb", closefd=False)


def has_waiting_data(descriptor: int = 0) -> bool:
    """Return whether a pipe or a file has data that nobody has read; neither wait nor read."""
    try:
        import fcntl  # noqa: PLC0415 - Windows has neither
        import termios  # noqa: PLC0415 - likewise
    except ImportError:
        return False
    try:
        return not os.isatty(descriptor) and any(fcntl.ioctl(descriptor, termios.FIONREAD, bytes(4)))
    except OSError:  # it is closed, or a device such as /dev/null
        return False


def piped_text(is_whole: Callable[[str], object]) -> str:
    """Return a short text from standard input: a line of a terminal, or those of a pipe until it is whole.

    Raises:
        SwarmletError: ``SWL-400``: it cannot be read, or is no text.
    """
    try:
        with open_input("-") as file:
            data = b""
            while len(data) <= MOST_BYTES and (piece := os.read(file.fileno(), MOST_BYTES)):
                data += piece
                if file.isatty() or is_whole(data.decode(errors="replace")):
                    break
        return text_of(data)
    except (OSError, UnclearError) as failure:
        cause = failure if isinstance(failure, UnclearError) else "cannot be read"
        raise usage_error(f"standard input {cause}", "pass the text as an argument instead of  -") from None
