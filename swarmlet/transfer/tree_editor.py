"""Examines and replaces single entries of a directory that containers write to. It follows no link."""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections.abc import Iterable, Iterator
from typing import Final

from swarmlet.model.digest import sha256_of_file
from swarmlet.model.folder_listing import Form, Found, Listed, Rights, is_alike
from swarmlet.transfer.tree_reader import opened

#: The name of an entry until it is whole.
_DRAFT: Final = b".swarmlet-draft"
#: Bytes at the start of a file in which no text has a zero.
_HEAD: Final = 8192
_NO_FOLDER: Final = frozenset({errno.ENOTDIR, errno.ELOOP})


def examine(root: str, path: bytes) -> Found:
    """Return what a directory has at a path.

    Raises:
        OSError: It cannot be read, or the path leads out of the directory.
    """
    try:
        with _parent(root, path) as (folder, name):
            return _examine(folder, name)
    except FileNotFoundError:
        return Found()
    except OSError as failure:
        if failure.errno not in _NO_FOLDER:
            raise
        return Found(Listed(Form.OTHER))


def exchange(root: str, path: bytes, old: Listed | None, new: Listed | None, data: Iterable[bytes]) -> bool:
    """Put ``new`` in the place of ``old``; return false if that has changed, or is a folder with files.

    Raises:
        OSError: The disk cannot be written.
    """
    try:
        with _parent(root, path) as (folder, name):
            _discard_draft(folder)
            try:
                return _exchange(folder, name, old, new, data)
            finally:
                _discard_draft(folder)
                os.fsync(folder)
    except OSError as failure:
        if failure.errno not in {errno.ENOENT, errno.ENOTEMPTY, errno.EEXIST, *_NO_FOLDER}:
            raise
        return False


def _exchange(
    folder: int, name: bytes, old: Listed | None, new: Listed | None, data: Iterable[bytes]
) -> bool:
    if new is not None and is_alike(old, new):
        _set_rights(folder, name, new)
        return True
    if new is not None:
        _write_draft(folder, new, data)
    if not is_alike(_examine(folder, name).entry, old):
        return False
    if old is not None and (new is None or Form.FOLDER in {old.form, new.form}):
        (os.rmdir if old.form is Form.FOLDER else os.unlink)(name, dir_fd=folder)
    if new is not None:
        os.rename(_DRAFT, name, src_dir_fd=folder, dst_dir_fd=folder)
    return True


def _write_draft(folder: int, entry: Listed, data: Iterable[bytes]) -> None:
    if entry.form is Form.FOLDER:
        os.mkdir(_DRAFT, 0o755, dir_fd=folder)
    elif entry.form is Form.LINK:
        os.symlink(entry.content, _DRAFT, dir_fd=folder)
    else:
        with os.fdopen(
            os.open(_DRAFT, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=folder), "wb"
        ) as file:
            file.writelines(data)
            file.flush()
            os.fsync(file.fileno())
    _set_rights(folder, _DRAFT, entry)


def _discard_draft(folder: int) -> None:
    for remove in (os.unlink, os.rmdir):
        with contextlib.suppress(OSError):
            remove(_DRAFT, dir_fd=folder)


def _set_rights(folder: int, name: bytes, entry: Listed) -> None:
    if entry.rights is not None:
        mode, uid, gid = entry.rights
        os.chown(name, uid, gid, dir_fd=folder, follow_symlinks=False)
        if entry.form is not Form.LINK:
            with opened(name, folder) as file:
                os.fchmod(file, mode)


def _examine(folder: int, name: bytes) -> Found:
    try:
        status = os.stat(name, dir_fd=folder, follow_symlinks=False)
    except FileNotFoundError:
        return Found()
    rights: Rights = (status.st_mode & 0o777, status.st_uid, status.st_gid)
    if stat.S_ISLNK(status.st_mode):
        return Found(Listed(Form.LINK, os.readlink(name, dir_fd=folder), rights))
    if not stat.S_ISREG(status.st_mode):
        return Found(Listed(Form.FOLDER if stat.S_ISDIR(status.st_mode) else Form.OTHER, b"", rights))
    with opened(name, folder) as descriptor, open(descriptor, "rb", closefd=False) as file:
        is_binary = b"\0" in os.pread(descriptor, _HEAD, 0)
        return Found(Listed(Form.FILE, sha256_of_file(file).digest(), rights), is_binary)


@contextlib.contextmanager
def _parent(root: str, path: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the open folder that holds a path, and the last name of the path."""
    *above, name = (path or b".").split(b"/")
    if {b"", b".."} & {*above, name} or b"\0" in path:
        raise OSError(errno.EINVAL, "the path is outside the folder", os.fsdecode(path))
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(opened(root, None, os.O_DIRECTORY))
        for part in above:
            folder = stack.enter_context(opened(part, folder, os.O_DIRECTORY))
        yield folder, name
