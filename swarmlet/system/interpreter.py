"""The Python interpreter of this program, which also runs workloads that are Python."""

from __future__ import annotations

import os
import stat
import sys

from swarmlet.model import interpreter
from swarmlet.model.interpreter import Interpreter
from swarmlet.system.path_access import closed


def own() -> Interpreter | None:
    """Return the interpreter of this program; ``None`` when no wheels exist for it."""
    if sys.implementation.name != "cpython" or sys.platform != "linux":
        return None
    try:
        libc = os.confstr("CS_GNU_LIBC_VERSION") or ""
    except (OSError, ValueError):  # musl has no such value
        libc = ""
    bits = 64 if sys.maxsize > 2**32 else 32
    return interpreter.name(sys.version_info[:2], sys.abiflags, libc, os.uname().machine, bits)


def closed_at() -> str:
    """Return the file or directory that keeps workloads from this interpreter; empty when they can use it.

    Workloads of an agent that runs as root have their own users; all others have the agent's rights.
    """
    if os.geteuid():
        return ""
    library = getattr(os, "__file__", "")  # a small interpreter has its library in itself
    needed = ((sys.executable, stat.S_IXOTH), (library, stat.S_IROTH))
    return next(
        (blocked for path, permission in needed if path and (blocked := closed(path, permission))), ""
    )
