"""The limit of this process for open files, and the connections to ports that it has room for."""

from __future__ import annotations

import contextlib
import os
import resource
from typing import Final

#: Open files that connections leave to all other work, beside a quarter of the rest.
_RESERVED: Final = 512
#: Bytes of the machine's memory for each connection, with its buffers here and in the kernel.
_BYTES_EACH: Final = 100_000
#: The fewest connections that a machine takes; one port can have 240 of them.
_LEAST: Final = 270


def raise_limit() -> int:
    """Raise the soft limit of open files to the hard one; return the limit in effect.

    Each connection needs a file descriptor. The soft limit is 1024 almost everywhere, for programs that call
    select(2). Agents and coordinators do not call it.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    # A kernel may cap the limit below the hard one (fs.nr_open); then the soft limit stays unchanged.
    with contextlib.suppress(OSError, ValueError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        soft = hard
    return soft


def most_connections(memory_gb: float | None = None) -> int:
    """Return how many connections to ports fit its open files and this memory, by default the machine's."""
    files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    memory = int(memory_gb * 1e9) if memory_gb else os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    return max(_LEAST, min((files - _RESERVED) * 3 // 4, memory // _BYTES_EACH))


def most_downloads() -> int:
    """Return for how many nodes at a time its open files suffice to send images; each takes about four."""
    files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return max(32, files // 16)
