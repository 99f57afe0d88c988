"""A node with much work behind a line of 1 Mbit/s takes it once, and what is to stop does not wait for it.

The line is a relay on loopback that passes so many bytes a second each way and holds few back.
"""

from __future__ import annotations

import contextlib
import os
import re
import socket
import threading
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.fakes.ports import free_port
from tests.integration.harness import World, eventually

#: Bytes a second each way: 1 Mbit/s.
RATE = 125_000
#: Bytes that the line holds back each way, about 100 ms.
HELD = 12_000
#: Replicas and the size of each one's environment: 9 s of the line.
REPLICAS = 60
ENV_BYTES = 18_000


class Line:
    """Passes TCP to a port of loopback, both ways at :data:`RATE`; counts the bytes."""

    def __init__(self, port: int) -> None:
        self.target = port
        self.passed: Counter[str] = Counter()
        self.connections = 0
        self._open: list[socket.socket] = []
        self._threads: list[threading.Thread] = []
        self._listener = _narrow()
        self._listener.bind(("127.0.0.1", 0))
        self._listener.listen()
        self.port = int(self._listener.getsockname()[1])
        self._start(self._accept)

    def _start(self, target: Any, *given: Any) -> None:
        self._threads.append(threading.Thread(target=target, args=given))
        self._threads[-1].start()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                node, _ = self._listener.accept()
                self.connections += 1
                centre = _narrow()
                self._open += [node, centre]
                centre.connect(("127.0.0.1", self.target))
                self._start(self._pass, "up", node, centre)
                self._start(self._pass, "down", centre, node)

    def _pass(self, way: str, source: socket.socket, sink: socket.socket) -> None:
        free_at = time.monotonic()
        with contextlib.suppress(OSError):
            while data := source.recv(2048):
                free_at = max(free_at, time.monotonic()) + len(data) / RATE
                time.sleep(max(0.0, free_at - time.monotonic()))
                sink.sendall(data)
                self.passed[way] += len(data)
        for one in (source, sink):
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        for one in (self._listener, *self._open):
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
        for thread in self._threads:
            thread.join(timeout=10)
        for one in (self._listener, *self._open):
            one.close()


def _narrow() -> socket.socket:
    """Return a socket that holds little back; it has to be told before it is connected."""
    made = socket.socket()
    made.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, HELD)
    return made


@pytest.fixture
def line(world: World) -> Iterator[Line]:
    world.port = free_port()
    made = Line(world.port)
    try:
        world.start_coordinator("--advertise", f"127.0.0.1:{made.port}")
        yield made
    finally:
        made.close()


def replicas(world: World, name: str, state: str) -> list[dict[str, Any]]:
    """Return the replicas of a workload that are in a state."""
    (found,) = (one for one in world.view("ps", "--all")["items"] if one["name"] == name)
    return [one for one in found["assignments"] if one["state"] == state]


@pytest.mark.timeout(120)
def test_much_work_comes_once_and_what_is_to_stop_does_not_wait_for_it(world: World, line: Line) -> None:
    world.device("far", token=world.token())
    world.wait_state("far", "ready")
    world.stratoswarm_ok("run", "--name", "small", "--", "sleep", "600")
    eventually(lambda: replicas(world, "small", "running"), "the small one running")
    before = line.passed["down"]
    env = [word for number in range(ENV_BYTES // 3000) for word in ("--env", f"K{number}={'v' * 3000}")]
    world.stratoswarm_ok(
        "run", "-d", "--name", "large", "--replicas", str(REPLICAS), *env, "--", "sleep", "600"
    )
    world.stratoswarm_ok("stop", "small")
    running = eventually(
        lambda: (found := replicas(world, "large", "running")) and len(found) == REPLICAS and found,
        "all of the large one running",
        60,
    )
    (stopped,) = replicas(world, "small", "stopped")
    assert sum(one["since_ms"] > stopped["since_ms"] for one in running) > REPLICAS // 4
    work = REPLICAS * ENV_BYTES
    assert work < line.passed["down"] - before < 1.1 * work
    assert line.connections == 2, "one to join, and one that lasts"


@pytest.mark.usefixtures("line")
def test_a_replica_says_how_much_of_its_file_is_here(world: World, tmp_path: Path) -> None:
    big = tmp_path / "big"
    big.write_bytes(os.urandom(2_500_000))
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    world.stratoswarm_ok("run", "--name", "slow", "--file", str(big), "--detach", "--", "test", "-s", "big")
    eventually(
        lambda: re.search(r"downloaded \d+ of \d+ MB of big", world.stratoswarm_ok("ps")), "its progress", 30
    )
