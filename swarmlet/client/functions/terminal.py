"""Writes the output of functions and one line of progress to this program's streams."""

from __future__ import annotations

import contextlib
import shutil
import sys
import threading

from swarmlet.client.log_reporter import logger
from swarmlet.model.warning_classes import WarningText


class Terminal:
    """Keeps the line of progress apart from all other output. A stream that fails is ignored."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._line = ""

    def show(self, lines: str, is_error: bool) -> None:
        """Write whole lines to standard output or standard error."""
        with self._lock:
            line = self._line
            self.progress("")
            _write(lines, is_error=is_error)
            self.progress(line)

    def warn(self, text: WarningText) -> None:
        """Remove the line of progress, and log a warning."""
        self.progress("")
        logger.warning(text)

    def progress(self, text: str) -> None:
        """Replace the line of progress; an empty text removes it."""
        with self._lock:
            if text != self._line:
                text = text[: shutil.get_terminal_size().columns - 1]
                _write(f"\r{text.ljust(len(self._line))}" + ("" if text else "\r"), is_error=True)
                self._line = text


def _write(text: str, *, is_error: bool) -> None:
    stream = sys.stderr if is_error else sys.stdout
    with contextlib.suppress(OSError, ValueError, AttributeError, LookupError):
        encoding = getattr(stream, "encoding", None) or "utf-8"
        stream.write(text.encode(encoding, "replace").decode(encoding))
        stream.flush()


#: A program has one terminal.
TERMINAL = Terminal()
