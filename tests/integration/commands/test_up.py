"""``stratoswarm up`` that is killed: nothing of it stays, and ``down`` and the next ``up`` find what does."""

from __future__ import annotations

import os
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.cli.server.up_record import ProcessRecord, Record
from tests.fakes.ports import free_port
from tests.integration.harness import World, eventually

pytestmark = pytest.mark.timeout(120)


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    made = World(tmp_path)
    try:
        yield made
    finally:
        for entry in entries(made):
            if entry.alive:
                os.kill(entry.pid, signal.SIGKILL)
        made.end()


def entries(world: World) -> list[ProcessRecord]:
    return Record(str(world.cluster_dir))._read()


def up(world: World, *words: str) -> tuple[str, dict[str, ProcessRecord]]:
    done = world.stratoswarm("up", "--detach", "--bind", "127.0.0.1", "--port", "0", *words)
    assert done.returncode == 0, done.stderr
    found = {entry.name: entry for entry in entries(world)}
    assert set(found) == {"up", "coordinator", "node"}
    assert all(entry.alive for entry in found.values())
    return done.stderr, found


def test_a_killed_up_takes_its_coordinator_and_node_with_it(world: World) -> None:
    _, kept = up(world)
    os.kill(kept["up"].pid, signal.SIGKILL)
    eventually(lambda: not any(entry.alive for entry in kept.values()), "everything ending")
    said, again = up(world)
    assert "was killed; stopped its" not in said
    assert world.wait_state(world.ask("/v1/nodes")["items"][0]["name"], "ready")
    assert world.stratoswarm("down").returncode == 0
    assert not any(entry.alive for entry in again.values())


@pytest.mark.parametrize(("words", "allowed"), [((), True), (("--no-root",), False)])
def test_images_may_begin_as_root_on_its_node_unless_its_owner_says_no(
    world: World, words: tuple[str, ...], allowed: bool
) -> None:
    up(world, *words)
    (node,) = world.ask("/v1/nodes")["items"]
    shown = world.ask(f"/v1/nodes/{node['name']}")
    assert ("root" in shown["capabilities"]) is allowed
    assert world.stratoswarm("down").returncode == 0


def test_without_a_node_it_founds_a_cluster_beside_the_node_of_another(world: World) -> None:
    (world.cluster_dir / "node" / "identity" / "a").mkdir(parents=True)
    words = ("up", "--detach", "--no-node", "--bind", "127.0.0.1", "--port", "0")
    assert world.stratoswarm(*words).returncode == 0
    assert {entry.name for entry in entries(world)} == {"up", "coordinator"}


def test_what_outlives_a_killed_up_is_ended_by_the_next_up_and_by_down(world: World) -> None:
    for next_one in ("up", "down"):
        _, kept = up(world)
        # Stopped, it does not notice that it is to end: the hardest case, and the record alone finds it.
        os.kill(kept["coordinator"].pid, signal.SIGSTOP)
        os.kill(kept["up"].pid, signal.SIGKILL)
        eventually(lambda kept=kept: not kept["node"].alive, "the node ending")
        assert kept["coordinator"].alive
        if next_one == "up":
            said, _ = up(world)
            assert "its coordinator (process" in said
        assert world.stratoswarm("down").returncode == 0
        assert not kept["coordinator"].alive
        assert world.stratoswarm("down").returncode == 3  # nothing is up any more


def test_the_local_node_follows_its_coordinator_to_another_port(world: World) -> None:
    for port in (free_port(), free_port()):
        done = world.stratoswarm("up", "--detach", "--bind", "127.0.0.1", "--port", str(port))
        assert done.returncode == 0, done.stderr
        assert world.wait_state(world.ask("/v1/nodes")["items"][0]["name"], "ready")
        assert world.stratoswarm("down").returncode == 0


def test_a_node_that_was_started_again_is_in_the_record(world: World) -> None:
    _, kept = up(world)
    os.kill(kept["node"].pid, signal.SIGKILL)
    eventually(
        lambda: any(entry.name == "node" and entry.pid != kept["node"].pid for entry in entries(world)),
        "the new node being written down",
    )
    assert world.stratoswarm("down").returncode == 0


def test_a_local_node_that_is_refused_is_told_with_its_words_and_what_to_do(world: World) -> None:
    up(world)
    name = world.ask("/v1/nodes")["items"][0]["name"]
    world.stratoswarm_ok("nodes", "rm", name)
    world.stratoswarm_ok("down")
    done = world.stratoswarm("up", "--detach", "--bind", "127.0.0.1", "--port", "0")
    assert done.returncode == 0
    assert "error SWL-" in done.stderr
    assert "the local node exited with code 4 and will not be restarted" in done.stderr
    assert "next: fix the node's error above" in done.stderr
    world.stratoswarm_ok("down")


def test_keys_without_their_database_found_no_second_cluster(world: World) -> None:
    up(world)
    world.stratoswarm_ok("down")
    for path in world.cluster_dir.glob("cluster.db*"):
        path.unlink()
    for words in (("up",), ("up", "--detach"), ("cluster", "init"), ("cluster", "start")):
        done = world.stratoswarm(*words)
        assert (done.returncode, "error SWL-615" in done.stderr) == (1, True)
        assert "backup" in done.stderr
        assert f"mv {world.cluster_dir} {world.cluster_dir}.old" in done.stderr
    assert not (world.cluster_dir / "cluster.db").exists()


def test_a_folder_called_swarmlet_where_it_is_typed_is_not_run(world: World, monkeypatch) -> None:
    package = world.directory / "checkout/swarmlet"
    package.mkdir(parents=True)
    (package / "__init__.py").write_text("raise SystemExit('the code of the folder')")
    monkeypatch.chdir(package.parent)
    world.forks = False
    up(world)
    assert world.stratoswarm("down").returncode == 0


def test_after_a_restore_of_the_cluster_an_app_on_its_node_waits_for_its_data(world: World) -> None:
    up(world)
    script = "echo start >>data/log; echo $(cat data/log).; exec sleep 600"
    world.stratoswarm_ok(
        "run", "--name", "db", "--mode", "service", "-v", "data:data", "--", "sh", "-c", script
    )
    eventually(lambda: "start." in world.stratoswarm("logs", "db").stdout, "the first start")
    app, cluster, passphrase = (world.directory / name for name in ("db.tar", "cluster.tar", "passphrase"))
    passphrase.touch(mode=0o600)
    passphrase.write_text("correct horse")
    world.stratoswarm_ok("volume", "backup", "db", str(app))
    world.stratoswarm_ok("cluster", "backup", str(cluster), "--passphrase-file", str(passphrase))
    world.stratoswarm_ok("down")
    shutil.rmtree(world.cluster_dir)

    world.stratoswarm_ok("cluster", "restore", str(cluster), "--passphrase-file", str(passphrase))
    up(world)
    eventually(lambda: world.workload("db")["state"] == "pending", "the app waiting")
    assert "SWL-589" in world.stratoswarm_ok("problems", "--output", "json")
    assert not [*world.cluster_dir.glob("node/volumes/*/db.0.data/data")]
    world.stratoswarm_ok("volume", "restore", str(app))
    eventually(lambda: "start start." in world.stratoswarm("logs", "db").stdout, "a start with the data")
    world.stratoswarm_ok("down")
