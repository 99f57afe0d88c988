"""The descriptors behind a stream. Values only."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import NamedTuple

from swarmlet._native import Permit, Splicer
from swarmlet.link.events import Carried

#: What lets a stream carry further connections: see ``_native.Engine.carry``.
Reuse = Permit | tuple[Splicer, str] | None


class StreamDescriptors(NamedTuple):
    """The descriptors whose bytes a stream carries.

    Attributes:
        source: A descriptor to read from.
        sink: A descriptor to write to; may be the same.
        ended: Called when the bytes have ended; returns the exit code of a command, or raises the failure.
        ends_with_source: Whether writing ends when reading has ended.
        copied: Called once the engine has its own copies of the descriptors.
        reuse: Lets the stream of a connection carry further ones.
    """

    source: int | None
    sink: int | None
    ended: Callable[[Carried], Awaitable[int | None]]
    ends_with_source: bool = False
    copied: Callable[[], object] = lambda: None
    reuse: Reuse = None
