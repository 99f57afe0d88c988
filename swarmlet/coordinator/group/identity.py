"""Stores the identity of a coordinator in its group: a file beside the database, which no copy includes."""

from __future__ import annotations

import secrets
import shutil
import socket
from pathlib import Path
from typing import Final

import msgspec

from swarmlet.coordinator.host.disk import refused, replace, sync
from swarmlet.errors import Code, error
from swarmlet.model.names import to_node_name

#: The identity file, and the directory of the group's log.
FILE: Final = "group.json"
LOG: Final = "group"


class Own(msgspec.Struct, frozen=True):
    """This coordinator: ``number`` for other coordinators, which is never reused, and ``name`` for users."""

    number: int
    name: str


def machine_name() -> str:
    """Return the host name of this machine in the form of a node name."""
    return to_node_name(socket.gethostname().partition(".")[0]) or "coordinator"


def new_number() -> int:
    """Return a random number, unique among coordinators, that is exact in JSON."""
    return 1 + secrets.randbelow(2**53 - 1)


def read_own(directory: Path) -> Own | None:
    """Return the identity of this coordinator; ``None`` if it is in no group.

    Raises:
        SwarmletError: ``SWL-611`` for a damaged file.
    """
    path = directory / FILE
    try:
        return msgspec.json.decode(path.read_bytes(), type=Own)
    except FileNotFoundError:
        return None
    except (msgspec.MsgspecError, UnicodeDecodeError) as failure:
        raise error(Code.KEY_DAMAGED, path=str(path), detail=str(failure)) from None


def be_alone(directory: Path) -> None:
    """Remove a stopped coordinator from its group; its database stays as it is.

    Raises:
        SwarmletError: ``SWL-301`` if the disk cannot be written.
    """
    with refused(directory):
        (directory / FILE).unlink(missing_ok=True)
        sync(directory)
        if (directory / LOG).exists():
            shutil.rmtree(directory / LOG)


def write_own(directory: Path, own: Own) -> None:
    """Write the identity of this coordinator atomically.

    Raises:
        SwarmletError: ``SWL-301`` or ``SWL-302`` if the disk cannot be written.
    """
    replace(directory / FILE, msgspec.json.encode(own))
