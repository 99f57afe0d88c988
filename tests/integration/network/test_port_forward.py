"""A port of a workload reached from the admin's machine, over the node's one connection."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import socket
import threading
import urllib.request
from collections.abc import Iterator

import pytest

from tests.fakes.ports import free_port
from tests.integration.harness import World, eventually

SERVER = """
import http.server, os
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(os.environ["SWARM_INDEX"].encode() * 1000)
    def log_message(self, *words): pass
server = http.server.HTTPServer(("", int(os.environ["SWARM_PORT"])), Handler)
print("listens", flush=True)
server.serve_forever()
"""
ECHO = """
import os, socket, threading
with socket.create_server(("", int(os.environ["SWARM_PORT"]))) as door:
    print("listens", flush=True)
    while True:
        one, _ = door.accept()
        def answer(one=one):
            one.sendall(b"hello")
            while data := one.recv(65536): one.sendall(data)
            one.close()
        threading.Thread(target=answer, daemon=True).start()
"""


def serve(world: World, name: str, program: str, *words: str) -> None:
    """Run a program of two replicas and wait until both listen."""
    world.stratoswarm_ok(
        "run", "--name", name, "--replicas", "2", *words, "--", "/usr/bin/python3", "-c", program
    )
    eventually(lambda: world.workload(name).get("running") == 2, f"{name} running")
    listening(world, name, 2)


def listening(world: World, name: str, replicas: int) -> None:
    """Wait until the programs of so many replicas take connections, which is after they run."""
    eventually(lambda: world.stratoswarm_ok("logs", name).count("listens") == replicas, f"{name} listening")


@contextlib.contextmanager
def forwarded(world: World, *words: str) -> Iterator[int]:
    """Run ``port-forward`` and yield the port that it listens on."""
    command = [*world.of_cluster.stratoswarm, "port-forward", "--data-dir", str(world.cluster_dir), *words]
    forward = world.start(command, f"forward-{len(world.running)}.log")
    found = eventually(lambda: re.search(r"forwarding 127\.0\.0\.1:(\d+) to", forward.output), "the port")
    try:
        yield int(found[1])
    finally:
        forward.process.send_signal(signal.SIGINT)
        assert forward.process.wait(10) in {130, -signal.SIGINT}


def fetch(port: int) -> bytes:
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=10) as answer:
        return answer.read()


@pytest.fixture
def cluster(world: World) -> World:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    return world


def test_a_port_here_leads_to_one_of_a_replica(cluster: World) -> None:
    serve(cluster, "web", SERVER)
    with forwarded(cluster, "web") as port:
        assert fetch(port) == b"0" * 1000
    with forwarded(cluster, "web", "--replica", "1") as port:
        assert fetch(port) == b"1" * 1000


def test_bytes_go_both_ways_and_each_half_ends_by_itself(cluster: World) -> None:
    serve(cluster, "echo", ECHO)
    text = os.urandom(3_000_000)
    with forwarded(cluster, "echo") as port:
        with socket.create_connection(("127.0.0.1", port), timeout=20) as one:
            assert one.recv(5) == b"hello", "what is said first is not lost"
            speaker = threading.Thread(target=lambda: (one.sendall(text), one.shutdown(socket.SHUT_WR)))
            speaker.start()
            heard = bytearray()
            while data := one.recv(65536):
                heard += data
            speaker.join()
            assert heard == text
        many = [socket.create_connection(("127.0.0.1", port), timeout=20) for _ in range(30)]
        assert [one.recv(5) for one in many] == [b"hello"] * 30
        for one in many:
            one.close()


@pytest.mark.parametrize(
    ("words", "code", "says"),
    [
        (("nobody", "80"), 5, "there is no workload nobody"),
        (("quiet", "1"), 3, "port 1 of quiet cannot be reached"),
        (("quiet", "--replica", "7"), 2, "replica"),
        (("quiet", "80000"), 2, "80000"),
        (("quiet", "http"), 2, "http"),
        (("quiet", "7000:1"), 3, "stratoswarm port-forward {place} quiet 7000:2"),
        (("box",), 2, "stratoswarm port-forward {place} box PORT"),
    ],
)
def test_what_cannot_be_reached_is_said_at_once(
    cluster: World, words: tuple[str, ...], code: int, says: str
) -> None:
    cluster.stratoswarm_ok("run", "--name", "quiet", "--", "sleep", "600")
    eventually(lambda: cluster.workload("quiet").get("running"), "it running")
    cluster.stratoswarm_ok("run", "--detach", "--name", "box", "example.invalid/box")
    done = cluster.stratoswarm("port-forward", *words)
    assert (done.returncode, done.stdout) == (code, "")
    assert says.format(place=f"--data-dir {cluster.cluster_dir}") in done.stderr


def test_a_program_of_this_very_machine_is_no_stranger_on_its_port(cluster: World) -> None:
    port = free_port()
    server = ("--", "/usr/bin/python3", "-c", SERVER)
    cluster.stratoswarm_ok("run", "--name", "web", "--port", str(port), *server)
    listening(cluster, "web", 1)
    refused = cluster.stratoswarm("port-forward", "web", str(port))
    hint = f"stratoswarm port-forward --data-dir {cluster.cluster_dir} web :{port}"
    assert (refused.returncode, hint in refused.stderr) == (1, True)
    assert f"port {port} is in use by web itself" in refused.stderr
    with forwarded(cluster, "web") as other:
        assert other != port
        assert fetch(other) == b"0" * 1000
