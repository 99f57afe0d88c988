"""Runs a program and counts its calls of functions, on all threads.

Arguments: a file, the program as ``MODULE:FUNCTION``, and the program's own. A line with the number of calls
and of modules is added to the file at each SIGURG, and at the end.
"""

from __future__ import annotations

import atexit
import importlib
import signal
import sys
import threading
from _lsprof import Profiler


def main(file: str, program: str, *words: str) -> None:
    """Count until the program ends."""
    profilers: list[Profiler] = []

    def begin(*_event: object) -> None:
        profilers.append(profiler := Profiler(subcalls=False))
        profiler.enable()

    def tell(*_signal: object) -> None:
        calls = sum([entry.callcount for profiler in profilers for entry in profiler.getstats()])
        with open(file, "a") as lines:  # noqa: PTH123 - pathlib would be counted
            lines.write(f"{calls} {len(sys.modules) - before}\n")

    before = len(sys.modules)
    signal.signal(signal.SIGURG, tell)
    atexit.register(tell)
    if sys.version_info < (3, 12):  # later, one profiler sees all threads
        threading.setprofile(begin)
    begin()
    module, _, function = program.partition(":")
    sys.argv = [function, *words]
    getattr(importlib.import_module(module), function)()


if __name__ == "__main__":
    main(*sys.argv[1:])
