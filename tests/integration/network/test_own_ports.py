"""Swarmlet's own ports stand in no application's way, and whoever holds a port is named."""

from __future__ import annotations

import json
import re
import socket
from pathlib import Path
from typing import Any

import pytest

from tests.integration import own_engines as own
from tests.integration.harness import TODAY, World, eventually
from tests.integration.home import Home, socket_on

pytestmark = [pytest.mark.netns, pytest.mark.timeout(120)]
#: Answers every request with the name of its node.
SERVER = """
import http.server, os
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.end_headers(); self.wfile.write(os.environ["SWARM_NODE_NAME"].encode())
http.server.HTTPServer(("", int(os.environ["SWARM_PORT"])), Page).serve_forever()
"""
COMMAND = ("/usr/bin/python3", "-c", SERVER)


def shop(home: Home, port: int = 8080, **more: object) -> str:
    """Write a file that publishes a port, and return its path."""
    workload = {"command": COMMAND, "ports": [{"publish": port}], "update": {"healthy_for": "0s"}, **more}
    file = home.directory / "shop.json"
    file.write_text(json.dumps({"workloads": {"shop": workload}}))
    return str(file)


def asked(home: Home, command: str, node: Path | None = None) -> Any:
    """Return the JSON of a command of the agent of ``up``, or of another one."""
    done = home.swarmlet(command, "--data-dir", str(node or home.cluster_dir / "node"), "-o", "json")
    return json.loads(done.stdout)


def page(home: Home, port: int = 8080) -> str:
    """Return the page that another machine gets from the machine of ``up``."""
    assert home.desk is not None
    return eventually(lambda: home.get(home.host("phone"), home.desk.address, port), "the page")


def test_the_agent_of_up_gives_8080_to_a_published_port_and_says_where_it_went(home: Home) -> None:
    up = home.up()
    name = asked(home, "status")["node"]
    assert name in home.get(home.desk, "127.0.0.1", 8080, "/health")
    tried = home.stratoswarm("deploy", shop(home), "--dry-run")
    assert (tried.returncode, asked(home, "status")["api_port"]) == (0, 8080)
    assert re.fullmatch(r"shop: on \S+, port 8080 would be open to anyone\n", tried.stderr)

    done = home.stratoswarm("deploy", shop(home))
    assert (done.returncode, "warning" in done.stderr) == (0, False), done.stderr
    status = asked(home, "status")
    port = status["api_port"]
    assert f"the agent's local API moved to 127.0.0.1:{port}" in done.stderr
    assert f"the local API is on {port} instead" in status["notes"][-1]
    assert status["notes"][-1] in up.output
    assert page(home) == name == home.get(home.desk, "127.0.0.1", 8080)
    assert json.loads(home.get(home.desk, "127.0.0.1", port, "/cluster/status"))["node"] == name
    assert asked(home, "health")["node"] == name
    (finding,) = (found for found in asked(home, "doctor")["findings"] if found["check"].startswith("port"))
    assert (finding["check"], finding["state"]) == (f"port {port}", "ok")

    home.cut_power()
    home.up()
    assert page(home) == name
    assert "8080 is used by a workload that Swarmlet's coordinator" in asked(home, "status")["notes"][-1]


@pytest.mark.docker
def test_a_compose_file_with_8080_answers_there_after_a_plain_up(world: World) -> None:
    own.lacking("dockerd")
    with own.cell() as cell:
        engine = own.dockerd(cell, bridges=True)
        site = {"image": own.with_shell(cell, engine), "ports": ["8080:80"], "stop_grace_period": "0s"}
        site |= {"command": "sh -c 'echo open >/tmp/index.html; httpd -f -p 80 -h /tmp'"}
        file = world.directory / "compose.json"
        file.write_text(
            json.dumps({"services": {"web": {**site, "deploy": {"update_config": {"monitor": "0s"}}}}})
        )
        words = cell.in_network([*TODAY.stratoswarm, "up", "--data-dir", str(world.cluster_dir)])
        up = world.start(words, "up.log", SWARM_DOCKER_HOST=f"unix://{engine}")
        eventually(lambda: "the cluster is up" in up.output, "the cluster")
        assert "warning" not in world.stratoswarm("deploy", str(file)).stderr
        with cell.new_socket(socket.SOCK_STREAM) as browser:
            browser.settimeout(20)
            browser.connect(("127.0.0.1", 8080))
            browser.sendall(b"GET / HTTP/1.0\r\n\r\n")
            assert b"".join(iter(lambda: browser.recv(4096), b"")).endswith(b"\r\nopen\n")
        assert up.stop() == 0


@pytest.mark.docker
@pytest.mark.parametrize("is_joined", [False, True])
def test_a_fleet_gets_8080_on_its_device_and_is_unhealthy_while_another_program_has_a_port(
    world: World, is_joined: bool
) -> None:
    own.lacking("dockerd")
    with own.cell() as cell, cell.new_socket(socket.SOCK_STREAM) as other_program:
        other_program.bind(("127.0.0.1", 9090))
        other_program.listen()
        engine = own.dockerd(cell, bridges=True)
        site = {"image": own.with_shell(cell, engine), "ports": ["8080:80", "9090:80"]}
        site |= {"command": "sh -c 'echo open >/tmp/index.html; httpd -f -p 80 -h /tmp'"}
        fleet = {"where": "name==shop", "update": {"healthy_for": "0s"}}
        file = world.directory / "compose.json"
        file.write_text(json.dumps({"name": "till", "x-fleet": fleet, "services": {"web": site}}))
        settings = {"SWARM_DOCKER_HOST": f"unix://{engine}", "SWARM_NODE_NAME": "shop"}
        words = [*TODAY.stratoswarm, "up", "--data-dir", str(world.cluster_dir), *["--no-node"] * is_joined]
        up = world.start(cell.in_network(words), "up.log", **settings)
        eventually(lambda: "the cluster is up" in up.output, "the cluster")
        if is_joined:
            token = world.token("--allow", "docker,ports")
            words = [*TODAY.swarmlet, "join", "--token", token, "--data-dir", str(world.directory / "shop")]
            world.start(cell.in_network(words), "shop.log", **settings)

        def get_status() -> str:
            return world.stratoswarm("update", "status", "till").stdout

        eventually(lambda: "ready" in world.stratoswarm("nodes", "ls").stdout, "the device")
        assert world.stratoswarm("deploy", str(file), "--detach").returncode == 0
        eventually(lambda: re.search("unhealthy.*web: port 9090 is in use", get_status()), "the closed port")
        with cell.new_socket(socket.SOCK_STREAM) as browser:
            browser.settimeout(20)
            browser.connect(("127.0.0.1", 8080))
            browser.sendall(b"GET / HTTP/1.0\r\n\r\n")
            assert b"".join(iter(lambda: browser.recv(4096), b"")).endswith(b"\r\nopen\n")
        other_program.close()
        eventually(lambda: "unhealthy" not in get_status(), "the open port")


def test_the_agent_of_up_gives_8080_to_a_process_that_insists_on_it(home: Home) -> None:
    home.up()
    home.stratoswarm_ok("run", "--name", "web", "--mode", "service", "--port", "8080", "--", *COMMAND)
    name = page(home)
    home.cut_power()
    home.up()
    assert page(home) == name
    status = asked(home, "status")
    assert name in home.get(home.desk, "127.0.0.1", status["api_port"], "/health")
    assert "released port 8080 for a workload" in status["notes"][-1]


def test_a_device_that_joined_keeps_8080_and_serves_a_published_8080_all_the_same(home: Home) -> None:
    home.up()
    home.device("pi", token=home.token())
    home.wait_state("pi", "ready")
    home.stratoswarm_ok("deploy", shop(home, constraints=["name==pi"]))
    assert page(home) == "pi"
    assert json.loads(home.get(home.host("pi"), "127.0.0.1", 8080, "/health"))["node"] == "pi"

    done = home.stratoswarm("run", "--wait", "--constraint", "name==pi", "--port", "8080", "--", *COMMAND)
    assert done.returncode == 1
    assert re.search(
        r"port 8080 is in use by Swarmlet's agent \(process \d+; to change its port, set SWARM_API_PORT",
        done.stderr,
    )


@pytest.mark.parametrize("why", ["chosen", "joined"])
def test_an_agent_that_keeps_8080_is_named_and_the_deployment_fails(home: Home, why: str) -> None:
    if why == "chosen":
        home.up(SWARM_API_PORT="8080")
    else:
        home.up("--no-node")
        home.device("pi", token=home.token(), host=home.desk)
        home.wait_state("pi", "ready")
    pid = asked(home, "status", None if why == "chosen" else home.directory / "pi")["pid"]
    done = home.stratoswarm("deploy", shop(home), *(["--detach"] if why == "chosen" else []))
    named = (
        f"port 8080 of the coordinator is taken by Swarmlet's agent (process {pid};"
        " to change its port, set SWARM_API_PORT"
    )
    assert done.returncode == 1
    assert f"warning: shop will not be reachable: {named}" in done.stderr
    assert f"SWL-549: shop cannot be reached on its published ports: {named}" in done.stderr


def test_the_holder_of_a_published_port_is_the_one_at_its_address(home: Home) -> None:
    home.up()
    assert home.desk is not None
    done = home.stratoswarm("deploy", shop(home, 7946), "--dry-run")
    assert re.search(
        r"taken by Swarmlet's coordinator \(process \d+; to change its port, set STRATOSWARM_PORT",
        done.stderr,
    )
    with socket_on(home.desk) as other:  # beside the agent, which has the port at 127.0.0.1
        other.bind((home.desk.address, 8080))
        other.listen()
        done = home.stratoswarm("run", "-p", f"{home.desk.address}:8080:", "--", *COMMAND)
        assert (done.returncode, "SWL-549" in done.stderr, "Swarmlet's" in done.stderr) == (1, True, False)
        assert asked(home, "status")["api_port"] == 8080
