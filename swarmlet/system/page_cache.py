"""Tells the system that the cached pages of a file are not needed."""

from __future__ import annotations

import contextlib
import os
from typing import IO


def release(file: IO[bytes]) -> None:
    """Drop the pages that are on the disk, and begin to write the others, so that a sync ends sooner."""
    file.flush()
    if hasattr(os, "posix_fadvise"):
        with contextlib.suppress(OSError):
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
