"""The line from a version to the process that started it for its trial (``trial.py``).

The version says once that it has connected. When the line ends, the parent was killed, and the version ends
too, unless the parent has released it. Both bytes keep their meaning in all versions.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Callable
from typing import Final

from swarmlet.system import installation

CONNECTED: Final = b"c"
RELEASED: Final = b"r"
#: The exit code that asks the parent to start the installed program again (``image/launcher/waiter.c``).
RESTART: Final = 75


class Parent:
    """The parent of this process, if that waits for it; else every method does nothing."""

    def __init__(self, line: int | None = None) -> None:
        self._line = line
        self._has_told = False

    @classmethod
    def of_this_process(cls) -> Parent:
        """Return the parent that the variables of this process describe; call it once."""
        return cls(installation.take_line_to_parent())

    @property
    def waits(self) -> bool:
        """Whether a parent stands for this process."""
        return self._line is not None

    def watch(self, gone: Callable[[], None]) -> None:
        """Call ``gone`` from the running event loop when the parent is killed."""
        loop, line = asyncio.get_running_loop(), self._line
        if line is None:
            return

        def read() -> None:
            said = b""
            with contextlib.suppress(OSError):
                said = os.read(line, 1)
            loop.remove_reader(line)
            os.close(line)
            self._line = None
            if said != RELEASED:
                gone()

        loop.add_reader(line, read)

    def connected(self) -> None:
        """Tell the parent that this version has reached its cluster."""
        if self._line is not None and not self._has_told:
            self._has_told = True
            with contextlib.suppress(OSError):
                os.write(self._line, CONNECTED)
