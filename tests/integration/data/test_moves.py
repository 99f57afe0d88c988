"""Work moves to another node with its data, and goes back with all that it wrote if it fails there."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.fakes.images import shell_image
from tests.integration.harness import BIN, Running, World, eventually

pytestmark = pytest.mark.timeout(180)

DIARY = """
workloads:
  db:
    command:
      - sh
      - -c
      - |
        echo $SWARM_NODE_NAME >> data/diary; echo $(uniq data/diary)
        trap 'echo bye >> data/diary; exit' TERM
        [ $SWARM_NODE_NAME != broken ] && while sleep 0.1; do :; done
    volumes: ["data:data"]
    update: {healthy_for: 1s}
"""


def nodes(world: World, *names: str, allow: tuple[str, ...] = ()) -> dict[str, Running]:
    devices = {name: world.device(name, token=world.token(*allow)) for name in names}
    for name in names:
        world.wait_state(name, "ready")
    return devices


def says(world: World, name: str, text: str) -> None:
    eventually(
        lambda: world.stratoswarm("logs", name).stdout.endswith(f"{text}\n"), f"{name} saying {text!r}"
    )


def places(world: World) -> list[tuple[str, str]]:
    return [(volume["name"], volume["node"]) for volume in world.ask("/v1/volumes")["items"]]


@pytest.mark.core
def test_a_replica_moves_with_its_data_and_comes_back_where_it_fails(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    nodes(world, "a")
    (tmp_path / "db.yaml").write_text(DIARY)
    world.stratoswarm_ok("deploy", str(tmp_path / "db.yaml"))
    refused = world.stratoswarm("nodes", "drain", "a")
    assert refused.returncode == 2
    assert "would leave data behind on a: data of db, replica 0" in refused.stderr
    assert "no other node can run db" in refused.stderr

    nodes(world, "b")
    world.stratoswarm_ok("volume", "backup", "db", str(tmp_path))
    world.stratoswarm_ok("nodes", "drain", "a")
    assert world.ask("/v1/volumes")["items"][0]["backed_up_ms"]
    says(world, "db", "a bye b")
    assert (places(world), world.node("a")["availability"]) == ([("data", "b")], "draining")

    nodes(world, "broken")
    world.stratoswarm_ok("nodes", "cordon", "b")
    failed = world.stratoswarm("migrate", "db", "--to", "broken")
    assert (failed.returncode, "it moved back to b" in failed.stderr) == (1, True), failed.stderr
    says(world, "db", "a bye b bye broken b")
    assert places(world) == [("data", "b")]


def test_a_move_goes_on_after_its_coordinator_has_died(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    nodes(world, "a")
    (tmp_path / "db.yaml").write_text(DIARY.replace("trap 'echo bye", "trap 'sleep 3; echo bye"))
    world.stratoswarm_ok("deploy", str(tmp_path / "db.yaml"))
    nodes(world, "b")
    words = ["migrate", "db", "--to", "b", "--data-dir", str(world.cluster_dir)]
    watching = world.start([str(BIN / "stratoswarm"), *words], "migrate.log")
    eventually(lambda: world.workload("db")["assignments"][0]["stop"], "db being stopped")
    world.coordinator.kill()
    world.start_coordinator()
    eventually(lambda: "db runs on b, with its data" in watching.output, "the command's end")
    assert places(world) == [("data", "b")]
    says(world, "db", "a bye b")


def test_the_earlier_data_stays_when_the_new_node_dies_before_the_replica_has_proved_itself(
    world: World, tmp_path: Path
) -> None:
    world.start_coordinator()
    nodes(world, "a")
    (tmp_path / "db.yaml").write_text(DIARY.replace("healthy_for: 1s", "healthy_for: 2m"))
    world.stratoswarm_ok("deploy", str(tmp_path / "db.yaml"), "--detach")
    says(world, "db", "a")
    new = nodes(world, "b")["b"]
    world.stratoswarm_ok("migrate", "db", "--to", "b", "--detach")
    says(world, "db", "a bye b")
    new.kill()

    def move() -> dict:
        return world.ask("/v1/transfers")["items"][0]

    eventually(lambda: "b does not respond" in move()["stage"], "the move waiting")
    world.stratoswarm_ok(*move()["stage"].partition("stratoswarm ")[2].split())
    says(world, "db", "a bye a")
    eventually(lambda: move()["ended"], "the end of the move")
    assert (move()["code"], ("data", "a") in places(world)) == ("SWL-578", True)


SHOP = """
name: shop
services:
  setup:
    image: {image}
    command: sh -c "echo setup >> /shared/list"
    volumes: ["shared:/shared"]
    restart: "no"
  web:
    image: {image}
    command: >-
      sh -c "echo $$SWARM_NODE_NAME >> /declared/list; echo $$(cat /shared/list /declared/list);
      exec sleep 600"
    volumes: ["shared:/shared"]
    depends_on: {{setup: {{condition: service_completed_successfully}}}}
    stop_grace_period: 1s
    deploy: {{update_config: {{monitor: 1s}}}}
volumes: {{shared: }}
"""


@pytest.mark.docker
def test_an_application_moves_as_a_whole(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    nodes(world, "a", allow=("--allow", "docker"))
    with shell_image("VOLUME /declared") as image:
        (tmp_path / "compose.yaml").write_text(SHOP.format(image=image))
        world.stratoswarm_ok("deploy", str(tmp_path / "compose.yaml"))
        nodes(world, "b", allow=("--allow", "docker"))
        world.stratoswarm_ok("migrate", "shop", "--to", "b")
        says(world, "web", "setup a b")
        assert {node for _, node in places(world)} == {"b"}
        assert all(volume["used_ms"] for volume in world.ask("/v1/volumes")["items"])

        # A restore on another node takes those along that only share a volume, and reruns no task.
        backup = world.stratoswarm_ok("volume", "backup", "shop", str(tmp_path)).strip()
        world.stratoswarm_ok("volume", "restore", backup, "--replace", "--to", "a")
        says(world, "web", "setup a b a")

        # A volume whose owner is stopped is copied with its other users.
        world.stratoswarm_ok("stop", "setup")
        backup = world.stratoswarm_ok("volume", "backup", "shop", str(tmp_path)).strip()
        assert b"/shared/" in Path(backup).read_bytes()
        world.stratoswarm_ok("stop", "--app", "shop")
        for name in {f"{one['workload']}/{one['name']}" for one in world.ask("/v1/volumes")["items"]}:
            world.stratoswarm_ok("volume", "rm", name, "--yes")
