"""Prepares the garbage collector for the connections and records of thousands of nodes."""

from __future__ import annotations

import gc
from typing import Final

#: Net number of new objects between two collections of the young generation.
YOUNG: Final = 5000


def spare() -> None:
    """Make collections smaller and rarer. Call this once, after the modules are loaded.

    Modules are never freed, so the collector ignores them. Records are not tracked (``model/records.py``),
    and connections are freed without the collector. By default it scans all objects again and again, which
    takes 0.15 s each time with 10,000 nodes.
    """
    gc.freeze()
    gc.set_threshold(YOUNG, 10, 10)
