"""Stores a node's copy of the coordinators' log: entries that the node cannot read, and the list of members.

The log is a directory of the native extension. A small file beside it has the position of an entry and the
members at that entry; coordinators have these in their database.
"""

from __future__ import annotations

import logging
import shutil
from pathlib import Path
from typing import Final

import msgspec

from swarmlet._native import NativeError, Quorum
from swarmlet.link.voting import Begin
from swarmlet.system.private_files import save

#: The vote's directory in a node's data directory: beside the identity, so that both are removed together.
VOTES: Final = "identity/votes"
_LOG: Final = "log"
_PLACE: Final = "place"
#: Most entries that are handled in one turn.
_AT_ONCE: Final = 256
#: Bytes of the log above which entries are removed that every coordinator has.
_SOME: Final = 8 << 20
#: Bytes above which old entries are removed although an absent coordinator may lack them.
_MOST: Final = 64 << 20

_log = logging.getLogger(__name__)


class _LogPosition(msgspec.Struct, frozen=True):
    """The number of this member, and the members after an entry."""

    number: int
    index: int
    term: int
    voters: tuple[int, ...]
    standbys: tuple[int, ...]


class Log:
    """The log of one member. All methods except :meth:`turn` block on the disk.

    A damaged log, or that of another member, is removed. Then the coordinators add this node as a new member,
    since the old one may have lost its promises.
    """

    def __init__(self, data_dir: str, number: int) -> None:
        self._directory = Path(data_dir, VOTES)
        self._number = number
        self._place: _LogPosition | None = None
        #: The member, once a coordinator sent the start of the log.
        self.member: Quorum | None = None

    def open(self) -> None:
        """Continue the log on the disk, if there is one.

        Raises:
            OSError: The disk refuses.
            NativeError: As above.
        """
        place = _read(self._directory / _PLACE)
        if place is None or place.number != self._number:
            forget(self._directory)
            return
        try:
            self._open(place)
        except NativeError as failure:
            if failure.args[0] != "log-damaged":
                raise
            _log.warning(
                "this node's copy of the coordinators' replicated log is damaged:"
                " the node is added again as a new voter"
            )
            forget(self._directory)

    def begin(self, message: Begin) -> None:
        """Start the log at an entry; raises as :meth:`open`."""
        self.close()
        place = _LogPosition(self._number, message.index, message.term, message.voters, message.standbys)
        log = self._directory / _LOG
        self._directory.mkdir(mode=0o700, exist_ok=True)
        if self._place is None:
            shutil.rmtree(log, ignore_errors=True)
            Quorum.found(str(log), place.number, place.index, place.term)
        # A log that lacks this entry starts again at the entry when it is opened next.
        save(self._directory / _PLACE, msgspec.json.encode(place))
        self._open(place)

    def _open(self, place: _LogPosition) -> None:
        log = str(self._directory / _LOG)
        Quorum.begin_anew(log, place.index, place.term)
        voters, standbys = list(place.voters), list(place.standbys)
        self.member = Quorum(log, place.index, place.term, voters, standbys, votes_only=True)
        self._place = place

    def turn(self) -> list[tuple[int, bytes]]:
        """Handle agreed entries, and return messages for other members.

        Raises:
            NativeError: The member has ended.
        """
        member, place = self.member, self._place
        if member is None or place is None:
            return []
        entries = member.take(_AT_ONCE)
        if entries:
            groups = [members for *_, members in entries if members is not None]
            voters, standbys = groups[-1] if groups else (place.voters, place.standbys)
            index, term = entries[-1][:2]
            self._place = _LogPosition(self._number, index, term, tuple(voters), tuple(standbys))
            member.applied(index)
        member.role()
        member.lost()
        member.lacking()
        return member.outgoing()

    @property
    def is_long(self) -> bool:
        """Whether entries must be removed even if a coordinator lacks them."""
        return self.member is not None and self.member.status()["bytes"] > _MOST

    def drop(self, index: int | None = None) -> None:
        """Remove entries up to ``index``, or all old entries; raises as :meth:`open`."""
        member, place = self.member, self._place
        if member is None or place is None or member.status()["bytes"] < _SOME:
            return
        save(self._directory / _PLACE, msgspec.json.encode(place))
        member.durable(place.index if index is None else min(index, place.index))

    def close(self) -> None:
        """Close the member once its last promise is on the disk."""
        if self.member is not None:
            self.member.close()
            self.member = None


def forget(directory: Path) -> None:
    """Remove all files of a vote from the disk.

    Raises:
        OSError: The disk refuses.
    """
    # Remove the file that makes it a member first: then an interrupted removal leaves no valid vote.
    (directory / _PLACE).unlink(missing_ok=True)
    if directory.exists():
        shutil.rmtree(directory)


def _read(path: Path) -> _LogPosition | None:
    try:
        return msgspec.json.decode(path.read_bytes(), type=_LogPosition)
    except (FileNotFoundError, NotADirectoryError, msgspec.MsgspecError, UnicodeDecodeError):
        return None
