"""Decides what a start does to a volume that holds one file. Pure.

The file follows the deployed content until a program changes it; from then on it is data, which no deployment
replaces. A note beside the file says what was deployed, and travels with it in backups and moves.
"""

from __future__ import annotations

import enum
from typing import Final, NamedTuple

import msgspec

from swarmlet.model.spec import Access
from swarmlet.model.volume_paths import FILE_KEPT
from swarmlet.model.workload import WorkloadSpec

#: The name of the note in the volume.
NOTE: Final = "deployed"
_READ_WRITE: Final = 0o6
#: The highest user of containers that an engine without root usually has.
_MAPPED_USERS: Final = 65_535


class FileState(enum.Enum):
    """The state of the file of a volume, compared with the deployed content."""

    CURRENT = "it has that content, or what programs have made of it"
    WRITTEN = "a program has changed an earlier content"
    BUSY = "other containers run with an earlier content"
    MISSING = "it was removed from the volume"


class Note(msgspec.Struct, frozen=True, omit_defaults=True):
    """The deployed state of a file.

    Attributes:
        digests: The contents that no program has written here.
        access: The deployed owner and mode.
        users: The users of containers that were given the file, as ``UID:GID``.
        is_partial: Whether the deployed content was being written, and may be there in part.
    """

    digests: tuple[str, ...] = ()
    access: Access | None = None
    users: tuple[str, ...] = ()
    is_partial: bool = False


class User(NamedTuple):
    """The user of a container as ``UID:GID``, and whether other workloads have its file too."""

    name: str
    shares: bool = False

    @property
    def ids(self) -> tuple[int, int] | None:
        """The numbers of the user and of its group; ``None`` for a user that has only a name."""
        uid, _, gid = self.name.partition(":")
        return (int(uid), int(gid) if gid.isdecimal() else 0) if uid.isdecimal() else None

    @property
    def is_root(self) -> bool:
        """Whether the user may use every file."""
        return self.ids is not None and not self.ids[0]


def read_note(text: bytes) -> Note | None:
    """Return a note; ``None`` for a missing or damaged one, which lets the file count as data."""
    try:
        return msgspec.json.decode(text, type=Note)
    except (msgspec.MsgspecError, UnicodeDecodeError):
        return None


def compared(*, is_deployed: bool, is_untouched: bool) -> FileState | None:
    """Return why a file stays although another content was deployed; ``None`` if it can be replaced."""
    if is_deployed:
        return FileState.CURRENT
    return None if is_untouched else FileState.WRITTEN


def mapped(access: Access, *, maps_root: bool) -> Access:
    """Return an access with root in place of an owner that an engine without root does not have."""
    return Access(access.mode) if maps_root and max(access.uid, access.gid) > _MAPPED_USERS else access


def access_for(user: User, access: Access, *, has_others: bool = False) -> Access:
    """Return an owner and a mode with which a user can use a file, and the others that have it too."""
    if user.is_root:
        return access
    if user.ids is None or has_others:
        return Access(access.mode | _READ_WRITE * 0o111, *(user.ids or (access.uid, access.gid)))
    return Access(access.mode, *user.ids)


def first_access(user: User, deployed: Access, note: Note | None) -> Access:
    """Return the owner and the mode of a file that gets the deployed ones."""
    others = [User(name) for name in (note.users if note and user.shares else ()) if name != user.name]
    holder = others[0] if others and user.is_root else user
    return access_for(holder, deployed, has_others=any(other != holder for other in others))


def users_with(user: User, note: Note | None) -> tuple[str, ...]:
    """Return the users of a file once a container has it; root needs no entry."""
    before = note.users if note is not None else ()
    if user.is_root:
        return before
    return tuple(dict.fromkeys((*before, user.name))) if user.shares else (user.name,)


def later_access(user: User, deployed: Access, note: Note, mode: int) -> Access | None:
    """Return another owner and mode for a file that has ``mode``; ``None`` if they stay."""
    if note.access != deployed:
        return first_access(user, deployed, note)
    if user.is_root or user.name in note.users:
        return None
    return access_for(
        user, Access(mode, deployed.uid, deployed.gid), has_others=user.shares and bool(note.users)
    )


def warning_of(state: FileState, spec: WorkloadSpec, path: str, volume: str) -> str:
    """Return why the file of a volume lacks the deployed content, and how it gets that; else nothing."""
    stop = f"stratoswarm stop --app {spec.app}" if spec.app else f"stratoswarm stop {spec.name}"
    if state is FileState.WRITTEN:
        return (
            f"{path} {FILE_KEPT}: the program's own changes to the file are kept. To discard them:"
            f"  {stop}  and  stratoswarm volume rm {volume}  and deploy again"
        )
    if state is FileState.BUSY:
        return (
            f"{path} {FILE_KEPT}: other running containers use the file. To replace it:"
            f"  {stop}  and deploy again"
        )
    return ""
