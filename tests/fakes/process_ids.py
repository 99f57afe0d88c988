"""Finds a workload's process from outside; the workload itself knows only its number in its own namespace."""

from __future__ import annotations

import contextlib
import re
from pathlib import Path


def say_id(variable: str = "$$") -> str:
    """Return the shell's words for a text that :func:`find_pid` takes; ``variable`` has a process number."""
    return f"$(readlink /proc/self/ns/pid | tr -dc 0-9)-{variable}"


def find_pid(said: str) -> int | None:
    """Return our number of the process that :func:`say_id` named, while it runs."""
    namespace, _, inner = said.strip().partition("-")
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            is_there = str((process / "ns/pid").readlink()) == f"pid:[{namespace}]"
            if is_there and re.search(rf"(?m)^NSpid:.*\s{inner}$", (process / "status").read_text()):
                return int(process.name)
    return None
