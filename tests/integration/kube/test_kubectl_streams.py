"""The real kubectl reads output, runs commands, copies files and forwards ports, by SPDY and by WebSocket."""

from __future__ import annotations

import hashlib
import os
import pty
import re
import socket
import subprocess
import termios
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.fakes.ports import free_port
from tests.integration.harness import eventually
from tests.integration.kubectl import VERSIONS, KubeCluster, Kubectl, kube_cluster, program

pytestmark = pytest.mark.timeout(240)

#: Writes some lines, and answers each connection with the digest of all that it sent.
SERVER = """
import hashlib, os, socket, threading, time
def answer(connection):
    with connection, connection.makefile("rb") as sent:
        connection.sendall(hashlib.sha256(sent.read(int(sent.readline()))).hexdigest().encode())
def tick():
    while not time.sleep(0.3):
        print("tick", flush=True)
server = socket.create_server(("", int(os.environ["SWARM_PORT"])))
print("one\\ntwo", flush=True)
threading.Thread(target=tick).start()
while True:
    threading.Thread(target=answer, args=(server.accept()[0],)).start()
"""
PORT = free_port()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeCluster]:
    with kube_cluster(tmp_path_factory.mktemp("kube"), "n1", SWARM_ALLOW_EXEC="true") as made:
        options = ("--name", "web", "--port", str(PORT), "--restart", "always", "-d")
        made.world.stratoswarm_ok("run", *options, "--", "/usr/bin/python3", "-c", SERVER)
        eventually(lambda: "two" in made.world.stratoswarm("logs", "web").stdout, "the server running")
        yield made


@pytest.fixture(params=VERSIONS)
def kubectl(request: pytest.FixtureRequest, cluster: KubeCluster) -> Kubectl:
    return cluster.kubectl(request.param)


def test_logs_are_whole_or_a_part_and_have_times(kubectl: Kubectl) -> None:
    assert kubectl("logs", "deploy/web").startswith("one\ntwo\n")
    assert kubectl("logs", "web-0", "--limit-bytes=5") == "one\nt"
    assert kubectl("logs", "web-0", "--since-time=2099-01-01T00:00:00Z") == ""
    eventually(lambda: kubectl("logs", "web-0", "--tail=1") == "tick\n", "the last line")
    assert re.match(
        r"\d{4}-\d\d-\d\dT[\d:]{8}\.\d{9}Z one\n", kubectl("logs", "web-0", "--timestamps", "--since=1h")
    )


def test_a_command_gets_its_input_and_gives_its_outputs_and_exit_code(kubectl: Kubectl) -> None:
    text = "line\n" * 200_000
    done = kubectl.run("exec", "-i", "web-0", "--", "sh", "-c", "cat; echo oh >&2; exit 3", stdin=text)
    assert (done.returncode, done.stdout == text, done.stderr.splitlines()[0]) == (3, True, "oh")
    assert kubectl("exec", "web-0", "--", "cat") == ""
    missing = kubectl.run("exec", "web-0", "--", "no-such-program")
    assert (missing.returncode != 0, "no-such-program" in missing.stderr) == (True, True)


def test_a_command_gets_a_terminal_of_the_users_size(kubectl: Kubectl) -> None:
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(theirs, (31, 97))
    script = 'until [ "$(stty size)" = "31 97" ]; do sleep 0.1; done; exit 7'
    words = [kubectl.program, "exec", "-it", "web-0", "--", "sh", "-c", script]
    try:
        done = subprocess.run(words, stdin=theirs, stdout=theirs, env=kubectl.env, timeout=60, check=False)
    finally:
        os.close(ours)
        os.close(theirs)
    assert done.returncode == 7


def test_files_are_copied_in_both_directions(kubectl: Kubectl, tmp_path: Path) -> None:
    (tmp_path / "there").write_bytes(content := os.urandom(1 << 20))
    kubectl("cp", str(tmp_path / "there"), "web-0:copied")
    kubectl("cp", "web-0:copied", str(tmp_path / "back"))
    assert (tmp_path / "back").read_bytes() == content


def test_many_connections_are_forwarded_at_once_and_a_closed_port_says_so(
    kubectl: Kubectl, tmp_path: Path
) -> None:
    log, local, closed = tmp_path / "log", free_port(), free_port()

    def is_answered(size: int) -> bool:
        data = os.urandom(size)
        with (
            socket.create_connection(("127.0.0.1", local), 60) as connection,
            connection.makefile("rb") as answer,
        ):
            connection.sendall(b"%d\n" % size + data)
            return answer.read() == hashlib.sha256(data).hexdigest().encode()

    with kubectl.started("port-forward", "web-0", f"{local}:{PORT}", f"{closed}:{closed + 1}", log=log):
        eventually(lambda: f"127.0.0.1:{closed}" in log.read_text(), "kubectl listening")
        with ThreadPoolExecutor(8) as pool:
            assert all(pool.map(is_answered, [1, 1 << 20] * 8))
        with socket.create_connection(("127.0.0.1", closed), 60):
            eventually(lambda: "next:" in log.read_text(), "the reason")


def test_attach_shows_new_output_and_takes_no_input(kubectl: Kubectl, tmp_path: Path) -> None:
    with kubectl.started("attach", "web-0", log=tmp_path / "log"):
        eventually(lambda: "tick" in (tmp_path / "log").read_text(), "output")
    assert "two" not in (tmp_path / "log").read_text()


def test_a_viewer_reads_logs_and_is_told_why_it_enters_nothing(cluster: KubeCluster) -> None:
    for version in VERSIONS:
        viewer = cluster.kubectl(version, "eve", "--role", "viewer")
        assert viewer("logs", "web-0").startswith("one")
        for words in (("exec", "web-0", "--", "true"), ("port-forward", "web-0", f":{PORT}")):
            refused = viewer.run(*words)
            assert (refused.returncode, "stratoswarm users" in refused.stderr) == (1, True), refused.stderr


def test_the_client_of_python_reads_logs_runs_commands_and_reaches_ports(cluster: KubeCluster) -> None:
    script = f"""
from kubernetes import client, config, stream
config.load_kube_config({str(cluster.config())!r})
api = client.CoreV1Api()
print(next(api.read_namespaced_pod_log("web-0", "default", follow=True, _preload_content=False).stream(3)))
pod = ("web-0", "default")
print(stream.stream(api.connect_get_namespaced_pod_exec, *pod, command=["echo", "hi"], stdout=True))
line = stream.portforward(api.connect_get_namespaced_pod_portforward, *pod, ports="{PORT}").socket({PORT})
line.sendall(b"0\\n")
print(line.recv(8))
"""
    done = subprocess.run([program("KUBE_PYTHON"), "-c", script], capture_output=True, text=True, check=False)
    assert done.stdout.split() == ["b'one'", "hi", "b'e3b0c442'"], done.stderr


def test_a_coordinator_that_stops_under_logs_says_so(cluster: KubeCluster, tmp_path: Path) -> None:
    with cluster.kubectl().started("logs", "-f", "web-0", log=tmp_path / "log") as following:
        eventually(lambda: "tick" in (tmp_path / "log").read_text(), "output")
        assert cluster.world.coordinator is not None
        assert cluster.world.coordinator.stop() == 0
        assert following.wait(30) == 1
    assert "the pod keeps running; run the command again]" in (tmp_path / "log").read_text()
    assert "Traceback" not in cluster.world.coordinator.output
