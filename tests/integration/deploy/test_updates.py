"""An outside observer asks every replica directly, 50 times a second, while a service is changed."""

from __future__ import annotations

import http.client
import json
import socket
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.harness import World, eventually

pytestmark = pytest.mark.timeout(240)

#: Serves its version at its own port, and tells the observer where that is.
SERVER = """
import http.server, os, socket, sys
class Answer(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(int(os.environ["STATUS"]))
        self.end_headers()
        self.wfile.write(os.environ["VERSION"].encode())
    def log_message(self, *_):
        pass
print("this is", os.environ["VERSION"], flush=True)
port = int(os.environ["SWARM_PORT"])
server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Answer)
with socket.create_connection(("127.0.0.1", int(os.environ["OBSERVER"]))) as told:
    told.sendall(str(port).encode())
server.serve_forever()
"""


class Observer:
    """Knows every replica that ever began, and asks each whether it serves."""

    def __init__(self) -> None:
        self._socket = socket.create_server(("127.0.0.1", 0))
        self.port = self._socket.getsockname()[1]
        self._ports: set[int] = set()
        self._ended = threading.Event()
        self.versions: dict[int, str] = {}
        self.least: int | None = None
        self.rounds = 0
        self._threads = [threading.Thread(target=self._listen), threading.Thread(target=self._ask)]
        for one in self._threads:
            one.start()

    def _listen(self) -> None:
        self._socket.settimeout(0.2)
        while not self._ended.is_set():
            try:
                connection, _ = self._socket.accept()
            except TimeoutError:
                continue
            with connection:
                self._ports.add(int(connection.recv(16) or 0))

    def _ask(self) -> None:
        while not self._ended.wait(0.02):
            found = {port: version for port in tuple(self._ports) if (version := _serves(port))}
            self.versions = found
            self.rounds += 1
            if self.least is not None:
                self.least = min(self.least, len(found))

    def watch(self) -> None:
        """Begin to count from what serves now."""
        self.least = len(self.versions)

    def end(self) -> None:
        self._ended.set()
        for one in self._threads:
            one.join(5)
        self._socket.close()


def _serves(port: int) -> str | None:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=2)
    try:
        connection.request("GET", "/")
        answer = connection.getresponse()
        return answer.read().decode() if answer.status == 200 else None
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()


@pytest.fixture
def observer() -> Iterator[Observer]:
    made = Observer()
    try:
        yield made
    finally:
        made.end()


@pytest.fixture
def town(world: World) -> World:
    world.start_coordinator()
    for name in ("a", "b", "c"):
        world.device(name, token=world.token())
    for name in ("a", "b", "c"):
        world.wait_state(name, "ready")
    return world


def shop(path: Path, observer: Observer, version: str, *, status: int = 200) -> str:
    """Write a file that deploys three replicas of a version, and return its path."""
    web = {
        "kind": "process",
        "command": ["/usr/bin/python3", "-c", SERVER],
        "replicas": 3,
        "env": {"VERSION": version, "STATUS": str(status), "OBSERVER": str(observer.port)},
        "health": {"http": "/", "every_s": 1, "start_s": 5},
        "update": {"healthy_for_s": 1, "deadline_s": 60},
    }
    file = path / f"{version}.json"
    file.write_text(json.dumps({"app": "shop", "workloads": {"web": web}}))
    return str(file)


def test_a_service_that_is_changed_never_has_fewer_replicas(
    town: World, observer: Observer, tmp_path
) -> None:
    town.stratoswarm_ok("deploy", shop(tmp_path, observer, "one"))
    eventually(lambda: sorted(observer.versions.values()) == ["one"] * 3, "three replicas serving")
    observer.watch()

    town.stratoswarm_ok("deploy", shop(tmp_path, observer, "two"))
    eventually(lambda: sorted(observer.versions.values()) == ["two"] * 3, "the new version serving")
    assert observer.least == 3

    # One that answers badly goes back by itself, and whoever deployed it hears of it.
    failed = town.stratoswarm("deploy", shop(tmp_path, observer, "bad", status=500), timeout_s=120)
    assert failed.returncode == 1, failed.stderr
    assert "SWL-515" in failed.stderr
    eventually(lambda: sorted(observer.versions.values()) == ["two"] * 3, "the good version serving alone")
    assert observer.least == 3
    assert "stratoswarm logs --previous web" in town.stratoswarm_ok("update", "status", "web")
    assert town.stratoswarm_ok("logs", "--previous", "web").startswith("this is bad")

    node = town.workload("web")["assignments"][0]["node"]
    town.stratoswarm_ok("nodes", "drain", node)

    def is_empty() -> bool:
        live = [one for one in town.workload("web")["assignments"] if one["state"] == "running"]
        return len(live) == 3 and all(one["node"] != node for one in live)

    eventually(is_empty, "the drained node being empty", 60)
    time.sleep(0.2)
    assert observer.least == 3
    assert observer.rounds > 100


def test_a_coordinator_that_is_killed_in_the_middle_of_an_update_finishes_it(
    town: World, observer: Observer, tmp_path
) -> None:
    town.stratoswarm_ok("deploy", shop(tmp_path, observer, "one"))
    eventually(lambda: sorted(observer.versions.values()) == ["one"] * 3, "three replicas serving")
    observer.watch()
    town.stratoswarm_ok("deploy", "--detach", shop(tmp_path, observer, "two"))
    eventually(lambda: "two" in observer.versions.values(), "the first new replica serving")
    assert town.coordinator is not None
    town.coordinator.kill()
    time.sleep(1)
    assert "one" in observer.versions.values()
    town.start_coordinator()
    eventually(lambda: sorted(observer.versions.values()) == ["two"] * 3, "the update being finished", 90)
    assert observer.least == 3


def test_a_move_to_a_node_where_the_copy_crashes_ends_and_says_why(town: World) -> None:
    script = 'echo on $SWARM_NODE_NAME; [ "$SWARM_NODE_NAME" = b ] && exit 7; sleep 600'
    town.stratoswarm_ok("nodes", "cordon", "b")
    town.stratoswarm_ok("run", "--name", "web", "--mode", "service", "-d", "--", "sh", "-c", script)
    eventually(lambda: town.workload("web")["running"] == 1, "the service running")
    town.stratoswarm_ok("nodes", "uncordon", "b")
    (before,) = town.workload("web")["assignments"]
    moved = town.stratoswarm("migrate", "web", "--to", "b", timeout_s=120)
    assert (moved.returncode, "SWL-524" in moved.stderr, "exit code 7" in moved.stderr) == (1, True, True)
    live = [one["assignment_id"] for one in town.workload("web")["assignments"] if one["state"] == "running"]
    assert live == [before["assignment_id"]]
    assert "could not be moved" in town.stratoswarm_ok("why", "web")
    assert town.stratoswarm_ok("logs", "--previous", "web").startswith("on b")
