"""Starts and ends both installed programs, as fast as Python allows.

An interruption while a program still loads ends the program without a traceback.
"""

from __future__ import annotations

import atexit
import contextlib
import os
import signal
import sys
from collections.abc import Iterator
from typing import NoReturn

from swarmlet.imports import uncollected


def swarmlet() -> NoReturn:
    """Run ``swarmlet`` and end with its exit code."""
    with _loading():
        from swarmlet.cli.node import main  # noqa: PLC0415 - this import takes most of the time
    _end(main())


def stratoswarm() -> NoReturn:
    """Run ``stratoswarm`` and end with its exit code."""
    with _loading():
        from swarmlet.cli.cluster import main  # noqa: PLC0415 - likewise
    _end(main())


@contextlib.contextmanager
def _loading() -> Iterator[None]:
    """Restore the default reaction to Ctrl-C, unless the parent process ignores it."""
    handler = signal.getsignal(signal.SIGINT)
    if handler is signal.default_int_handler:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    with uncollected():
        yield
    signal.signal(signal.SIGINT, handler)


def _end(code: int) -> NoReturn:
    """End as the interpreter does, but let the kernel free the memory, which is done at once."""
    if threading := sys.modules.get("threading"):
        threading._shutdown()  # noqa: SLF001 - waits for threads; nothing public does only that
    atexit._run_exitfuncs()  # noqa: SLF001 - likewise
    for stream in (sys.stdout, sys.stderr):
        with contextlib.suppress(OSError, ValueError):
            stream.flush()
    os._exit(code)
