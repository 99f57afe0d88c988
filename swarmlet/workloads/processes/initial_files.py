"""Puts files and unpacked archives into the directory of a replica that has not run yet. Blocks on the disk.

Links come last, so that nothing is ever written through one.
"""

from __future__ import annotations

import errno
import os
import posixpath
import shutil
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from swarmlet.model.spec import File
from swarmlet.system.private_files import sync_tree
from swarmlet.workloads.archives import READ_BYTES, Member, members, refused

#: Faults of a path that only the file system can detect.
_PATH_FAULTS: Final = frozenset({
    errno.ENAMETOOLONG, errno.ENOTDIR, errno.EISDIR, errno.EEXIST, errno.EINVAL, errno.EPERM,
})  # fmt: skip
#: Errors of a file system that does not support sendfile(2), or the advice.
_NO_SENDFILE: Final = frozenset({errno.EINVAL, errno.ENOSYS, errno.EOPNOTSUPP})
#: Bytes that are copied before the disk is asked to write them.
COPIED_BYTES: Final = 4 * 1024 * 1024


def unpack(archive: Path, file: File, folder: Path, give: Callable[[Path], None]) -> dict[Path, str]:
    """Unpack a tar archive, plain or compressed with gzip.

    Args:
        archive: The path of the archive.
        file: The archive's specification, which limits its size.
        folder: The folder for its content; it exists, and holds no links.
        give: Sets the owner of a new path.

    Returns:
        The links that :func:`link` has to create later, each with its target.

    Raises:
        SwarmletError: ``SWL-523`` it is no such archive, or has a member that is not safe to unpack.
        OSError: The disk cannot be read or written.
    """
    links: dict[Path, str] = {}
    for member in members(archive, file):
        if member.info.isdir():
            make_folders(folder, member.path, give)
            continue
        make_folders(folder, posixpath.dirname(member.path), give)
        target = folder / member.path
        if member.info.issym():
            links[target] = member.info.linkname
        elif member.info.islnk():
            source = folder / member.info.linkname
            if not source.is_file():
                raise refused(file, f"{member.path[:80]} is a link to a file that is not in the archive")
            if source != target:
                target.unlink(missing_ok=True)
                os.link(source, target, follow_symlinks=False)
        else:
            _write(member, target)
            give(target)
    return links


def _write(member: Member, target: Path) -> None:
    target.unlink(missing_ok=True)
    with target.open("xb") as file:
        if member.content is not None:
            shutil.copyfileobj(member.content, file, READ_BYTES)
    target.chmod(0o755 if member.info.mode & 0o111 else 0o644)


def make_folders(top: Path, path: str, give: Callable[[Path], None]) -> None:
    """Create a folder below ``top`` with its parents, and set the owner of each."""
    folder = top
    for name in filter(None, path.split("/")):
        folder /= name
        if not folder.is_dir():
            folder.mkdir(mode=0o755)
            folder.chmod(0o755)  # whatever the umask says
            give(folder)


def link(links: Mapping[Path, str], top: Path, give: Callable[[Path], None]) -> str | None:
    """Create links after all files were written; existing files stay.

    Returns:
        A link that leads out of ``top`` through other links, or ``None``.
    """
    created = [path for path in links if not os.path.lexists(path)]
    for new_link in created:
        new_link.symlink_to(links[new_link])
        give(new_link)
    real = os.path.realpath(top)
    ends = ((path, os.path.realpath(path)) for path in created)
    return next(
        (str(path) for path, target in ends if target != real and not target.startswith(f"{real}/")), None
    )


def why_misplaced(failure: OSError) -> str | None:
    """Return the fault of a path that cannot exist, in words; ``None`` when the disk is at fault."""
    if failure.errno not in _PATH_FAULTS:
        return None
    return f"{failure.filename}: {(failure.strerror or '').lower()}"


def place(files: Mapping[File, Path], directory: Path, uid: int | None) -> None:
    """Fill an unused directory, and flush it to disk; single files replace those of an archive.

    Args:
        files: The files for the directory, with the current path of each.
        directory: The directory to fill.
        uid: The new owner of all files; ``None`` for the agent's own user.

    Raises:
        SwarmletError: ``SWL-523`` a file cannot be placed at its path.
        OSError: The disk cannot be written.
    """
    links: dict[Path, str] = {}

    def give(path: Path) -> None:
        if uid is not None:
            os.chown(path, uid, uid, follow_symlinks=False)

    for file in sorted(files, key=lambda item: not item.unpack):
        try:
            if file.unpack:
                make_folders(directory, file.path, give)
                links |= unpack(files[file], file, directory / file.path, give)
            else:
                _copy(files[file], file, directory, give)
        except OSError as failure:
            why = why_misplaced(failure)
            if why is None:
                raise
            raise refused(file, why.removeprefix(f"{directory}/")) from None
    outside = link(links, directory, give)
    if outside is not None:
        archive = next(item for item in files if item.unpack)
        raise refused(archive, f"the link {Path(outside).name} points outside the folder")
    sync_tree(directory)


def _copy(content: Path, file: File, directory: Path, give: Callable[[Path], None]) -> None:
    target = directory / file.path
    make_folders(directory, os.path.dirname(file.path), give)  # noqa: PTH120 - a text
    target.unlink(missing_ok=True)
    try:
        _copy_while_writing(content, target)
    except OSError as failure:
        if failure.errno not in _NO_SENDFILE:
            raise
        shutil.copyfile(content, target)
    target.chmod(0o755 if file.executable else 0o644)
    give(target)


def _copy_while_writing(content: Path, target: Path) -> None:
    """Copy a file, and have the disk write each part during the next one: the sync at the end is short."""
    with content.open("rb") as source, target.open("xb") as copy:
        offset = 0
        while count := os.sendfile(copy.fileno(), source.fileno(), offset, COPIED_BYTES):
            if count == COPIED_BYTES:  # the kernel begins to write these pages, and so cannot drop them
                os.posix_fadvise(copy.fileno(), offset, count, os.POSIX_FADV_DONTNEED)
            offset += count
