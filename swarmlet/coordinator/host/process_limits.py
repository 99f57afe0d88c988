"""Prepares this process for the connections and records of thousands of nodes."""

from __future__ import annotations

import contextlib
import gc
import resource
from typing import Final


def take_all() -> int:
    """Raise the soft limit of open files to the hard one; return the limit in effect.

    Each node's connection needs a file descriptor. The soft limit is 1024 almost everywhere, for programs
    that call select(2). The coordinator does not call it, and with that limit it would refuse nodes from
    about a thousand on.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    # A kernel may cap the limit below the hard one (fs.nr_open); then the soft limit stays unchanged.
    with contextlib.suppress(OSError, ValueError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        soft = hard
    return soft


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
