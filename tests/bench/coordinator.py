"""Runs a coordinator with another heartbeat interval than it ships with, as ``cluster.py`` asks.

Arguments: directory, port, heartbeat interval and lease in milliseconds. Everything else is the product's own
start, and the cluster must have been founded.
"""

from __future__ import annotations

import asyncio
import signal
import sys
from pathlib import Path

import uvloop

from swarmlet.clock import SystemClock
from swarmlet.coordinator.host.listeners import ListenOptions
from swarmlet.coordinator.nodes.lease_grants import Terms
from swarmlet.coordinator.startup import serve
from swarmlet.coordinator.wiring import CoordinatorConfig


async def _run(directory: str, port: str, heartbeat_ms: str, lease_ms: str) -> None:
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    options = ListenOptions("127.0.0.1", int(port), asked=True, second=None, advertise=(f"127.0.0.1:{port}",))
    terms = Terms(int(heartbeat_ms), int(lease_ms))
    await serve(CoordinatorConfig(Path(directory).resolve(), options, terms), SystemClock(), stop)


def main() -> None:
    """Serve until SIGTERM."""
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.run(_run(*sys.argv[1:5]))


if __name__ == "__main__":
    main()
