"""Data that outlives its replica: over stops, restarts and a node that is away."""

from __future__ import annotations

import asyncio
import shutil
from pathlib import Path

import pytest

from swarmlet.model.spec import Volume
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.workload import Kind
from tests.fakes.images import shell_image
from tests.integration.harness import World, eventually
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment

DIARY = 'echo "on $SWARM_NODE_NAME" >> data/diary; cat data/diary; exec sleep 600'


def test_work_goes_back_to_its_data_until_somebody_leaves_that_behind(world: World) -> None:
    world.start_coordinator()
    devices = {name: world.device(name, token=world.token(), SWARM_ALLOW_EXEC="true") for name in ("a", "b")}
    for name in devices:
        world.wait_state(name, "ready")
    run = ("run", "-d", "--name", "db", "--mode", "service", "--volume", "data:data", "--", "sh", "-c", DIARY)

    def says(text: str) -> None:
        eventually(lambda: world.stratoswarm("logs", "db").stdout == text, f"db saying {text!r}")

    world.stratoswarm_ok(*run)
    eventually(lambda: world.workload("db").get("running"), "db running")
    home = world.workload("db")["assignments"][0]["node"]
    other = ({*devices} - {home}).pop()
    world.stratoswarm_ok("cp", "db:data", str(world.directory / "copy"))
    assert (world.directory / "copy" / "diary").read_text() == f"on {home}\n"
    refused = world.stratoswarm("nodes", "rm", home).stderr
    assert f"would leave data behind on {home}: data of db, replica 0" in refused

    # Its node goes, and a new workload of its name waits for that one.
    world.stratoswarm_ok("stop", "db")
    devices[home].stop()
    world.stratoswarm_ok(*run)
    reason = f"its volume data is on {home}, which is"
    eventually(lambda: reason in world.workload("db")["reason"], "a word about its node")
    (listed,) = world.ask("/v1/volumes")["items"]
    assert (listed["workload"], listed["replica"], listed["node"]) == ("db", 0, home)
    world.device(home, SWARM_ALLOW_EXEC="true")
    says(f"on {home}\non {home}\n")

    world.stratoswarm_ok("nodes", "drain", home, "--leave-volumes")
    says(f"on {other}\n")
    world.stratoswarm_ok("volume", "rm", "data", "--node", home, "--yes")
    assert [one["node"] for one in world.ask("/v1/volumes")["items"]] == [other]
    assert "volume rm data" in world.ask("/v1/audit")["items"][0]["detail"]


def test_a_replica_that_fills_its_volume_is_ended_with_that_reason(tmp_path: Path) -> None:
    async def act() -> None:
        async with workload_node(tmp_path / "data") as node:
            small = (Volume("data", "data", size_mb=5),)
            words = ("sh", "-c", "head -c 9000000 /dev/zero > data/file; exec sleep 600")
            await node.run(assignment(command=words, volumes=small))
            last = await node.until_state(State.FAILED)
            assert "the volume data is over its size limit" in last.reason
            assert node.supervisor.volumes.kept()[0].size > 5_000_000  # it may be ended while it writes

    asyncio.run(act())


# ---- containers

SHELF = """
services:
  db:
    image: {image}
    command: sh -c "echo {word} >>/var/lib/books/list; cat /var/lib/books/list; exec sleep 600"
    stop_grace_period: 1s
"""


@pytest.mark.docker
def test_a_service_keeps_what_its_image_declares_as_a_volume(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    for name in ("a", "b"):
        world.device(name, token=world.token("--allow", "docker"))
        world.wait_state(name, "ready")
    with shell_image("VOLUME /var/lib/books") as image:

        def deploy(word: str) -> None:
            (tmp_path / "compose.yaml").write_text(SHELF.format(image=image, word=word))
            world.stratoswarm_ok("deploy", str(tmp_path / "compose.yaml"), "--detach")

        def says(text: str) -> None:
            eventually(lambda: world.stratoswarm("logs", "db").stdout == text, f"db saying {text!r}")

        deploy("one")
        says("one\n")
        world.stratoswarm_ok("restart", "db", "--detach")
        says("one\none\n")
        deploy("two")
        says("one\none\ntwo\n")
        (kept,) = world.ask("/v1/volumes")["items"]
        assert (kept["workload"], kept["name"]) == ("db", "var-lib-books")
        app = world.workload("db")["spec"]["app"]
        (row,) = (line.split() for line in world.stratoswarm_ok("volume", "ls").splitlines()[1:])
        assert row[-5:] == ["now", "never", app, "no", "backup"]
        assert "SWL-591" in world.stratoswarm("volume", "rm", "other/db/var-lib-books", "--yes").stderr
        remove = ("volume", "rm", f"{app}/db/var-lib-books", "--node", kept["node"], "--yes")
        assert "SWL-592" in world.stratoswarm(*remove).stderr
        leaving = lambda: world.stratoswarm("nodes", "rm", kept["node"]).stderr  # noqa: E731
        assert f"would leave data behind on {kept['node']}: var-lib-books of db, replica 0" in leaving()
        world.stratoswarm_ok("stop", "db")
        deploy("three")
        says("one\none\ntwo\nthree\n")
        world.stratoswarm_ok("stop", "db")
        assert world.ask("/v1/volumes")["items"][0]["used_by"] is None
        world.stratoswarm_ok(*remove)
        assert not world.ask("/v1/volumes")["items"]


@pytest.mark.docker
def test_a_container_finds_what_the_one_before_it_wrote(tmp_path: Path, uid: str, image: str) -> None:
    async def act() -> None:
        async with workload_node(tmp_path / "data", uid=uid) as node:
            given = {"kind": Kind.CONTAINER, "image": image, "volumes": (Volume("data", "/data"),)}
            await node.run(assignment(command=("write", "/data/file"), **given))
            await node.until_state(State.SUCCEEDED)
            assert "done" in await node.output()
            await node.run(assignment(name="w.0.2", epoch=2, command=("read", "/data/file"), **given))
            await node.until_state(State.SUCCEEDED, "w.0.2")
            assert "No such file" not in await node.output("w.0.2")
            (kept,) = node.supervisor.volumes.kept()
            await node.run()
            await node.until(lambda: node.seen("w.0.2") is None, "it was not dropped")
            await node.supervisor.volumes.count_engine()
            assert node.supervisor.volumes.kept()[0].size > 0
            await node.supervisor.volumes.remove(kept.key)
            assert not node.supervisor.volumes.kept()

    asyncio.run(act())


def test_a_replica_waits_for_a_volume_that_vanished_until_it_is_restored_or_removed(world: World) -> None:
    world.start_coordinator()
    device = world.device("a", token=world.token(), SWARM_ALLOW_EXEC="true")
    world.wait_state("a", "ready")
    world.stratoswarm_ok(
        "run", "--name", "db", "--mode", "service", "--volume", "data:data", "--", "sh", "-c", DIARY
    )
    backup = str(world.directory / "db.tar")

    def says(text: str) -> None:
        eventually(lambda: world.stratoswarm("logs", "db").stdout == text, f"db saying {text!r}")

    def waits() -> None:
        eventually(
            lambda: "db/data is not on a any more" in world.workload("db")["reason"], "a word about it"
        )
        assert [one["lost"] for one in world.ask("/v1/volumes")["items"]] == [True]

    says("on a\n")
    world.stratoswarm_ok("volume", "backup", "db", backup)
    device.stop()
    shutil.rmtree(world.directory / "a" / "volumes")
    device = world.device("a", SWARM_ALLOW_EXEC="true")
    waits()
    world.stratoswarm_ok("volume", "restore", backup)
    says("on a\non a\n")

    # The device leaves for good, and the cluster remembers that over a restart.
    world.device("b", token=world.token())
    world.wait_state("b", "ready")
    assert world.swarmlet("leave", "--data-dir", str(world.directory / "a")).returncode == 0
    waits()
    world.coordinator.stop()
    world.start_coordinator()
    waits()
    assert "volume-lost" in world.stratoswarm_ok("events")
    world.stratoswarm_ok("volume", "rm", "db/data", "--yes")
    says("on b\n")
