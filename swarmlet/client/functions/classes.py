"""Completes how cloudpickle takes a class apart: with its slots, its whole name, and all of an enum."""

from __future__ import annotations

import enum
import typing
from typing import Any, Final

from swarmlet.client.functions.worker import definitions

#: What the new member of an enumeration has already.
_OF_MEMBERS: Final = frozenset({"__objclass__", "_name_", "_sort_order_", "_value_", "_inverted_"})


def completed(kind: type, reduced: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return the reduction of a class that travels by value."""
    make, arguments, state, _, _, set_state = reduced
    if issubclass(kind, enum.Enum):
        members: dict[str, enum.Enum] = dict(kind.__members__)  # with its aliases
        bases = arguments[0]
        arguments = (*arguments[:3], {name: member.value for name, member in members.items()}, *arguments[4:])
        own = {
            name: {key: one for key, one in vars(member).items() if key not in _OF_MEMBERS}
            for name, member in members.items()
        }
        rest = {name: value for name, value in state[0].items() if name not in members}
        state, set_state = (set_state, (rest, state[1]), own), definitions.set_enum
    else:
        bases, body = arguments[2], {**arguments[3], "__qualname__": kind.__qualname__}
        if "__slots__" in vars(kind) and typing.NamedTuple not in bases:  # that sets them itself
            body["__slots__"] = vars(kind)["__slots__"]
        arguments = (*arguments[:3], body, *arguments[4:])
    return definitions.skeleton, (make, arguments, bases), state, None, None, set_state
