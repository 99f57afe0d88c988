"""Stops a process that no service manager stops for us."""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable
from typing import Final

from swarmlet.errors import unfinished

#: Seconds for a node or a cluster to stop.
STOP_S: Final = 35.0


def stop_process(pid: int, is_running: Callable[[], bool]) -> None:
    """Ask a process to exit, and wait while ``is_running`` returns true.

    Raises:
        SwarmletError: ``SWL-205`` after :data:`STOP_S`.
    """
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGTERM)
    until = time.monotonic() + STOP_S
    while is_running():
        if time.monotonic() > until:
            raise unfinished(f"stopping process {pid}", STOP_S)
        time.sleep(0.05)
