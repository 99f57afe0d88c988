"""The glibc of this machine, which need not be the C library of this program."""

from __future__ import annotations

import os
import re
from typing import Final

#: The dynamic loader of each processor that has standalone builds of Python.
LOADERS: Final = {
    "x86_64": "/lib64/ld-linux-x86-64.so.2",
    "aarch64": "/lib/ld-linux-aarch64.so.1",
    "armv7l": "/lib/ld-linux-armhf.so.3",
}
#: The processors whose programs a kernel runs, the widest first: a system may be narrower than its kernel.
_RUNS: Final = {"aarch64": ("aarch64", "armv7l"), "armv8l": ("armv7l",)}
_MOST_BYTES: Final = 1024 * 1024


def platform(machine: str, root: str = "") -> str:
    """Return the machine's glibc as a platform such as ``manylinux_2_36_x86_64``; empty without one.

    Args:
        machine: The output of ``uname -m``.
        root: The directory with the machine's files.
    """
    for processor in _RUNS.get(machine, (machine,)):
        if processor in LOADERS and (minor := _minor(root + LOADERS[processor])):
            return f"manylinux_2_{minor}_{processor}"
    return ""


def _minor(loader: str) -> int:
    """Return the minor version of a loader, by its file's name before 2.34, else by its text; or 0."""
    if named := re.search(r"/ld-2\.(\d{1,3})\.so\Z", os.path.realpath(loader)):
        return int(named[1])
    try:
        with open(loader, "rb") as file:  # noqa: PTH123 - pathlib costs milliseconds at every start
            found = re.search(rb" release version 2\.(\d{1,3})", file.read(_MOST_BYTES))
    except OSError:
        return 0
    return int(found[1]) if found else 0
