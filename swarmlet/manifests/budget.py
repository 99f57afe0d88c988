"""Counts what a project grows to while aliases, variables and references expand. Pure.

Each reader spends before it builds, so that the work ends at the limit.
``docs/reference/limits.md`` has the numbers.
"""

from __future__ import annotations

from typing import Final

#: Most values and bytes of all files of a deployment, with all that they repeat.
MOST_VALUES: Final = 100_000
MOST_BYTES: Final = 16 * 1024 * 1024
#: Most values of one service or workload, and most entries of one of its lists.
MOST_OF_WORKLOAD: Final = 10_000
MOST_ENTRIES: Final = 256
#: An entry of such a list, and a line of a file of variables, count as this many values: they take longer.
VALUES_OF_ENTRY: Final = 4
#: Most bytes of one text after its variables are filled in.
MOST_TEXT: Final = 1024 * 1024
#: Most levels of maps and lists, of variables in defaults, and of services that extend each other.
MOST_DEPTH: Final = 50
#: Most faults that are looked at for one request or object.
MOST_FAULTS: Final = 100

_REPEATED: Final = "after expanding aliases, variables and references, the input has more than"
_ADVICE: Final = "use fewer of them, or deploy the input in parts (docs/reference/limits.md)"


class TooLargeError(Exception):
    """Input passes a limit. It is no ``ValueError``, after which a reader would go on with the next value.

    Attributes:
        line, path: The place at which it passed the limit; line 0 until a reader names it.
    """

    def __init__(self, text: str, line: int = 0, path: str = "") -> None:
        super().__init__(text)
        self.line, self.path = line, path

    def at(self, line: int, path: str = "") -> TooLargeError:
        """Return the error with a place, unless it has one."""
        return self if self.line else TooLargeError(str(self), line, path)


class Budget:
    """The values and bytes that were made so far."""

    def __init__(self) -> None:
        """Begin with nothing spent."""
        self._values = self._bytes = 0

    def spend(self, *, values: int = 0, size: int = 0) -> None:
        """Count values and bytes that are about to be made.

        Raises:
            TooLargeError: They are too many, with those before.
        """
        self._values += values
        self._bytes += size
        if self._values > MOST_VALUES:
            raise TooLargeError(f"{_REPEATED} {MOST_VALUES} values: {_ADVICE}")
        if self._bytes > MOST_BYTES:
            raise TooLargeError(f"{_REPEATED} {MOST_BYTES >> 20} MiB: {_ADVICE}")

    def spend_text(self, size: int) -> None:
        """Count a text that is about to be joined from parts.

        Raises:
            TooLargeError: It is too long, by itself or with those before.
        """
        if size > MOST_TEXT:
            raise TooLargeError(
                f"a string is larger than {MOST_TEXT >> 20} MiB after its variables are substituted: put "
                "large data into a file (docs/reference/limits.md)"
            )
        self.spend(size=size)
