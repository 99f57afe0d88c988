"""Chooses ports that stay free until the program under test listens on them."""

from __future__ import annotations

import fcntl
import os
import socket
import tempfile
from pathlib import Path

#: Linux gives ports from 32768 to any socket that needs one, and Swarmlet gives those from 20000 to
#: workloads. Tests that need a fixed port must choose it outside this range.
PORTS = range(10100, 14000)
#: Shared by all test processes of a user, so that they never get the same port at the same time.
_COUNTER = Path(tempfile.gettempdir(), f"swarmlet-test-ports-{os.getuid()}")


def free_port() -> int:
    """Return a port that is free for TCP and UDP, and that no other test has been given recently."""
    for _ in PORTS:
        if is_free(port := PORTS[_count() % len(PORTS)]):
            return port
    raise OSError(f"all ports from {PORTS[0]} to {PORTS[-1]} are in use")


def is_free(port: int) -> bool:
    """Return whether a port can be bound for both TCP and UDP."""
    with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
        try:
            tcp.bind(("", port))
            udp.bind(("", port))
        except OSError:
            return False
    return True


def _count() -> int:
    counter = os.open(_COUNTER, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
    try:
        fcntl.flock(counter, fcntl.LOCK_EX)
        count = int.from_bytes(os.read(counter, 8))
        os.pwrite(counter, (count + 1).to_bytes(8), 0)
        return count
    finally:
        os.close(counter)
