"""Ports that a workload publishes: served by the coordinator, passed on to replicas that are well."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import socket
import threading
import time
import urllib.request
from collections import Counter
from pathlib import Path

import pytest

from tests.fakes.images import built_image, shell_image
from tests.fakes.ports import free_port
from tests.integration.harness import World, eventually

SERVER = """
import http.server, os, signal, sys, threading
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        said = f"{os.environ['SWARM_INDEX']} {os.environ.get('TEXT', '')}".encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(said)))
        self.end_headers()
        self.wfile.write(said)
    def log_message(self, *words): pass
server = http.server.ThreadingHTTPServer(("", int(os.environ["SWARM_PORT"])), Handler)
signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
server.serve_forever()
"""

#: It keeps connections open for more questions, as most servers do, but for two paths: one is closed after
#: the answer, the other broken off.
PATIENT = """
import http.server, os, socket, struct
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"hi")
        self.close_connection = self.path != "/"
        if self.path == "/broken":
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self.connection.close()
    def log_message(self, *words): pass
http.server.ThreadingHTTPServer(("", int(os.environ["SWARM_PORT"])), Handler).serve_forever()
"""


def fetch(port: int, host: str = "127.0.0.1") -> str:
    with urllib.request.urlopen(f"http://{host}:{port}/", timeout=10) as answer:
        return str(answer.read().decode())


@pytest.mark.core
def test_a_published_port_leads_to_each_replica_in_turn(world: World) -> None:
    world.start_coordinator()
    for name in ("pi-1", "pi-2"):
        world.device(name, token=world.token())
    world.wait_state("pi-1", "ready")
    world.wait_state("pi-2", "ready")
    port = free_port()
    server = ("--", "/usr/bin/python3", "-c", SERVER)
    own = free_port()
    done = world.stratoswarm("run", "--name", "web", "--replicas", "3", "-p", f"{port}:{own}", *server)
    assert f"another replica on the node already listens on port {own}" in done.stderr
    assert f"next: use  -p {port}:  " in done.stderr
    assert f"of web already uses port {own} on that node" in done.stderr
    world.stratoswarm_ok("stop", "web")
    done = world.stratoswarm("run", "--name", "web", "--replicas", "2", "-p", f"{port}:", *server)
    assert f"web is published at 127.0.0.1:{port}" in done.stderr
    eventually(lambda: world.workload("web").get("running") == 2, "both running")
    eventually(lambda: Counter(fetch(port).split()[0] for _ in range(10)) == {"0": 5, "1": 5}, "turns")
    taken = world.stratoswarm("run", "--name", "other", "-p", str(port), "--", "true")
    assert (
        taken.returncode,
        f"port {port} of the coordinator is already published for web" in taken.stderr,
    ) == (2, True)
    world.stratoswarm_ok("stop", "web")
    eventually(lambda: not _answers(port), "the port closing")


def test_a_port_is_published_at_the_one_address_that_was_asked_for(world: World) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    port = free_port()
    server = ("--", "/usr/bin/python3", "-c", SERVER)
    done = world.stratoswarm("run", "--name", "web", "-p", f"127.0.0.2:{port}:", *server)
    assert f"web is published at 127.0.0.2:{port}" in done.stderr, done.stderr
    eventually(lambda: _answers(port, "127.0.0.2"), "an answer")
    assert not _answers(port)


def test_no_request_fails_while_a_workload_is_exchanged(world: World) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    port = free_port()

    def deploy(text: str) -> None:
        command = json.dumps(["/usr/bin/python3", "-c", SERVER])
        file = world.directory / "shop.yaml"
        file.write_text(f"""
app: shop
workloads:
  web:
    command: {command}
    replicas: 2
    env: {{TEXT: {text}}}
    ports: [{{publish: {port}}}]
    health: {{http: /, every: 1s}}
    update: {{max_unavailable: 0, healthy_for: 1s}}
""")
        world.stratoswarm_ok("deploy", str(file))

    deploy("one")
    assert eventually(lambda: _answers(port) and fetch(port), "an answer").endswith("one")
    said, failures, over = Counter[str](), list[OSError](), threading.Event()

    def ask() -> None:
        while not over.wait(0.02):
            try:
                said[fetch(port).split()[1]] += 1
            except OSError as failure:
                failures.append(failure)

    asking = threading.Thread(target=ask)
    asking.start()
    deploy("two")
    time.sleep(1)
    over.set()
    asking.join()
    assert failures == []
    assert set(said) == {"one", "two"}
    assert fetch(port).endswith("two")


def test_no_visit_leaves_anything_behind_whoever_ends_it(world: World) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    port = free_port()
    world.stratoswarm_ok("run", "--name", "web", "-p", f"{port}:", "--", "/usr/bin/python3", "-c", PATIENT)
    eventually(lambda: _answers(port), "an answer")
    assert world.coordinator is not None
    descriptors = Path(f"/proc/{world.coordinator.process.pid}/fd")

    def sockets() -> int:
        return sum(target.startswith("socket:") for target in map(_target, descriptors.iterdir()))

    time.sleep(0.5)
    before = sockets()
    for path in ("/", "/broken", "/closed") * 100:
        visitor = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
        visitor.request("GET", path)
        assert visitor.getresponse().read() == b"hi"
        visitor.close()
    eventually(lambda: sockets() <= before, "their sockets closing")
    with socket.create_connection(("127.0.0.1", port), timeout=10) as stays:
        stays.sendall(b"GET / HTTP/1.1\r\n")
        eventually(lambda: sockets() > before, "a visitor who stays")
        assert world.coordinator.stop() == 0


def _target(link: Path) -> str:
    try:
        return str(link.readlink())
    except OSError:
        return ""


def _answers(port: int, host: str = "127.0.0.1") -> bool:
    try:
        fetch(port, host)
    except OSError:
        return False
    return True


def test_a_container_is_reached_by_way_of_the_coordinator_and_on_a_port_of_its_device(world: World) -> None:
    with built_image(world.directory) as image:
        world.start_coordinator()
        outer, host = free_port(), free_port()
        world.device("pi-1", token=world.token("--allow", "docker"), SWARM_HOST_PORTS=f"{host}")
        world.wait_state("pi-1", "ready")
        file = world.directory / "shop.json"
        ports = [{"port": 8000, "publish": outer, "host": host}]
        web = {"image": image, "command": ["serve", "1000"], "port": 8000, "ports": ports}
        file.write_text(json.dumps({"workloads": {"web": web}}))
        world.stratoswarm_ok("deploy", str(file))
        for port in (outer, host):
            with socket.create_connection(("127.0.0.1", port), timeout=10) as one:
                one.sendall(b"GET / HTTP/1.0\r\n\r\n")
                assert one.recv(100).startswith(b"HTTP/1."), port
        web["ports"] = [{"port": 8000, "host": 80}]
        file.write_text(json.dumps({"workloads": {"web": web}}))
        refused = world.stratoswarm("deploy", str(file), "--timeout", "20s")
        assert "does not let containers open its port 80" in refused.stderr
        world.stratoswarm_ok("stop", "web")


def test_a_program_on_the_coordinators_machine_is_told_at_once_that_the_published_port_is_not_for_it(
    world: World,
) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    port, own = free_port(), free_port()
    server = ("--", "/usr/bin/python3", "-c", SERVER)
    refused = world.stratoswarm("run", "--name", "web", "-p", str(port), *server)
    assert (refused.returncode, f"-p {port}:OTHER" in refused.stderr) == (2, True), refused.stderr
    assert world.view("ps", "--all")["items"] == [], "nothing is left behind that has the name or the port"
    world.stratoswarm_ok("run", "--name", "web", "-p", f"{port}:{own}", *server)
    waiting = world.stratoswarm("run", "--name", "more", "-p", f"{free_port()}:{own}", *server)
    assert "once it runs" in waiting.stderr
    assert eventually(lambda: _answers(port) and fetch(port), "an answer").startswith("0")


def test_a_published_port_that_another_program_has_is_told_wherever_the_workload_is_shown(
    world: World,
) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    file = world.directory / "shop.json"
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        server = ("--", "/usr/bin/python3", "-c", SERVER)
        told = f"port {port} of the coordinator is taken by "
        done = world.stratoswarm("run", "--name", "web", "-p", f"{port}:", *server)
        assert (done.returncode, told in done.stderr) == (1, True)
        assert "web is published at" not in done.stderr
        for words in (("ps",), ("inspect", "web"), ("why", "web")):
            said = world.stratoswarm_ok(*words)
            assert told in said, words
            assert f"(process {os.getpid()})" in said
            assert "the cluster keeps retrying" in said
        world.stratoswarm_ok("stop", "web")
        shop = {"command": list(server[1:]), "ports": [{"publish": port}], "update": {"healthy_for": "1s"}}
        file.write_text(json.dumps({"workloads": {"shop": shop}}))
        tried = world.stratoswarm("deploy", str(file), "--dry-run")
        assert (tried.returncode, f"shop will not be reachable: {told}" in tried.stderr) == (0, True)
        done = world.stratoswarm("deploy", str(file))
        first, *_, failure, _next = done.stderr.splitlines()
        assert (done.returncode, told in first, told in failure) == (1, True, True), done.stderr
        assert world.stratoswarm("deploy", str(file)).returncode == 1, "also when nothing changed"
    assert eventually(lambda: _answers(port) and fetch(port), "the port being tried again").startswith("0")
    assert told not in world.stratoswarm_ok("ps")
    assert world.stratoswarm("deploy", str(file), "--dry-run").stderr == ""


@pytest.mark.docker
def test_a_deployment_warns_once_of_published_ports_behind_which_nothing_listens(
    world: World, tmp_path: Path
) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token("--allow", "docker"))
    world.wait_state("pi-1", "ready")
    file = tmp_path / "compose.json"
    with shell_image() as image:
        ports = [f"{free_port()}:{target}" for target in ("80", "8080", "53/udp")]
        admin: dict[str, object] = {
            "image": image,
            "command": "httpd -f -p 8080",
            "ports": ports,
            "stop_grace_period": "0s",
        }
        admin["deploy"] = {"update_config": {"monitor": "0s"}}
        file.write_text(json.dumps({"services": {"admin": admin}}))
        done = world.stratoswarm("deploy", str(file))
        (warning,) = (line for line in done.stderr.splitlines() if line.startswith("warning"))
        assert done.returncode == 0
        assert "nothing listens on port 80 of admin yet; see its logs:  stratoswarm logs" in warning
        assert "warning" not in world.stratoswarm("deploy", str(file)).stderr
        assert not _answers(mute := int(ports[0].partition(":")[0]))
        assert f"to port {mute} failed, because nothing was listening on port 80" in world.stratoswarm_ok(
            "why", "admin"
        )
        assert "can be reached" not in done.stdout + done.stderr
        (problem,) = eventually(lambda: world.view("problems")["items"], "the problem", deadline_s=40)
        assert problem["detail"] == "replica 0 does not listen on port 80"
        world.stratoswarm_ok("problems", "dismiss", problem["problem_id"])
        world.coordinator.stop()
        world.start_coordinator()
        eventually(lambda: world.view("problems", "--all")["items"] and world.workload("admin")["condition"])
        world.stratoswarm_ok("stop", "admin")


@pytest.mark.docker
@pytest.mark.timeout(150)
def test_an_update_has_to_open_the_ports_that_the_old_version_has_open(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token("--allow", "docker"))
    world.wait_state("pi-1", "ready")
    file, ports = (
        tmp_path / "deploy.json",
        [{"publish": free_port(), "port": port} for port in (80, 22, 3000)],
    )
    with shell_image() as image:

        def deploy(line: str, healthy_for: str = "0s"):
            update = {"deadline": "10s", "healthy_for": healthy_for}
            git = {"image": image, "command": ["sh", "-c", line], "ports": ports, "stop_grace": "0s"}
            file.write_text(json.dumps({"workloads": {"git": {**git, "update": update}}}))
            return world.stratoswarm("deploy", str(file))

        # The setup page at 3000 closes for good, as that of AdGuard Home does.
        setup = "httpd -f -p 3000 & sleep 4; kill $!; echo set up; exec sleep 600"
        done = deploy(f"httpd -p 22; httpd -p 80; {setup}")
        assert "git can be reached at" in done.stdout + done.stderr
        eventually(lambda: "set up" in world.stratoswarm_ok("logs", "git"), "the end of the setup")
        assert deploy("httpd -p 22; httpd -f -p 80").returncode == 0
        for bad in ("httpd -f -p 22", "httpd -p 22; httpd -f -p 80 & sleep 2; kill $!; exec sleep 600"):
            done = deploy(bad, "6s")
            assert (done.returncode, world.workload("git")["version"]) == (1, 2), done.stderr
            assert "not listening on its ports" in done.stderr
        world.stratoswarm_ok("stop", "git")


@pytest.mark.docker
def test_an_update_that_closes_the_exposed_port_of_a_compose_service_is_no_success(
    world: World, tmp_path: Path
) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token("--allow", "docker"))
    world.wait_state("pi-1", "ready")
    file = tmp_path / "compose.json"
    with shell_image() as image:
        usual = {"image": image, "stop_grace_period": "0s", "deploy": {"update_config": {"monitor": "0s"}}}
        for command, words in (("httpd -f -p 6379", "runs"), ("sleep 600", "does not listen on port 6379")):
            cache = {**usual, "command": command, "expose": [6379]}
            front = {**usual, "command": "sleep 600", "depends_on": ["cache"]}
            file.write_text(json.dumps({"name": "shop", "services": {"cache": cache, "front": front}}))
            done = world.stratoswarm("deploy", str(file), "--timeout", "10s")
            assert words in done.stdout + done.stderr
        assert done.returncode == 7
        world.stratoswarm_ok("stop", "--app", "shop")


@pytest.mark.docker
def test_datagrams_reach_a_container_and_each_client_gets_its_own_answers(
    world: World, tmp_path: Path
) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token("--allow", "docker"))
    world.wait_state("pi-1", "ready")
    port = free_port()
    with built_image(tmp_path) as image, contextlib.ExitStack() as sockets:
        # The number can be another workload's for TCP.
        world.stratoswarm_ok(
            "run", "--name", "web", "-p", f"{port}:80", "-d", image, "--", "sleep", "forever"
        )
        publish = ("-p", f"{port}:53/udp")
        done = world.stratoswarm(
            "run", "--name", "names", "--restart", "always", *publish, "-d", image, "--", "echo", "53"
        )
        assert f"names is published at 127.0.0.1:{port} (UDP)" in done.stderr
        taken = world.stratoswarm("run", "--name", "more", *publish, "-d", image, "--", "echo", "53")
        assert (taken.returncode, "SWL-530" in taken.stderr) == (2, True)
        clients = [sockets.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM)) for _ in range(3)]
        for client in clients:
            client.connect(("127.0.0.1", port))
            client.settimeout(1)
        answers = [_answer(client, f"hello {number}") for number, client in enumerate(clients)]
        assert [answer.partition(" ")[2] for answer in answers] == ["hello 0", "hello 1", "hello 2"]
        assert len({answer.partition(" ")[0] for answer in answers}) == 3
        # The port goes on with the next replica.
        world.stratoswarm_ok("restart", "names", "--detach")
        eventually(lambda: world.workload("names").get("version") == 2, "the new version")
        assert _answer(clients[0], "again").endswith(" again")
        world.stratoswarm_ok("stop", "names", "web")


def _answer(client: socket.socket, text: str) -> str:
    """Send a datagram until it is answered, as clients of UDP do."""
    for _ in range(30):
        with contextlib.suppress(TimeoutError, ConnectionRefusedError):
            client.send(text.encode())
            while not (answer := client.recv(9000).decode()).endswith(text):
                pass
            return answer
    raise AssertionError(f"no answer to {text!r}")
