"""The exceptions of the library that are also what Python's own functions raise in such a case."""

from __future__ import annotations

from swarmlet.errors import UsageError, WorkError


class ArgumentError(UsageError, ValueError):
    """An argument has a value that the method cannot take."""


class LateError(WorkError, TimeoutError):
    """A result has not come in time."""


class RemoteTracebackError(Exception):
    """The ``__cause__`` of what a function raised: the ``text`` of its traceback on the ``node``."""

    def __init__(self, node: str, text: str) -> None:
        super().__init__(node, text)
        self.node = node
        self.text = text

    def __str__(self) -> str:
        return f"on node {self.node}\n{self.text.rstrip()}"
