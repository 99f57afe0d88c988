"""The table of warnings: each has a row, and the row's class says what it means for data, access and results.

A reporter, a job and a view take only a ``WarningText``, and only a row makes one. A difference that
changes data, access or results needs a row of ``Chosen``, which refuses unless the user passed its option.
"""

from __future__ import annotations

import enum
from typing import NewType, TypeAlias

from swarmlet.errors import usage_error

#: A warning that has a row in the table.
WarningText = NewType("WarningText", str)


@enum.unique
class Harmless(enum.Enum):
    """Warnings that may end with exit code 0, each with the reason."""

    AS_ORIGINAL = "Docker, Compose or Kubernetes does the same"
    AS_WRITTEN = "the file or command asks for exactly this"
    AS_BEFORE = "a deployed app stays as it is"
    NO_EFFECT = "a setting or option has nothing to apply to"
    DETAIL = "only timing, placement, limits, names in listings or the form of the output differ"
    FAILS_OPENLY = "something is missing or unreachable, and whoever needs it gets an error"
    KEEPS_MORE = "data is kept that might have been deleted"
    STATE = "it reports what is going on, and the command's exit code follows the outcome"
    ADVICE = "it points to a likely mistake of the user's, or to a next step"

    def note(self, text: str) -> WarningText:
        """Return a warning of this row."""
        return WarningText(text)


@enum.unique
class Chosen(enum.Enum):
    """Warnings about other data, access or results, each with the option that accepts them."""

    WITHOUT = "--without"
    SPREAD = "x-together: false"
    SOME_VOLUMES = "--only"
    ONE_NODE = "--to"
    PARTIAL = "--partial"

    def note(self, text: str, *, is_chosen: bool) -> WarningText:
        """Return a warning of this row.

        Raises:
            SwarmletError: ``SWL-400``: the user has not passed the row's option.
        """
        if not is_chosen:
            raise usage_error(text, f"to accept this, use  {self.value}")
        return WarningText(text)


Row: TypeAlias = Harmless | Chosen
