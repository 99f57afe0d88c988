"""Who installs root's cluster with ``sudo`` gets a login, which works on loopback and opens nothing else."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.cli.server.sudo_login import name_of
from tests.integration.harness import BIN, World
from tests.integration.namespaces import Host, Network

pytestmark = [pytest.mark.timeout(120), pytest.mark.skipif(os.geteuid() != 0, reason="sudo makes root")]

UID = 65_534
#: What ``up --at-boot`` does when its service is up, or ``down --not-at-boot``, for a user with this home.
STEP = f"""
import pwd, sys
from swarmlet.cli.server import sudo_login
from swarmlet.client.admin_socket import socket_of
from swarmlet.client.api import Api
from swarmlet.errors import SwarmletError
from swarmlet.model.views import ClusterView
step, directory, home = sys.argv[1:]
user, admin = pwd.struct_passwd(("Ana", "x", {UID}, {UID}, "", home, "/bin/sh")), Api(socket_of(directory))
try:
    print(sudo_login.log_in(user, admin.get(ClusterView, "/v1/cluster"), admin) if step == "in" else sudo_login.log_out(user))
except SwarmletError as failure:
    print(failure)
"""  # noqa: E501


class Server:
    """A machine of its own, with a cluster of root and the home of another user."""

    def __init__(self, world: World, host: Host, home: Path) -> None:
        self.world, self.host, self.home = world, host, home

    def start(self, *words: str) -> None:
        self.world.start_coordinator(*words, host=self.host, STRATOSWARM_LOCAL_LOGINS="true")

    def step(self, name: str) -> str:
        return self._run(sys.executable, "-c", STEP, name, self.world.cluster_dir, self.home)

    def typed(self, *words: str) -> str:
        """Run a command with the user's contexts, which root may read only in a copy of its own."""
        copy = self.world.directory / "config"
        shutil.rmtree(copy, ignore_errors=True)
        shutil.copytree(self.home / ".config", copy)
        return self._run("env", f"XDG_CONFIG_HOME={copy}", BIN / "stratoswarm", *words)

    def _run(self, *words: str | Path) -> str:
        command = self.host.command(list(map(str, words)))
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return done.stdout + done.stderr


@pytest.fixture
def server(world: World) -> Iterator[Server]:
    with Network() as network, tempfile.TemporaryDirectory() as home:
        os.chown(home, UID, UID)
        yield Server(world, network.host("server"), Path(home))


def test_the_login_is_the_users_own_lasts_through_changes_and_ends_as_its_line_says(server):
    server.start()
    line = server.step("in")
    person = line.split()[-1]
    assert line.startswith(f"Ana is logged in as {person}, so the next commands need no sudo;")
    assert {path.stat().st_uid for path in server.home.rglob("*")} == {UID}
    assert server.typed("users", "ls", "-o", "name").split() == [person]

    assert "only on the coordinator's machine" in server.typed("cluster", "status")
    assert "SWL-709" in server.typed("users", "invite", "ben", "--role", "viewer")
    listening = subprocess.check_output(server.host.command(["ss", "-Hltn", "sport = 7947"]), text=True)
    assert listening.split()[3::5] == ["127.0.0.1:7947"]

    token = server.home / ".config/stratoswarm/contexts/stratoswarm/token"
    before = token.read_text()
    server.world.coordinator.stop()
    server.start("--api", "0.0.0.0:8443")
    assert (server.step("in"), token.read_text()) == (line, before)
    assert ":8443" in server.typed("cluster", "status")

    server.world.stratoswarm_ok("users", "rm", person, "--yes")
    assert "error SWL-" in server.typed("nodes", "ls")
    assert server.step("in") == line
    assert "error" not in server.typed("nodes", "ls")
    assert server.step("out").strip() == "['stratoswarm']"
    assert server.typed("context", "ls", "-o", "name").split() == ["local"]


def test_a_link_in_the_home_does_not_lead_root_to_write_elsewhere(server, tmp_path):
    server.start()
    (tmp_path / "roots").mkdir()
    (server.home / ".config").symlink_to(tmp_path / "roots")
    assert "SWL-711" in server.step("in")
    assert list((tmp_path / "roots").iterdir()) == []


def test_the_cluster_runs_when_another_program_has_the_port(server):
    holds = "import socket, time; port = socket.create_server(('', 7947)); print(flush=True); time.sleep(99)"
    command = server.host.command([sys.executable, "-c", holds])
    with subprocess.Popen(command, stdout=subprocess.PIPE) as other:
        try:
            other.stdout.readline()
            server.start()
            assert "another program is using that port" in server.step("in")
        finally:
            other.kill()


@pytest.mark.parametrize(
    ("user", "host", "name"),
    [("ana", "Pi4", "ana@pi4"), ("_svc$", "", "svc@unnamed"), ("a" * 40, "b" * 70, f"{'a' * 31}@{'b' * 31}")],
)
def test_the_name_in_the_cluster_is_one_that_it_takes(user, host, name):
    assert name_of(user, host) == name
