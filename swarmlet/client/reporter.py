"""The receiver of what an operation says while it works: the terminal of a command, or a program's log."""

from __future__ import annotations

from typing import Protocol

from swarmlet.model.warning_classes import WarningText


class Reporter(Protocol):
    """Takes progress and warnings, one line at a time."""

    def say(self, text: str) -> None:
        """Take progress or advice."""
        ...

    def warn(self, text: WarningText) -> None:
        """Take a warning."""
        ...
