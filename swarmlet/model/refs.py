"""Finds objects by name, by id, or by a prefix that matches only one. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from swarmlet.errors import Code, error
from swarmlet.model.names import few
from swarmlet.model.text import printable

#: The most candidates that an error lists for an ambiguous reference.
_SHOWN = 5
#: The most characters of a reference that an error repeats.
_REPEATED = 80


class Named(NamedTuple):
    """An object that a reference can name.

    ``current`` objects have precedence over past ones with the same name, and among past ones the object with
    the highest ``since`` has precedence.
    """

    identifier: str
    name: str
    current: bool = True
    since: int = 0


def matches(reference: str, things: Iterable[Named]) -> list[Named]:
    """Return the objects that match ``reference``: an exact id, else an exact name, else every prefix match.

    Past objects match only when no current one does; a name then means the newest object that had it.
    """
    if not reference:
        return []
    candidates = list(things)
    lowered = reference.lower()
    exact = [thing for thing in candidates if thing.identifier == reference]
    named = [thing for thing in candidates if thing.name == reference]
    prefixed = [
        thing
        for thing in candidates
        if thing.identifier.startswith(lowered) or thing.name.startswith(reference)
    ]
    matching = exact or named or prefixed
    return [thing for thing in matching if thing.current] or _newest(matching, reference)


def _newest(things: list[Named], reference: str) -> list[Named]:
    """Drop objects whose name a newer one had too; all that match by their id stay."""
    newest: dict[str, Named] = {}
    for thing in things:
        other = newest.get(thing.name)
        if other is None or thing.since >= other.since:
            newest[thing.name] = thing
    return [
        thing
        for thing in things
        if newest[thing.name] is thing or thing.identifier.startswith(reference.lower())
    ]


def resolve(reference: str, things: Iterable[Named], absent: str) -> str:
    """Return the id of the one matching object.

    Args:
        reference: The text that a user wrote.
        things: The objects that it can mean.
        absent: The catalogue code to raise when nothing matches, such as ``SWL-605``.

    Raises:
        SwarmletError: ``absent``, or ``SWL-606`` when several objects match.
    """
    matching = matches(reference, things)
    if not matching:
        raise error(absent, name=_shortened(reference))
    if len(matching) > 1:
        shown = [f"{thing.name} ({thing.identifier[:12]})" for thing in matching]
        raise error(Code.AMBIGUOUS, name=_shortened(reference), matches=few(shown, _SHOWN))
    return matching[0].identifier


def _shortened(reference: str) -> str:
    """Return a reference in a form that an error can repeat: short, and without control characters."""
    plain = printable(reference)
    return plain if len(plain) <= _REPEATED else f"{plain[:_REPEATED]}..."
