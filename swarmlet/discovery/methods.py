"""The interface of every way of discovery: it searches until cancelled, and reports addresses."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Protocol

from swarmlet.discovery.sightings import Sighting

Tell = Callable[[Sighting], None]


class Way(Protocol):
    """One way to find a cluster.

    ``name`` is for people. ``trouble`` says why the way cannot find anything here, during or after its
    search; otherwise it is empty. ``idle`` says that there is nothing to search. ``ignored`` counts useless
    messages, by reason.
    """

    name: str
    trouble: str
    idle: bool
    ignored: Counter[str]

    async def search(self, tell: Tell) -> None:
        """Search and report sightings until cancelled; return early when no more can come.

        Errors of the network and messages of strangers raise nothing.
        """
        ...
