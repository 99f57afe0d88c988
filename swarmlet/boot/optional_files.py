"""Reads files that may be missing, or closed to this user."""

from __future__ import annotations

import os
from pathlib import Path


def text_of(path: Path) -> str:
    """Return the content of a file; nothing when it cannot be read."""
    try:
        return os.fsdecode(path.read_bytes())
    except OSError:
        return ""
