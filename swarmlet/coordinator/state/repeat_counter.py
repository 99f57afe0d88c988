"""Decides which events the audit log records once and then counts. Pure.

Audited records are kept for good (U1). A device with a used-up token would add one at each try, and so would
a node that claims more than its token allows, at each connection. So only the first event of a kind by one
token or node is recorded. Later ones update a counter, and the time and address of the last event.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

import msgspec

from swarmlet.coordinator.store.commands import AnyCommand, RefuseJoin, RepeatCount, SuspectClone, UpdateNode
from swarmlet.coordinator.store.results import Result

#: Most counts in one command, so that it stays small.
AT_ONCE: Final = 500

_Key = tuple[str, str]


class RepeatCounter:
    """Counts repeated events: those in the store, and later ones.

    Args:
        known: The counts on disk.
    """

    def __init__(self, known: Iterable[RepeatCount] = ()) -> None:
        self._counts: dict[_Key, RepeatCount] = {_key(tried): tried for tried in known}
        self._records = {tried.seq: key for key, tried in self._counts.items()}
        self._unsaved: set[_Key] = set()

    def sift(self, command: AnyCommand) -> AnyCommand | None:
        """Return the command to record, or ``None`` for a repeat that is only counted.

        If a returned command could not be recorded, the caller must call :meth:`failed`.
        """
        tried = _repeatable_event(command)
        if tried is None:
            return command
        key = _key(tried)
        before = self._counts.get(key)
        if before is None:
            self._counts[key] = tried
            return command
        self._counts[key] = msgspec.structs.replace(tried, seq=before.seq, times=before.times + 1)
        self._unsaved.add(key)
        # Record the rest of a node's update; only its refused claims are a repeat.
        return msgspec.structs.replace(command, clamped=()) if isinstance(command, UpdateNode) else None

    def failed(self, command: AnyCommand) -> None:
        """Drop the count of a command that was not recorded, so that the next one like it is."""
        tried = _repeatable_event(command)
        key = None if tried is None else _key(tried)
        if key in self._counts and not self._counts[key].seq:
            del self._counts[key]
            self._unsaved.discard(key)

    def recorded(self, command: AnyCommand, result: Result) -> None:
        """Link a count with its command in the log, at ``result.seq``."""
        tried = _repeatable_event(command)
        if tried is None:
            return
        key = _key(tried)
        self._counts[key] = msgspec.structs.replace(self._counts.get(key, tried), seq=result.seq)
        self._records[result.seq] = key
        self._unsaved.add(key)

    def drop(self, sources: Collection[str]) -> None:
        """Remove the counts of these tokens or nodes."""
        for key in [key for key in self._counts if key[0] in sources] if sources else ():
            self._records.pop(self._counts.pop(key).seq, None)
            self._unsaved.discard(key)

    def of(self, seq: int) -> RepeatCount | None:
        """Return the count of the event in record ``seq``, if the event is counted."""
        key = self._records.get(seq)
        return None if key is None else self._counts[key]

    def unsaved(self) -> list[tuple[RepeatCount, ...]]:
        """Return the counts that are not on disk, in parts that each fit into one command."""
        tries = [self._counts[key] for key in sorted(self._unsaved) if self._counts[key].seq]
        return [tuple(tries[start : start + AT_ONCE]) for start in range(0, len(tries), AT_ONCE)]

    def saved(self, part: Iterable[RepeatCount]) -> None:
        """Mark a part of the counts as saved, except for later repeats."""
        self._unsaved -= {_key(tried) for tried in part if self._counts.get(_key(tried)) == tried}


def _key(tried: RepeatCount) -> _Key:
    return tried.who, tried.what


def _repeatable_event(command: AnyCommand) -> RepeatCount | None:
    """Return the repeatable event of ``command``, or ``None`` if it is not one."""
    if isinstance(command, RefuseJoin):
        return RepeatCount(f"token:{command.jti}", command.code, command.at_ms, command.seen)
    if isinstance(command, UpdateNode) and command.clamped:
        # The first word names the reduced claim; the node's own text follows, which may differ each time.
        what = " ".join(sorted({cut.partition(" ")[0] for cut in command.clamped}))
        return RepeatCount(f"node:{command.node_uid}", f"claim {what}", command.at_ms, command.seen)
    if isinstance(command, SuspectClone):
        return RepeatCount(f"node:{command.node_uid}", "clone", command.at_ms)
    return None
