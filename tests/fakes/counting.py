"""Counts work, so that tests of costs need no clock."""

from __future__ import annotations

import contextlib
import sys
from collections import Counter
from collections.abc import Iterator
from types import FrameType
from typing import Any


@contextlib.contextmanager
def count_lines() -> Iterator[Counter[str]]:
    """Yield a counter of the lines that this thread runs in each function of the product."""
    counts, earlier = Counter[str](), sys.gettrace()

    def trace(frame: FrameType, _event: str, _argument: object) -> Any:
        if not frame.f_globals.get("__name__", "").startswith("swarmlet."):
            return None
        counts[frame.f_code.co_qualname] += 1
        return trace

    sys.settrace(trace)
    try:
        yield counts
    finally:
        sys.settrace(earlier)
