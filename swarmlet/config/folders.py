"""Looks at the folders that an owner lends. Has no rules: ``model/folders.py`` has them."""
# ruff: noqa: PTH116 - pathlib costs milliseconds at every start

from __future__ import annotations

import os
import stat
from collections.abc import Sequence

from msgspec import UNSET

from swarmlet.config.load import in_container
from swarmlet.model.devices import Lent
from swarmlet.model.folders import FoundFolder, ListedFolder, why_closed
from swarmlet.model.mounts import IN_MEMORY, mount_of, parse_mounts
from swarmlet.system.permissions import mountinfo

_GROUP, _OTHERS = 0o050, 0o005
#: Directories that units of systemd hide from the agent behind an empty one in memory (``ProtectHome``).
_HOMES = frozenset({"/home", "/root"})


def find_folder(folder: ListedFolder, data_dir: str, *, remember: bool = False) -> FoundFolder:
    """Return what this agent sees of a folder that its owner lends; ``data_dir`` is the agent's own.

    With ``remember`` its disk is recorded there, so that the folder is not used without that disk later.
    """
    from swarmlet.system.disks import missing_disk, remember_disk  # noqa: PLC0415 - few nodes lend folders

    mounts = parse_mounts(mountinfo() or "")
    own = mount_of(mounts, data_dir)
    # In a container the data directory has another path on the device, which its mount tells.
    hidden = (data_dir, *((own.root,) if own is not None and own.root != "/" and in_container() else ()))
    path = os.path.realpath(folder.path)
    if closed := why_closed(folder.path, hidden) or why_closed(path, hidden):
        return FoundFolder(closed, f"run  swarmlet unshare {folder.name}")
    mount = mount_of(mounts, path)
    is_hidden = mount is not None and mount.point in _HOMES and mount.kind in IN_MEMORY
    if not is_hidden and (away := missing_disk(folder, path, mounts, data_dir)):
        return away
    try:
        status = os.stat(path)
    except OSError as failure:
        if in_container() or isinstance(failure, PermissionError) or is_hidden:
            return FoundFolder(unseen=True)
        fix = "create the folder, or mount the disk that contains it"
        return FoundFolder(f"there is no folder {folder.path}", fix, is_missing=True)
    if not stat.S_ISDIR(status.st_mode):
        return FoundFolder(f"{folder.path} is not a folder", "specify the folder that contains this file")
    if remember:
        remember_disk(folder, path, mounts, data_dir)
    by_group = status.st_mode & _OTHERS != _OTHERS and status.st_mode & _GROUP == _GROUP and status.st_gid
    return FoundFolder(group=status.st_gid if by_group else None)


def lent_folders(
    listed: Sequence[ListedFolder], data_dir: str, *, remember: bool = False
) -> tuple[Lent, ...]:
    """Return the report on each folder in an owner's list; see :func:`find_folder`."""
    return tuple(_report(folder, find_folder(folder, data_dir, remember=remember)) for folder in listed)


def _report(folder: ListedFolder, found: FoundFolder) -> Lent:
    # A report is too short for the fix, which has a path.
    trouble = (
        f"{found.trouble}; for a fix, run  swarmlet doctor  on that node" if found.is_away else found.trouble
    )
    return Lent(
        folder.name, trouble, path=folder.path, read_only=folder.read_only, common=folder.common or UNSET
    )
