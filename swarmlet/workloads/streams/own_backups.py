"""Keeps the backups that a device of a fleet makes on its own disk before a deployment. Blocks."""

from __future__ import annotations

import shutil
from pathlib import Path

from swarmlet.errors import Code, error
from swarmlet.model.backup_layout import BEFORE_DEPLOY
from swarmlet.model.fleets import AT_NODE
from swarmlet.model.pulls import SPARE
from swarmlet.model.sizes import amount
from swarmlet.transfer import backup_folder
from swarmlet.transfer.staging import unwritable


def make_folder(data_dir: str) -> str:
    """Return the folder of these backups, which is created if it is missing.

    Raises:
        SwarmletError: ``SWL-301``.
    """
    folder = Path(data_dir, BEFORE_DEPLOY)
    try:
        folder.mkdir(mode=0o700, exist_ok=True)
    except OSError as failure:
        raise unwritable(data_dir, failure) from failure
    return str(folder)


def refuse_crowded(folder: str, size: int) -> None:
    """Refuse the backup of some bytes unless the disk has room for their copy and then for the archive.

    Raises:
        SwarmletError: ``SWL-576``.
    """
    if (free := shutil.disk_usage(folder).free) < (needed := 2 * size + SPARE):
        raise error(Code.TRANSFER_FAILED, detail=f"it needs {amount(needed)}, and {amount(free)} are free")


def forget(folder: str, app: str, keeping: str = "") -> None:
    """Delete the backups of a fleet, under whatever name the node had, except the file ``keeping``."""
    for name in backup_folder.newest_backups(folder).keys() - {keeping}:
        if backup_folder.read_origin(folder, name).app.partition(AT_NODE)[0] == app:
            Path(folder, name).unlink(missing_ok=True)
