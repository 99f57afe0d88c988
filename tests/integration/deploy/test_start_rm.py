"""An application is stopped, started without its file, and removed."""

from __future__ import annotations

import contextlib
import subprocess
import uuid

import docker
import pytest

from swarmlet.cli.server.engine_leftovers import leftovers
from tests.fakes.images import remove_image, shell_tar
from tests.integration.data.test_backups import OWNERS, cluster, says
from tests.integration.data.test_recovery import deploy, service
from tests.integration.harness import World

pytestmark = pytest.mark.timeout(240)


def listed(world: World, *words: str) -> list[str]:
    return sorted({one["name"] for one in world.view("ps", *words)["items"]})


@pytest.mark.core
def test_an_app_starts_as_it_was_and_its_data_goes_only_when_asked(world: World) -> None:
    cluster(world, "a")
    web = service("a", data=False) | {
        "env": {"WORD": "sesame"},
        "command": ["sh", "-c", "echo $WORD; exec sleep 600"],
    }
    file = deploy(world, "git", db=service("a"), web=web, old=service("a", data=False))
    file.write_text(file.read_text().replace('"old"', '"new"'))
    assert "no scheduled backup" not in world.stratoswarm("deploy", str(file), "--prune").stderr
    world.stratoswarm_ok("scale", "web=2")
    assert "is not stopped" in world.stratoswarm("start", "git").stderr
    world.stratoswarm_ok("stop", "--app", "git")
    file.rename(moved := file.with_suffix(".yml"))
    world.coordinator.stop()
    world.start_coordinator()

    world.stratoswarm_ok("start", "git")
    says(world, "db", "starts: a a.")
    says(world, "web", "sesame")
    assert (listed(world), world.workload("web")["running"]) == (["db", "new", "web"], 2)
    world.stratoswarm_ok("stop", "web")
    world.stratoswarm_ok("start", "git")
    assert (listed(world), len(world.workload("db")["assignments"])) == (["db", "new", "web"], 1)

    assert "is a part of the app git" in world.stratoswarm("rm", "db").stderr
    assert world.stratoswarm("rm", "gi").returncode != 0
    unasked = world.stratoswarm("rm", "git", "--volumes")
    assert (unasked.returncode, "db/data on a" in unasked.stderr, listed(world)) == (
        2,
        True,
        ["db", "new", "web"],
    )
    assert "the data is kept in git/db/data" in world.stratoswarm("rm", "git").stderr
    assert listed(world, "--all") == []
    assert "was removed" in world.stratoswarm("start", "git").stderr
    assert "no scheduled backup" in world.stratoswarm("deploy", str(moved)).stderr
    says(world, "db", "starts: a a a.")
    world.stratoswarm_ok("rm", "git", "--volumes", "--yes")
    assert (listed(world, "--all"), world.ask("/v1/volumes")["items"]) == ([], [])


def test_start_fails_every_time_while_the_app_cannot_run(world: World) -> None:
    cluster(world, "a")
    deploy(world, "git", db=service("a"))
    world.stratoswarm_ok("stop", "--app", "git")
    world.stratoswarm_ok("nodes", "cordon", "a")
    for _ in range(2):
        waiting = world.stratoswarm("start", "git")
        assert (waiting.returncode, "nodes uncordon" in waiting.stderr) == (6, True), waiting.stderr
    world.stratoswarm_ok("nodes", "uncordon", "a")
    world.stratoswarm_ok("start", "git")
    assert world.workload("db")["running"] == 1


@pytest.mark.docker
def test_the_commands_named_at_an_uninstall_remove_what_is_left_in_the_engine(world: World) -> None:
    image = f"swarmlet-test-leftovers-{uuid.uuid4().hex[:12]}"
    with contextlib.closing(docker.APIClient(version="auto", timeout=60)) as client:
        client.import_image_from_data(shell_tar(), repository=image, tag="latest", changes=["ENV PATH=/bin"])
        world.start_coordinator()
        agent = world.device("a", token=world.token("--allow", "docker"), SWARM_DOCKER_HOST="auto")
        world.wait_state("a", "ready")
        (world.cluster_dir / "node").symlink_to(world.directory / "a")
        (world.directory / "compose.yaml").write_text(OWNERS.format(app="shop", image=image))
        world.stratoswarm_ok("deploy", str(world.directory / "compose.yaml"))
        agent.kill()

        lines = [*leftovers(str(world.cluster_dir))]
        assert [line.split()[0] for line in lines] == ["containers", "networks", "volumes", "images"]
        for line in lines:
            subprocess.run(line.rpartition(":  ")[2], shell=True, check=True)  # noqa: S602
        assert not [*leftovers(str(world.cluster_dir))]
        remove_image(client, image)
