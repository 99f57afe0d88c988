"""The files that a deployment is given: names of this machine, or a content in place of a file."""

from __future__ import annotations

import datetime as dt
import json
import os
from collections.abc import Mapping, Sequence
from typing import Any

from swarmlet.client.deploy.compose_project import read_bytes
from swarmlet.errors import usage_error


class Given:
    """Reads each file once, since a pipe gives its data once. A content stands where standard input would."""

    def __init__(self, files: Sequence[str] | Mapping[str, Any]) -> None:
        self.is_content = isinstance(files, Mapping)
        self._read: dict[str, bytes] = {}
        if isinstance(files, Mapping):
            self.names, self._read["-"] = ["-"], as_json(files)
        else:
            self.names = [os.fspath(name) for name in ([files] if isinstance(files, str) else files)]

    def shown(self, path: str) -> str:
        """Return the name of a file in messages."""
        return path if path != "-" else "the mapping" if self.is_content else "stdin"

    def read(self, path: str) -> bytes:
        """Return the beginning of a file.

        Raises:
            SwarmletError: ``SWL-400`` when it cannot be read.
        """
        if path not in self._read:
            try:
                self._read[path] = read_bytes(path)
            except (OSError, ValueError) as fault:
                cause = (getattr(fault, "strerror", None) or str(fault)).lower()
                detail = f"the file {path} cannot be read: {cause}"
                raise usage_error(detail, "stratoswarm deploy FILE") from None
        return self._read[path]


def as_json(content: Mapping[str, Any]) -> bytes:
    """Return the file that a mapping stands for; paths and lengths of time become texts.

    Raises:
        SwarmletError: ``SWL-400`` for a value that no file can have.
    """
    try:
        return json.dumps(content, default=_plain, allow_nan=False).encode()
    except (TypeError, ValueError, RecursionError) as fault:
        hint = "give texts, numbers, paths, lists and mappings"
        raise usage_error(f"a value cannot stand in a deploy file: {fault}", hint) from None


def _plain(value: object) -> object:
    if isinstance(value, os.PathLike):
        return os.fsdecode(value)
    if isinstance(value, dt.timedelta):
        return (
            f"{value // dt.timedelta(milliseconds=1)}ms"
            if value.microseconds
            else f"{value.total_seconds():.0f}s"
        )
    if isinstance(value, Mapping):
        return dict(value)
    raise TypeError(f"it is of type {type(value).__name__}")
