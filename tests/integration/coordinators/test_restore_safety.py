"""A restored cluster is reached as before, undoes no revocation, and starts no old version on newer data."""

from __future__ import annotations

import contextlib
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fakes.ports import free_port
from tests.integration.harness import TODAY, World, eventually
from tests.integration.home import home_in
from tests.integration.hostile import refused, seen_off
from tests.integration.internet import caddy

pytestmark = pytest.mark.timeout(240)

#: Notes each start in its volume.
APP = """
app: shop
workloads:
  db:
    command: [sh, -c, "echo VERSION >> data/starts; exec sleep 900"]
    env: {MARK: "PLACE"}
    volumes: ["data:data"]
    stop_grace: 1s
    update: {healthy_for: 0s}
"""


class Restorable(World):
    """A cluster with a backup."""

    def cluster(self, action: str, *words: str) -> subprocess.CompletedProcess[str]:
        (passphrase := self.directory / "passphrase").write_text("correct horse\n")
        passphrase.chmod(0o600)
        words = (str(self.directory / "backup.tar"), "--passphrase-file", str(passphrase), *words)
        return self.stratoswarm("cluster", action, *words, admin="--data-dir" not in words)

    def back_up(self) -> None:
        done = self.cluster("backup")
        assert done.returncode == 0, done.stderr

    def lose_and_restore(self, *words: str) -> str:
        self.coordinator.kill()
        shutil.rmtree(self.cluster_dir)
        done = self.cluster("restore", *words)
        assert done.returncode == 0, done.stderr
        return done.stderr

    def deploy(self, version: str) -> None:
        (file := self.directory / "shop.yaml").write_text(
            APP.replace("VERSION", version).replace("PLACE", str(self.directory))
        )
        self.stratoswarm_ok("deploy", str(file))

    def list_versions(self) -> list[str]:
        files = (self.directory / "a").glob("volumes/*/db.0.data/data/starts")
        return [version for file in files for version in file.read_text().split()]

    def find_processes(self) -> set[Path]:
        """Return the processes of the app, as this machine sees them."""
        found = set()
        for environment in Path("/proc").glob("[0-9]*/environ"):
            with contextlib.suppress(OSError):
                if f"MARK={self.directory}\0".encode() in environment.read_bytes():
                    found.add(environment.parent)
        return found

    def list_problems(self) -> list[str]:
        return [one["summary"] for one in self.ask("/v1/problems")["items"]]

    def await_barred(self) -> None:
        told = ["shop/db was updated after the cluster's backup"]
        eventually(lambda: self.list_problems() == told, "the problem", 30)


@pytest.fixture
def world(tmp_path: Path) -> Iterator[Restorable]:
    with seen_off(Restorable(tmp_path)) as made:
        yield made


def update_after_backup(world: Restorable):
    """Back up version 1 of an app, and deploy version 2; return its node."""
    world.start_coordinator()
    agent = world.device("a", token=world.token(), SWARM_DOCKER_HOST="off")
    world.wait_state("a", "ready")
    world.deploy("one")
    world.back_up()
    world.deploy("two")
    eventually(lambda: world.list_versions() == ["one", "two"], "version 2")
    return agent


@pytest.mark.core
def test_a_newer_version_runs_on_until_it_is_deployed_again(world: Restorable) -> None:
    update_after_backup(world)
    newer = eventually(world.find_processes, "its process")
    world.lose_and_restore()
    world.start_coordinator()
    world.await_barred()
    # A restart gives the backup's version a new number, and a new connection brings a new snapshot.
    world.stratoswarm("restart", "db", "--detach")
    eventually(lambda: world.workload("db")["version"] == 2, "the restart")
    world.coordinator.stop()
    world.start_coordinator()
    eventually(
        lambda: any(one["version"] == 2 and one["reason"] for one in world.workload("db")["assignments"]),
        "the node's answer",
        90,
    )
    world.await_barred()
    assert world.list_versions() == ["one", "two"]
    assert world.find_processes() == newer

    world.deploy("two")
    eventually(lambda: world.list_versions() == ["one", "two", "two"], "the deployed version")
    assert newer.isdisjoint(world.find_processes())
    assert world.list_problems() == []


def test_the_old_version_starts_on_newer_data_only_after_a_stop_and_a_start(world: Restorable) -> None:
    agent = update_after_backup(world)
    world.stratoswarm_ok("stop", "--app", "shop")
    agent.stop()
    world.lose_and_restore()
    world.start_coordinator()
    world.device("a", SWARM_DOCKER_HOST="off")
    world.await_barred()
    assert world.list_versions() == ["one", "two"]
    (problem,) = world.ask("/v1/problems")["items"]
    for command in problem["next_step"].partition(":  ")[2].split(" && "):
        world.stratoswarm_ok(*command.split()[1:])
    eventually(lambda: world.list_versions() == ["one", "two", "one"], "the backup's version")


@pytest.mark.core
def test_the_api_and_the_name_come_back_and_revoked_access_does_not(
    world: Restorable, tmp_path: Path
) -> None:
    def start(*words: str) -> None:
        place = ["--data-dir", str(world.cluster_dir), "--bind", "127.0.0.1", "--port", str(port)]
        world.coordinator = world.start([*TODAY.stratoswarm, "cluster", "start", *place, *words], "own.log")
        eventually(lambda: "cluster_id" in (world.ask("/v1/cluster") or {}), "the coordinator answering")

    def list_nodes(access: str) -> subprocess.CompletedProcess[str]:
        return world.stratoswarm("nodes", "ls", admin=False, STRATOSWARM_ACCESS=access)

    port, api = free_port(), f"127.0.0.1:{free_port()}"
    world.stratoswarm_ok("cluster", "init")
    start("--advertise", f"cluster.invalid,127.0.0.1:{port}")
    world.stratoswarm_ok("cluster", "api", "on", api)
    kept, removed = (
        world.stratoswarm_ok("users", "token", name, "--role", "viewer", "--access").strip()
        for name in ("ci", "former")
    )
    (token := tmp_path / "token").write_text(world.token())
    token.chmod(0o600)
    world.back_up()
    refused(world.cluster("restore", "--data-dir", str(tmp_path / "beside")), "SWL-625", 4)
    world.stratoswarm_ok("users", "rm", "former")

    told = world.lose_and_restore()
    assert re.search("stratoswarm users resume .*ci former", told)
    start()
    cluster = world.ask("/v1/cluster")
    assert (cluster["endpoints"], cluster["api"]) == ([f"cluster.invalid:{port}"], [api])
    join = ["join", "--once", "--token-file", str(token), "--cluster", f"127.0.0.1:{port}"]
    assert "revoked" in world.swarmlet(*join, "--data-dir", str(tmp_path / "pi")).stderr
    assert world.ask("/v1/nodes")["items"] == []
    refused(list_nodes(kept), "SWL-650", 4)
    assert world.list_problems() == ["2 users are suspended since the cluster was restored"]
    world.stratoswarm_ok("users", "resume", "ci")
    assert list_nodes(kept).returncode == 0
    refused(list_nodes(removed), "SWL-650", 4)
    assert world.stratoswarm("audit").returncode == 0

    world.lose_and_restore("--keep-access")
    start()
    assert list_nodes(kept).returncode == 0
    assert world.swarmlet(*join, "--data-dir", str(tmp_path / "pi")).returncode == 0


@pytest.mark.netns
def test_the_proxy_of_a_lost_coordinator_is_started_as_the_recovery_sheet_says(tmp_path: Path) -> None:
    program = caddy()
    settings = {"SWARM_READABLE_DIRS": str(Path(program).parent), "SWARM_DOCKER_HOST": "off"}
    (passphrase := tmp_path / "passphrase").write_text("correct horse\n")
    passphrase.chmod(0o600)
    backup = (str(tmp_path / "backup.tar"), "--passphrase-file", str(passphrase))
    with home_in(tmp_path) as home:
        home.up(**settings)
        node = home.own_node
        home.stratoswarm_ok("domains", "on", node, "--program", program)
        eventually(lambda: home.ask("/v1/volumes")["items"], "the proxy's volume")
        home.stratoswarm_ok("cluster", "backup", *backup)
        home.stratoswarm_ok("down")
        shutil.rmtree(home.cluster_dir)
        home.stratoswarm_ok("cluster", "restore", *backup)
        home.up(**settings)
        eventually(lambda: "SWL-589" in home.workload("domains")["reason"], "the proxy waiting")
        assert "domains are on" in home.stratoswarm_ok("domains", "on", node, "--leave-volumes")
        home.stratoswarm_ok("down")
