"""Writes small private files of a node, and flushes any file to the disk."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import IO

#: Above this number one flush of the whole file system is quicker than one for each file.
_FEW_FILES = 32
_MFD_CLOEXEC = 1


def memory_file(name: str) -> int:
    """Return the descriptor of a new file that exists only in memory. Only for Linux."""
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name)
    import ctypes  # noqa: PLC0415 - only for a Python that was built for an old glibc, such as conda's

    descriptor: int = ctypes.CDLL(None, use_errno=True).memfd_create(name.encode(), _MFD_CLOEXEC)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor


def save(path: Path, content: bytes) -> None:
    """Replace a file's content, completely or not at all; the content is on the disk when this returns.

    Raises:
        OSError: The content could not be saved; the file is unchanged.
    """
    draft = path.with_name(f"{path.name}.new")
    try:
        with open(draft, "wb", opener=_private) as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        draft.replace(path)
    except OSError:
        with contextlib.suppress(OSError):
            draft.unlink()
        raise


def sync(path: str | Path) -> None:
    """Flush a file's content, or the names in a directory, to disk.

    Raises:
        OSError: The data cannot be flushed.
    """
    handle = os.open(path, os.O_RDONLY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def sync_file_system(directory: str | Path) -> None:
    """Flush the file system of a directory, without waiting for other disks, which may be slow or hang.

    Raises:
        OSError: The data cannot be flushed.
    """
    try:
        import ctypes  # noqa: PLC0415 - an idle agent does not need its memory

        syncfs = ctypes.CDLL(None, use_errno=True).syncfs
        handle = os.open(directory, os.O_RDONLY)
    except (ImportError, AttributeError, PermissionError):  # a Python without libffi, or a closed directory
        os.sync()
        return
    try:
        if syncfs(handle):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), str(directory))
    finally:
        os.close(handle)


def release_pages(file: IO[bytes] | int) -> None:
    """Drop the cached pages that are on the disk, and begin to write the others, to shorten a sync."""
    if not isinstance(file, int):
        file.flush()
        file = file.fileno()
    if hasattr(os, "posix_fadvise"):
        with contextlib.suppress(OSError):
            os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)


def sync_tree(top: str | Path) -> None:
    """Flush the files below a directory to disk, before it gets the name that says it is complete.

    Raises:
        OSError: The data cannot be flushed.
    """
    files = [Path(folder, name) for folder, _, names in os.walk(top) for name in names]
    if len(files) > _FEW_FILES:
        sync_file_system(top)
        return
    for file in files:
        if file.is_file() and not file.is_symlink():
            sync(file)


def _private(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
