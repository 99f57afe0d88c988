"""Counts the answers that go on until their client leaves: watches, followed output and live pages."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Iterator
from typing import Final

from swarmlet.errors import Code, error

#: Most watches of one user at a time, and of all users of a coordinator.
MOST_OF_ONE: Final = 256
MOST_OF_ALL: Final = 1024


class Watches:
    """The open watches of a coordinator, by user."""

    def __init__(self) -> None:
        """Begin with none."""
        self._open = Counter[str]()

    @contextlib.contextmanager
    def held(self, actor: str) -> Iterator[None]:
        """Count a watch of a user for the length of a ``with`` block.

        Raises:
            SwarmletError: ``SWL-718``: there are too many.
        """
        if self._open[actor] >= MOST_OF_ONE:
            raise error(Code.TOO_MANY_WATCHES, who="you have", most=str(MOST_OF_ONE))
        if self._open.total() >= MOST_OF_ALL:
            raise error(
                Code.TOO_MANY_WATCHES, who="the users of this coordinator have", most=str(MOST_OF_ALL)
            )
        self._open[actor] += 1
        try:
            yield
        finally:
            self._open[actor] -= 1
            if not self._open[actor]:
                del self._open[actor]
