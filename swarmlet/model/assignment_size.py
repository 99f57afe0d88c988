"""Measures assignments as they are sent to a node. Pure."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from swarmlet.model.workload import Assignment

#: Bytes of assignments in one message; a frame holds 65,536 and the rest of the message is small.
PART_BYTES = 60_000
#: Least size of a value, in bytes: a frame may hold 16,384 values.
_VALUE_BYTES = 4

_encoder = msgspec.msgpack.Encoder()


def fits(assignment: Assignment) -> bool:
    """Return whether one assignment fits into a message at all."""
    return size_of((assignment,)) <= PART_BYTES


def size_of(values: Iterable[Assignment] | Iterable[str]) -> int:
    """Return the bytes of assignments, or of their ids, in a message."""
    return sum(max(len(_encoder.encode(value)), _VALUE_BYTES * _count(value)) for value in values)


def _count(value: Assignment | str) -> int:
    """Return the approximate number of values in an encoded assignment."""
    if isinstance(value, str):
        return 1
    spec = value.spec
    steps = sum(
        24 + len(step.command) + len(step.entrypoint) + 2 * (len(step.env) + len(step.secret_env))
        for step in spec.before or ()
    )
    return (
        steps
        + 2 * len(spec.secret_env or ())
        + (
            64
            + len(spec.command)
            + 2 * len(spec.env)
            + len(spec.constraints)
            + 12 * len(value.published or ())
        )
    )
