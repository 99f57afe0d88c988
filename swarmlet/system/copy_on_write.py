"""Lets files be written in their own blocks, which is the only way to write on a full disk.

btrfs copies on write, unless a file has the attribute ``C`` of chattr(1). Only an empty file can get it, and
new files inherit it from their directory. Other file systems refuse the attribute, and do not need it.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import struct
from collections.abc import Iterator
from typing import Final

#: ``FS_IOC_GETFLAGS``, ``FS_IOC_SETFLAGS`` and ``FS_NOCOW_FL`` (ioctl_iflags(2)).
_GET: Final = 0x80006601 | struct.calcsize("l") << 16
_SET: Final = 0x40006602 | struct.calcsize("l") << 16
_NO_COPY: Final = 0x00800000
_BLOCK: Final = 4096


def prepare(directory: str) -> None:
    """Let new files of a directory be written in place; create it if it is missing. Never raises."""
    with contextlib.suppress(OSError):
        os.mkdir(directory, 0o700)  # noqa: PTH102 - pathlib costs milliseconds at every start
        with _opened(f"{directory}/..") as parent:
            os.fsync(parent)
    with contextlib.suppress(OSError), _opened(directory) as descriptor:
        _mark(descriptor)


def create(path: str) -> None:
    """Create an empty file that is written in place, unless it exists. Never raises."""
    with contextlib.suppress(OSError), _opened(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL) as descriptor:
        _mark(descriptor)


def give_blocks(path: str) -> None:
    """Replace a small private file by a copy that has blocks of its own; never raises.

    btrfs keeps small files among its metadata, from where they are copied on write despite the attribute.
    """
    if not is_prepared(path):
        return
    new = f"{path}.new"  # the name that a wipe of slots erases too
    try:
        with _opened(path) as old, _opened(new, os.O_WRONLY | os.O_CREAT | os.O_TRUNC) as copy:
            size = os.fstat(old).st_size
            os.posix_fallocate(copy, 0, _BLOCK)  # a shorter file would go among the metadata again
            if os.sendfile(copy, old, 0, size) != size:  # a key in it never enters this process
                raise OSError  # noqa: TRY301 - ends as any other short write
            os.fsync(copy)
            os.ftruncate(copy, size)
            os.fsync(copy)
        os.replace(new, path)  # noqa: PTH105 - as above
    except OSError:
        with contextlib.suppress(OSError):
            os.unlink(new)  # noqa: PTH108 - as above


def is_prepared(path: str) -> bool:
    """Return whether a file or directory has the attribute."""
    with contextlib.suppress(OSError), _opened(path) as descriptor:
        return bool(_flags(descriptor) & _NO_COPY)
    return False


def _mark(descriptor: int) -> None:
    if not (flags := _flags(descriptor)) & _NO_COPY:
        fcntl.ioctl(descriptor, _SET, struct.pack("I4x", flags | _NO_COPY))


def _flags(descriptor: int) -> int:
    return int(struct.unpack("I4x", fcntl.ioctl(descriptor, _GET, bytes(8)))[0])


@contextlib.contextmanager
def _opened(path: str, flags: int = os.O_RDONLY) -> Iterator[int]:
    descriptor = os.open(path, flags | os.O_CLOEXEC | os.O_NONBLOCK | os.O_NOFOLLOW, 0o600)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
