"""A restored cluster outranks its old coordinators, by real processes."""

from __future__ import annotations

import errno
import os
import pty
import shutil
import signal
import socket
import subprocess
from pathlib import Path

import pytest

from swarmlet.coordinator.authority.restores import read_restores
from swarmlet.errors import Exit
from swarmlet.identity.store import Vault
from tests.fakes.ports import free_port
from tests.integration.harness import BIN, World, eventually
from tests.integration.hostile import Watch, overlaps, seen_off
from tests.integration.three import three

pytestmark = pytest.mark.timeout(300)
proof = pytest.mark.proof("restore")

SINGLETON = ("--restart", "always", "--on-partition", "stop")


def copy(world: World, target: Path) -> None:
    """Back the cluster up, and restore it into ``target``."""
    world.stratoswarm_ok(*back_up(world), "--force", "--data-dir", str(target), admin=False)


def back_up(world: World) -> list[str]:
    """Back the cluster up, and return the words that restore it."""
    passphrase, backup = world.directory / "passphrase", str(world.directory / "backup.tar")
    passphrase.write_text("correct horse\n")
    passphrase.chmod(0o600)
    secret = ["--passphrase-file", str(passphrase)]
    world.stratoswarm_ok("cluster", "backup", backup, *secret)
    return ["cluster", "restore", backup, *secret]


def at_terminal(*words: str) -> tuple[int, str]:
    """Return the exit code and the messages of a command that writes them to a terminal."""
    screen, terminal = pty.openpty()
    try:
        done = subprocess.run([BIN / "stratoswarm", *words], stderr=terminal, timeout=60, check=False)
        return done.returncode, os.read(screen, 8192).decode()
    finally:
        os.close(screen)
        os.close(terminal)


def wait_until_kept(world: World, name: str) -> None:
    """Wait until a node has the restore of the current coordinator on its disk."""
    own, vault = read_restores(world.cluster_dir).own, Vault(str(world.directory / name))
    eventually(lambda: vault.load().memory.settings.restore == own, "the node keeping the restore", 90)


def test_an_old_coordinator_ends_when_a_node_that_has_moved_comes_and_can_be_chosen_again(
    tmp_path: Path,
) -> None:
    with seen_off(World(tmp_path)) as world:
        world.start_coordinator()
        old, new = world.cluster_dir, tmp_path / "new"
        world.device("pi", token=world.token())
        world.wait_state("pi", "ready")
        copy(world, new)
        world.coordinator.kill()
        world.cluster_dir = new
        world.start_coordinator()
        wait_until_kept(world, "pi")
        world.coordinator.kill()

        words = [*world.of_cluster.stratoswarm, "cluster", "start", "--data-dir", str(old)]
        for log in ("told.log", "again.log"):
            former = world.start([*words, "--bind", "127.0.0.1", "--port", str(world.port)], log)
            assert former.process.wait(90) == Exit.REFUSED
            assert "SWL-624: this cluster was restored on " in former.output
        assert "the coordinator is ready" not in former.output

        world.cluster_dir = old
        asked = world.stratoswarm("cluster", "members")
        assert (asked.returncode, "because this cluster was restored" in asked.stderr) == (
            Exit.UNREACHABLE,
            True,
        )
        assert "cluster recover" in asked.stderr
        world.stratoswarm_ok("cluster", "recover", "--confirm", "stratoswarm")
        assert "restored" not in world.stratoswarm("cluster", "members").stderr
        world.start_coordinator()
        wait_until_kept(world, "pi")


def test_no_singleton_runs_twice_when_the_old_machine_boots_with_its_own_node(tmp_path: Path) -> None:
    with seen_off(World(tmp_path)) as world, Watch(tmp_path) as watch:
        world.start_coordinator()
        old = world.cluster_dir, world.port
        own = world.device("own", token=world.token())
        world.wait_state("own", "ready")
        world.stratoswarm_ok("run", "--name", "single", *SINGLETON, "--", "sleep", "900")
        workload_id = world.workload("single")["workload_id"]
        eventually(watch.living, "the singleton running")
        moving = world.device("pi", token=world.token())
        world.wait_state("pi", "ready")
        restore = back_up(world)
        for process in (world.coordinator, own, moving):
            process.kill()

        world.cluster_dir, world.port = tmp_path / "new", free_port()
        world.stratoswarm_ok(*restore)
        world.start_coordinator()
        moving = world.device("pi", SWARM_CLUSTER=f"127.0.0.1:{world.port}")
        wait_until_kept(world, "pi")
        world.stratoswarm_ok("nodes", "rm", "own")
        eventually(lambda: [run.device for run in watch.living()] == ["pi"], "the singleton moving", 90)

        # The moved node calls only after the old coordinator has had its own node back.
        moving.process.send_signal(signal.SIGSTOP)
        try:
            world.cluster_dir, world.port = old
            world.start_coordinator()
            world.device("own")
            world.wait_state("own", "ready")
            assert (
                "singletons (workloads that must never run twice) wait for up to 40 s: most nodes"
                in world.stratoswarm_ok("why", "single")
            )
        finally:
            moving.process.send_signal(signal.SIGCONT)
        assert world.coordinator.process.wait(90) == Exit.REFUSED
        assert overlaps(watch.runs, workload_id) == []
        devices = [run.device for run in watch.runs]
        assert "own" not in devices[devices.index("pi") :]


def test_a_restore_beside_the_living_cluster_is_refused_and_a_trial_stays_out_of_its_way(
    tmp_path: Path,
) -> None:
    with seen_off(World(tmp_path)) as world:
        world.start_coordinator()
        world.device("pi", token=world.token())
        world.wait_state("pi", "ready")
        published = free_port()
        world.stratoswarm_ok("run", "--name", "web", "-p", f"{published}:", "-d", "--", "sleep", "900")
        shutil.copytree(tmp_path / "pi/identity", world.cluster_dir / "node/identity")
        restore, trial = [*back_up(world), "--data-dir"], tmp_path / "trial"

        code, said = at_terminal(*restore, str(trial))
        assert (code, trial.exists()) == (Exit.REFUSED, False)
        assert f"SWL-625: the cluster in this backup is still running at 127.0.0.1:{world.port}" in said
        assert "down --data-dir" not in said
        script = world.stratoswarm(*restore, str(tmp_path / "script"), admin=False)
        assert (script.returncode, (tmp_path / "script").exists()) == (Exit.REFUSED, False)
        forced = world.stratoswarm(*restore, str(tmp_path / "forced"), "--force", admin=False)
        assert (forced.returncode, "warning" in forced.stderr) == (0, False)

        world.stratoswarm_ok(*restore, str(trial), "--trial", admin=False)
        assert (read_restores(trial).own, (trial / "node").exists()) == (None, False)
        world.coordinator.kill()
        world.cluster_dir = trial
        world.start_coordinator()  # even with the address of the living one
        notes = "".join(world.ask("/v1/cluster")["notes"])
        assert ("this is a test restore" in notes, "ADVERTISE" in notes) == (True, False)
        assert "SWL-626" in world.stratoswarm("cluster", "members", "add").stderr
        assert f"kill {world.coordinator.process.pid}" in world.stratoswarm("down").stderr
        assert world.workload("web")
        for port in (world.port, published):
            with socket.socket() as client:
                assert client.connect_ex(("127.0.0.1", port)) == errno.ECONNREFUSED


def test_a_restore_names_the_node_that_it_copied(tmp_path: Path) -> None:
    with seen_off(World(tmp_path)) as world:
        world.start_coordinator()
        world.device("pi", token=world.token())
        uid = world.wait_state("pi", "ready")["node_uid"]
        shutil.copytree(tmp_path / "pi/identity", world.cluster_dir / "node/identity")
        copy(world, tmp_path / "trial")
        assert read_restores(tmp_path / "trial").own.copied_node == uid

        shutil.copytree(tmp_path / "pi/identity", tmp_path / "member/node/identity")
        member = str(tmp_path / "member")
        refused = world.stratoswarm(*back_up(world), "--force", "--data-dir", member, admin=False)
        assert "already contains a node" in refused.stderr
        assert not (tmp_path / "member/ca").exists()


def test_the_node_that_stayed_on_the_old_machine_ends_with_its_work_and_joins_anew(tmp_path: Path) -> None:
    with seen_off(World(tmp_path)) as world, Watch(tmp_path) as watch:
        world.start_coordinator()
        stayed = world.device("old", token=world.token())
        uid = world.wait_state("old", "ready")["node_uid"]
        world.stratoswarm_ok("run", "--name", "steady", "--restart", "always", "--", "sleep", "900")
        eventually(watch.living, "the work running")
        shutil.copytree(tmp_path / "old/identity", world.cluster_dir / "node/identity")
        restore = back_up(world)
        world.coordinator.kill()
        world.cluster_dir = tmp_path / "new"
        assert "SWL-216" in world.stratoswarm(*restore).stderr
        world.start_coordinator()

        assert stayed.process.wait(90) == Exit.REFUSED
        assert "SWL-216: the cluster was restored on" in stayed.output
        eventually(lambda: not watch.living(), "its work ending")
        (tmp_path / "new/node").rename(tmp_path / "moved")  # where the watch sees its work
        world.device("moved", SWARM_NODE_NAME="old")
        eventually(watch.living, "the work running on the restored node")

        leave = [*world.of_devices.swarmlet, "leave", "--data-dir", str(tmp_path / "old")]
        assert world.start(leave, "leave.log").process.wait(60) == 0
        world.device("old", token=world.token(), SWARM_NODE_NAME="anew")
        assert world.wait_state("anew", "ready")["node_uid"] != uid
        assert world.wait_state("old", "ready")["node_uid"] == uid


@proof
def test_a_restored_cluster_starts_no_singleton_while_a_lease_of_the_old_one_is_valid(tmp_path: Path) -> None:
    with seen_off(World(tmp_path)) as world, Watch(tmp_path) as watch:
        world.start_coordinator()
        first = world.device("first", token=world.token())
        world.wait_state("first", "ready")
        world.stratoswarm_ok("run", "--name", "single", *SINGLETON, "--", "sleep", "900")
        workload_id = world.workload("single")["workload_id"]
        restore = back_up(world)
        world.device("second", token=world.token())
        world.wait_state("second", "ready")
        world.stratoswarm_ok("nodes", "drain", "first")
        eventually(lambda: [run.device for run in watch.living()] == ["second"], "the singleton moving")
        first.kill()
        world.coordinator.kill()

        world.cluster_dir, world.port = tmp_path / "new", free_port()
        world.stratoswarm_ok(*restore)
        world.start_coordinator()
        world.device("first", SWARM_CLUSTER=f"127.0.0.1:{world.port}")
        eventually(
            lambda: [run.device for run in watch.living()] == ["first"], "the singleton going back", 90
        )
        assert overlaps(watch.runs, workload_id) == []


@proof
def test_the_only_node_of_a_restored_cluster_ends_the_old_coordinator(tmp_path: Path) -> None:
    with seen_off(World(tmp_path)) as world:
        world.start_coordinator()
        old = world.cluster_dir, world.port
        node = world.device("pi", token=world.token())
        world.wait_state("pi", "ready")
        shutil.copytree(tmp_path / "pi/identity", world.cluster_dir / "node/identity")
        restore = back_up(world)
        world.coordinator.kill()
        node.kill()

        world.cluster_dir, world.port = tmp_path / "new", free_port()
        world.stratoswarm_ok(*restore)
        world.start_coordinator()
        world.device("new/node", SWARM_NODE_NAME="pi", SWARM_CLUSTER=f"127.0.0.1:{world.port}")
        wait_until_kept(world, "new/node")
        words = [*world.of_cluster.stratoswarm, "cluster", "start", "--data-dir", str(old[0])]
        former = world.start([*words, "--bind", "127.0.0.1", "--port", str(old[1])], "former.log")
        assert former.process.wait(90) == Exit.REFUSED


@proof
def test_a_whole_old_group_ends_although_its_nodes_stay_with_the_restored_cluster(tmp_path: Path) -> None:
    with three(tmp_path) as group:
        node = group.device("pi", token=group.token())
        group.wait_state("pi", "ready")
        copy(group, tmp_path / "new")
        for process in (node, *group.members.values()):
            process.kill()
        group.cluster_dir, group.port = tmp_path / "new", free_port()
        group.start_coordinator()
        group.device("pi", SWARM_CLUSTER=f"127.0.0.1:{group.port}")
        wait_until_kept(group, "pi")

        for _ in ("told by the node", "after a restart"):
            for name in group.names:
                group.run(name)
            for member in group.members.values():
                assert member.process.wait(120) == Exit.REFUSED
                assert "SWL-624" in member.output
        group.cluster_dir = tmp_path / "new"
        assert group.node("pi")["state"] == "ready"

        words = [*group.of_cluster.stratoswarm, "cluster", "init", "--join"]
        place = {**group.env("two"), "STRATOSWARM_DATA_DIR": str(tmp_path / "added")}
        group.coordinator.stop()
        group.start_coordinator(STRATOSWARM_API=f"127.0.0.1:{free_port()}")
        invitation = group.stratoswarm_ok("cluster", "members", "add", "-q").strip()
        assert group.start([*words, invitation], "added.log", **place).process.wait(60) == 0
        assert read_restores(tmp_path / "added") == read_restores(tmp_path / "new")
