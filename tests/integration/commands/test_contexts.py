"""A cluster used from another machine: a person there has an invitation, and then a home with a context."""

from __future__ import annotations

import base64
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import urllib.request
from pathlib import Path

import pytest

from swarmlet.tokens.access import invitation_text, read_invitation
from tests.fakes.ports import free_port
from tests.integration.harness import Running, World, eventually
from tests.integration.joining.test_secrets import files

ECHO = """
import os, socket
with socket.create_server(("", int(os.environ["SWARM_PORT"]))) as door:
    while True:
        one, _ = door.accept()
        told = b""
        while data := one.recv(65536): told += data
        one.sendall(told[::-1])
        one.close()
"""


class Person:
    """Somebody on another machine, with a home of their own."""

    def __init__(self, world: World, home: Path) -> None:
        home.mkdir()
        self.world = world
        self.home = home
        self.env = {"HOME": str(home), "XDG_CONFIG_HOME": "", "STRATOSWARM_DATA_DIR": "", "NO_COLOR": "1"}

    def run(self, *words: str, stdin: bytes = b"", **env: str) -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(
            [*self.world.of_cluster.stratoswarm, *words],
            input=stdin, capture_output=True, timeout=60, check=False, env={**os.environ, **self.env, **env},
        )  # fmt: skip

    def ok(self, *words: str, stdin: bytes = b"") -> bytes:
        done = self.run(*words, stdin=stdin)
        assert done.returncode == 0, (words, done.stdout[-2000:], done.stderr.decode())
        return done.stdout

    def start(self, *words: str) -> Running:
        command = [*self.world.of_cluster.stratoswarm, *words]
        return self.world.start(command, f"far-{len(self.world.running)}.log", **self.env)


@pytest.fixture
def cluster(world: World) -> World:
    world.start_coordinator("--api", f"127.0.0.1:{free_port()}")
    return world


def invitation(world: World, *words: str) -> str:
    return world.stratoswarm_ok("users", "invite", "ana", "-q", *words).strip()


def logged_in(world: World, tmp_path: Path, *words: str) -> Person:
    ana = Person(world, tmp_path / "ana")
    text = invitation(world, *words)
    ana.ok("login", text[:72], text[72:])  # as a mail breaks it
    return ana


def test_what_works_here_works_from_another_machine(cluster: World, tmp_path: Path) -> None:
    ana = logged_in(cluster, tmp_path, "--role", "admin", "--exec")
    cluster.device(
        "pi", token=ana.ok("cluster", "create-join-token", "-q").decode().strip(), SWARM_ALLOW_EXEC="true"
    )
    cluster.wait_state("pi", "ready")
    source = tmp_path / "source"
    source.mkdir()
    (source / "echo.py").write_text(ECHO)
    (source / "more").write_bytes(os.urandom(3_000_000))
    ana.ok("run", "--name", "echo", "--source", str(source), "--", "/usr/bin/python3", "echo.py")
    eventually(lambda: cluster.workload("echo").get("running"), "echo running")
    text = os.urandom(2_000_000)
    assert ana.ok("exec", "-i", "echo", "--", "cat", stdin=text) == text
    ana.ok("cp", "echo:more", str(tmp_path / "copied"))
    assert (tmp_path / "copied").read_bytes() == (source / "more").read_bytes()
    forward = ana.start("port-forward", "echo")
    port = int(
        eventually(lambda: re.search(r"forwarding 127\.0\.0\.1:(\d+) to", forward.output), "the port")[1]
    )
    with socket.create_connection(("127.0.0.1", port), timeout=20) as one:
        one.sendall(text)
        one.shutdown(socket.SHUT_WR)  # it answers after the last byte
        answer = b"".join(iter(lambda: one.recv(65536), b""))
    assert answer == text[::-1]
    forward.process.send_signal(signal.SIGINT)
    assert cluster.view("audit")["items"][0]["actor"] == "user:ana"


def test_the_dashboard_shows_a_cluster_on_another_machine(cluster: World, tmp_path: Path) -> None:
    ana = logged_in(cluster, tmp_path, "--role", "viewer")
    page = ana.start("ui", "--no-browser")
    base, code = eventually(
        lambda: re.search(r"(http://[0-9.:]+)/#t=(\S+)", page.output), "the address"
    ).groups()
    begun = urllib.request.Request(f"{base}/session", data=code.encode())  # noqa: S310 - our own address
    session = json.load(urllib.request.urlopen(begun, timeout=20))["session"]  # noqa: S310
    asked = urllib.request.Request(  # noqa: S310
        f"{base}/v1/cluster", headers={"Authorization": f"Bearer {session}"}
    )
    assert json.load(urllib.request.urlopen(asked, timeout=20))["name"] == "stratoswarm"  # noqa: S310


def test_who_follows_is_sent_away_when_the_token_is_revoked(cluster: World, tmp_path: Path) -> None:
    ana = logged_in(cluster, tmp_path, "--role", "viewer")
    cluster.device("pi", token=cluster.token())
    cluster.wait_state("pi", "ready")
    cluster.stratoswarm_ok("run", "-d", "--name", "talk", "--", "sh", "-c", "echo here; exec sleep 600")
    follower = ana.start("logs", "-f", "talk")
    eventually(lambda: "here" in follower.output, "the output")
    cluster.stratoswarm_ok("users", "rm", "ana")
    assert follower.process.wait(20) == 4
    assert "SWL-705" in follower.output


def test_nothing_is_told_to_somebody_else_and_an_invitation_works_once(
    cluster: World, tmp_path: Path
) -> None:
    ana = Person(cluster, tmp_path / "ana")
    text = invitation(cluster, "--role", "viewer")
    whole = read_invitation(text)
    assert whole is not None
    other = invitation_text(whole._replace(pin=bytes(32)))
    for wrong, code in ((text[:-1], "SWL-400"), ("x", "SWL-400"), (other, "SWL-712")):
        assert code in ana.run("login", wrong).stderr.decode()
    assert "SWL-711" in ana.run("login", text, HOME="/proc/none").stderr.decode()
    ana.ok("login", "-", stdin=text.encode())  # none of that used it up
    assert "SWL-710" in ana.run("login", text).stderr.decode()
    assert sorted(one.name for one in (ana.home / ".config/stratoswarm/contexts").iterdir()) == [
        "stratoswarm"
    ]


def test_a_context_is_chosen_by_what_was_typed_then_by_variables(cluster: World, tmp_path: Path) -> None:
    ana = logged_in(cluster, tmp_path, "--role", "viewer")
    here = ("--data-dir", str(cluster.cluster_dir))
    assert "SWL-706" in ana.run("cluster", "rotate-key").stderr.decode()
    ana.ok("cluster", "rotate-key", *here)
    assert "SWL-706" in ana.run("cluster", "rotate-key", "--context", "stratoswarm", *here).stderr.decode()
    ana.ok("context", "use", "local")
    assert "SWL-700" in ana.run("ps").stderr.decode()
    assert ana.run("ps", STRATOSWARM_CONTEXT="stratoswarm").returncode == 0
    assert "choose one of these: local, stratoswarm" in ana.run("ps", "--context", "x\x1b[2J").stderr.decode()
    token = ana.home / ".config/stratoswarm/contexts/stratoswarm/token"
    token.chmod(0o644)
    assert (
        "other users of this machine have access to"
        in ana.run("ps", "--context", "stratoswarm").stderr.decode()
    )
    ana.ok("context", "rm", "stratoswarm")
    assert not token.parent.exists()


def test_no_token_and_no_invitation_is_anywhere_but_with_its_owner(world: World, tmp_path: Path) -> None:
    world.start_coordinator("--api", f"127.0.0.1:{free_port()}", "--log-level", "debug")
    ana = Person(world, tmp_path / "ana")
    invited = invitation(world, "--role", "admin")
    told = (
        ana.run("login", invited[:-1]).stderr
        + ana.run("login", invited).stderr
        + ana.run("login", invited).stderr
    )
    token = (ana.home / ".config/stratoswarm/contexts/stratoswarm/token").read_text().strip()
    robot = ana.ok("users", "token", "ci", "--role", "viewer", "-q").decode().strip()
    told += ana.run("ps", robot).stderr
    whole = read_invitation(invited)
    assert whole is not None
    assert world.coordinator is not None
    copy = tmp_path / "copy"
    shutil.copytree(world.cluster_dir, copy, ignore=shutil.ignore_patterns("*.sock"))
    sinks = {
        "what commands say": told,
        "the coordinator's debug log": world.coordinator.output.encode(),
        "audit": ana.ok("audit", "-o", "json", "--all"),
        "users": ana.ok("users", "ls", "-o", "json"),
        **files(copy),
    }
    secrets = [whole.code, *(base64.urlsafe_b64decode(one[-43:] + "=") for one in (token, robot))]
    needles = [form for one in secrets for form in (one, one.hex().encode(), base64.b64encode(one))]
    needles += [token[-43:].encode(), robot[-43:].encode(), invited.encode()]
    assert {name for name, content in sinks.items() if any(one in content for one in needles)} == set()
    assert b"ci" in sinks["users"]


def test_the_last_administrator_goes_only_once_somebody_has_agreed(cluster: World) -> None:
    for name in ("ana", "bob"):
        cluster.stratoswarm_ok("users", "token", name, "--role", "admin")
    cluster.stratoswarm_ok("users", "rm", "ana")
    for words in (["rm", "bob"], ["grant", "bob", "viewer"]):
        refused = cluster.stratoswarm("users", *words)
        assert refused.returncode == 2
        assert "bob is the last administrator" in refused.stderr
    cluster.stratoswarm_ok("users", "rm", "bob", "--yes")
    assert cluster.view("users", "ls")["items"] == []


def test_a_token_logs_in_by_the_command_that_came_with_it(cluster: World, tmp_path: Path) -> None:
    made = cluster.stratoswarm("users", "token", "ci", "--role", "operator")
    token = made.stdout.encode()
    words = made.stderr.partition("| stratoswarm ")[2].splitlines()[0].split()
    job = Person(cluster, tmp_path / "job")
    for wrong, given, said in (
        (["login", "-"], token, "add --server and --pin"),
        (words[:-2], token, "add --pin"),
        ([*words[:-1], "0" * 64], token, "SWL-712"),
        (words, token[:-4], "is incomplete"),
        (words, b"", "the token is empty"),
    ):
        refused = job.run(*wrong, stdin=given)
        assert (refused.returncode != 0, said in refused.stderr.decode()) == (True, True), refused.stderr
    for _ in range(2):
        assert job.ok(*words, stdin=token).endswith(b" as ci (operator)\n")
    job.ok("run", "--name", "built", "-d", "--", "true")
    assert job.ok("ps", "-a", "-o", "name") == b"built\n"
    assert b"expired" not in job.ok("context", "ls")
