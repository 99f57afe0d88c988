"""A file reaches a node over a line that is cut again and again; nobody is given a part or another one."""

from __future__ import annotations

import contextlib
import hashlib
import os
import socket
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fakes.ports import free_port
from tests.integration.harness import World, eventually
from tests.integration.hostile import small_disk

pytestmark = pytest.mark.timeout(300)

SIZE = 12_000_000
#: Bytes towards the node after which a connection is cut, as long as cuts are left.
EVERY = 1_000_000


class Cutting:
    """Passes TCP to a port of loopback, and cuts the first connections in the middle of a transfer."""

    def __init__(self, target: int, cuts: int) -> None:
        self._target = target
        self.cuts = cuts
        self.passed = 0
        self._open: list[socket.socket] = []
        self._threads: list[threading.Thread] = []
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = int(self._listener.getsockname()[1])
        self._start(self._accept)

    def _start(self, target: object, *given: object) -> None:
        self._threads.append(threading.Thread(target=target, args=given))  # type: ignore[arg-type]
        self._threads[-1].start()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                node, _ = self._listener.accept()
                self._open.append(node)
                try:
                    centre = socket.create_connection(("127.0.0.1", self._target))
                except OSError:  # the coordinator starts again
                    node.close()
                    continue
                self._open.append(centre)
                self._start(self._pass, "up", node, centre)
                self._start(self._pass, "down", centre, node)

    def _pass(self, way: str, source: socket.socket, sink: socket.socket) -> None:
        passed = 0
        with contextlib.suppress(OSError):
            while data := source.recv(16 * 1024):
                sink.sendall(data)
                passed += len(data)
                if way == "down":
                    self.passed += len(data)
                    if self.cuts > 0 and passed > EVERY:
                        self.cuts -= 1
                        break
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


@contextlib.contextmanager
def cutting(target: int, cuts: int) -> Iterator[Cutting]:
    line = Cutting(target, cuts)
    try:
        yield line
    finally:
        line.close()


def test_a_transfer_goes_on_where_it_was_cut_also_after_the_coordinator_was_killed(
    world: World, tmp_path: Path
) -> None:
    big = tmp_path / "big"
    big.write_bytes(os.urandom(SIZE))
    world.port = free_port()
    with cutting(world.port, cuts=10) as line:
        # It is known by the line's address alone, or nodes would go past it.
        advertised = ("--advertise", f"127.0.0.1:{line.port}")
        world.start_coordinator(*advertised)
        world.device("pi-1", token=world.token())
        world.wait_state("pi-1", "ready")
        check = f"sha256sum big | grep {hashlib.sha256(big.read_bytes()).hexdigest()}"
        world.stratoswarm_ok(
            "run", "--name", "reader", "--file", str(big), "--detach", "--", "sh", "-c", check
        )
        eventually(lambda: line.cuts <= 6, "four cuts", 120)
        assert world.coordinator is not None
        world.coordinator.kill()
        world.start_coordinator(*advertised)
        eventually(lambda: world.workload("reader").get("state") == "succeeded", "its end", 200)
        assert line.cuts == 0
        # What was on its way at a cut is lost; all else came once.
        assert line.passed < SIZE + 10 * EVERY


def test_a_file_that_was_damaged_on_the_coordinators_disk_runs_nowhere_and_is_brought_anew(
    world: World, tmp_path: Path
) -> None:
    world.start_coordinator()
    tool = tmp_path / "tool.sh"
    tool.write_text("#!/bin/sh\necho well\n")
    tool.chmod(0o755)
    command = ("run", "--source", str(tool), "--detach", "--name")
    world.stratoswarm_ok(*command, "first")  # no node is there yet
    (kept,) = (world.cluster_dir / "content").iterdir()
    kept.write_text("#!/bin/sh\necho ill!\n")
    world.device("pi-1", token=world.token())
    eventually(lambda: world.workload("first").get("state") == "failed", "its failure", 60)
    assert "on the coordinator's disk is damaged" in world.workload("first")["reason"]
    world.stratoswarm_ok(*command, "second")
    eventually(lambda: world.workload("second").get("state") == "succeeded", "its end", 60)
    assert world.stratoswarm_ok("logs", "second") == "well\n"


@pytest.mark.skipif(os.geteuid() != 0, reason="mounting a small disk needs root")
def test_a_node_with_a_full_disk_says_so_and_goes_on_once_there_is_room(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    big = tmp_path / "big"
    big.write_bytes(os.urandom(20_000_000))
    with small_disk(world.directory / "pi-1", "160m") as disk:
        (disk / "ballast").write_bytes(bytes(100_000_000))
        agent = world.device("pi-1", token=world.token())
        world.wait_state("pi-1", "ready")
        command = ("run", "--name", "reader", "--file", str(big), "--detach", "--", "test", "-s", "big")
        world.stratoswarm_ok(*command)
        eventually(lambda: "is full" in str(world.workload("reader")), "its reason", 60)
        (disk / "ballast").unlink()
        eventually(lambda: world.workload("reader").get("state") == "succeeded", "its end", 60)
        agent.stop()
