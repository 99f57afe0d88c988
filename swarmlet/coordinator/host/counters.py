"""Stores small numbers over restarts, each in a file. They are not synced: losing one costs little."""

from __future__ import annotations

import contextlib
from pathlib import Path

#: Most decimal digits of a 64-bit number.
_MOST_DIGITS = 20


def read_number(path: Path, below: int) -> int | None:
    """Return the number in a file, if it is at least 1 and less than ``below``."""
    try:
        text = path.read_text().strip()
    except (OSError, UnicodeDecodeError):
        return None
    is_number = text.isascii() and text.isdigit() and len(text) <= _MOST_DIGITS
    return int(text) if is_number and 0 < int(text) < below else None


def write_number(path: Path, number: int) -> None:
    """Write a number to a file atomically; if the disk cannot be written, the old number stays."""
    draft = path.with_name(f"{path.name}.new")
    with contextlib.suppress(OSError):
        draft.write_text(f"{number}\n")
        draft.replace(path)
