"""Signs the restores of a cluster, and stores this coordinator's own one and a later one that outranks it."""

from __future__ import annotations

import hmac
import os
from pathlib import Path
from typing import Final

import msgspec

from swarmlet._native import SigningKey
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.host.disk import refused, replace
from swarmlet.errors import Code, error
from swarmlet.model import coordinator_paths
from swarmlet.model.restores import Restore, copied_by, next_number, outranks
from swarmlet.system.restore_copy import write_copied

FILE: Final = "restores.json"
_PURPOSE: Final = "restores"


class Restores(msgspec.Struct, frozen=True, omit_defaults=True):
    """The restore from which a coordinator's data comes, and the latest one on another machine.

    ``trial`` is a restore that only tries a backup: it outranks nobody, and no node hears of it.
    """

    own: Restore | None = None
    elsewhere: Restore | None = None
    trial: Restore | None = None

    @property
    def outranked_by(self) -> Restore | None:
        """Return the restore because of which this coordinator must not decide, if there is one."""
        return self.elsewhere if outranks(self.elsewhere, self.own) else None


def is_signed(restore: Restore, key: SigningKey) -> bool:
    """Return whether a coordinator of the cluster with this token key signed a restore."""
    return hmac.compare_digest(restore.signature, _signature(restore, key))


def _signature(restore: Restore, key: SigningKey) -> bytes:
    fields = (restore.number, restore.at_ms, restore.machine, restore.copied_node)
    return hmac.digest(key.derive(_PURPOSE), msgspec.msgpack.encode(fields), "sha256")


def read_restores(directory: Path) -> Restores:
    """Return the restores of the cluster in ``directory``, without those that an earlier cluster left there.

    Raises:
        SwarmletError: ``SWL-611`` for a damaged file, ``SWL-612`` for an unreadable one; as ``Keys.open``.
    """
    path = directory / FILE
    try:
        stored = msgspec.json.decode(path.read_bytes(), type=Restores)
    except FileNotFoundError:
        return Restores()
    except OSError as failure:
        raise error(Code.KEY_UNREADABLE, path=str(path), detail=failure.strerror or "?") from None
    except (msgspec.MsgspecError, UnicodeDecodeError) as failure:
        raise error(Code.KEY_DAMAGED, path=str(path), detail=str(failure)) from None
    key = Keys.open(directory).tokens
    restores = (stored.own, stored.elsewhere, stored.trial)
    return Restores(*(restore if restore and is_signed(restore, key) else None for restore in restores))


def write_restores(directory: Path, restores: Restores) -> None:
    """Store the restores atomically, for the owner of ``directory``.

    Raises:
        SwarmletError: ``SWL-301`` or ``SWL-302`` if the disk cannot be written.
    """
    replace(directory / FILE, msgspec.json.encode(restores))
    if os.geteuid() == 0:
        with refused(directory):
            owner = directory.stat()
            os.chown(directory / FILE, owner.st_uid, owner.st_gid, follow_symlinks=False)


def raise_number(directory: Path, now_ms: int, machine: str, copied_node: str = "") -> None:
    """Let the stopped coordinator in ``directory`` outrank all coordinators that its cluster has had.

    The node beside it becomes the only valid one with the uid ``copied_node``.

    Raises:
        SwarmletError: As :func:`read_restores` and :func:`write_restores`.
    """
    known = read_restores(directory)
    restore = Restore(next_number(now_ms, known.own, known.elsewhere), now_ms, machine, copied_node)
    if copied_node:
        with refused(directory):
            write_copied(directory / coordinator_paths.NODE, copied_by(restore, is_here=True))
    write_restores(directory, Restores(_signed(restore, directory)))


def mark_trial(directory: Path, now_ms: int, machine: str) -> None:
    """Make the stopped coordinator in ``directory`` a trial, without any rank.

    Raises:
        SwarmletError: As :func:`write_restores`.
    """
    write_restores(directory, Restores(trial=_signed(Restore(0, now_ms, machine), directory)))


def _signed(restore: Restore, directory: Path) -> Restore:
    return msgspec.structs.replace(restore, signature=_signature(restore, Keys.open(directory).tokens))
