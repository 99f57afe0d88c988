"""Recognises connections from workloads, which may not query this agent: its information is the owner's."""

from __future__ import annotations

import socket

from swarmlet import _native


def is_workload(connection: socket.socket) -> bool:
    """Return whether a workload of this machine is at the other end of a TCP connection."""
    return _native.is_workload(connection.getpeername()[1], connection.getsockname()[1])
