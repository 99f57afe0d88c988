"""Stores which restore copied a node's identity, and which of the two machines has the valid one.

A backup holds the identity of the node beside its coordinator. After a restore on another machine that
identity exists twice, and only the restored one may work.
"""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import Final

import msgspec

from swarmlet import decoding
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model import coordinator_paths
from swarmlet.model.restores import Copied

FILE: Final = f"{coordinator_paths.IDENTITY}/copied"


def read_copied(data_dir: str | Path) -> Copied | None:
    """Return the note of the node in ``data_dir``, if it has a readable one."""
    try:
        return decoding.from_json(Path(data_dir, FILE).read_bytes(), Copied)
    except (OSError, msgspec.MsgspecError, UnicodeDecodeError):
        return None


def write_copied(data_dir: str | Path, copied: Copied) -> None:
    """Store the note atomically, readable for a node that runs as another user.

    Raises:
        OSError: The directory has no identity, or cannot be written.
    """
    path = Path(data_dir, FILE)
    draft = path.with_suffix(".new")
    draft.unlink(missing_ok=True)
    with draft.open("xb") as file:
        os.fchmod(file.fileno(), 0o644)  # its directory is private
        file.write(msgspec.json.encode(copied))
        file.flush()
        os.fsync(file.fileno())
    draft.rename(path)


def note_copy_elsewhere(data_dir: str | Path, copied: Copied) -> None:
    """Store the note if there is a node and its disk allows it; else the restored cluster tells the node."""
    with contextlib.suppress(OSError):
        write_copied(data_dir, copied)


def displacement(data_dir: str, node_uid: str) -> SwarmletError | None:
    """Return ``SWL-216`` if the valid identity of the node in ``data_dir`` is on another machine."""
    copied = read_copied(data_dir)
    if copied is None or not copied.displaces(node_uid):
        return None
    return error(Code.NODE_RESTORED_ELSEWHERE, machine=copied.machine, path=data_dir)
