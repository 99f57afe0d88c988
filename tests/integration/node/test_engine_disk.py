"""A node watches the disk of its container engine, which people move to an SSD."""

import json

import pytest

from tests.integration import own_engines as own
from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off, small_disk, take_room

pytestmark = pytest.mark.timeout(180)


def test_a_full_disk_under_the_engine_is_a_problem_until_there_is_space(tmp_path):
    own.lacking("dockerd")
    with small_disk(tmp_path / "ssd", "40m") as ssd, own.cell() as cell, seen_off(World(tmp_path)) as world:
        (cell.place / "data").symlink_to(ssd)
        socket = own.dockerd(cell)
        own.answering(socket, cell.place / "log").close()
        world.start_coordinator()
        agent = world.device("pi", token=world.token(), SWARM_DOCKER_HOST=str(socket))
        world.wait_state("pi", "ready")

        filler = take_room(ssd)
        eventually(lambda: "engine-disk-full" in world.node("pi")["ailments"], "the condition")
        assert f"the disk of {ssd} is full" in agent.output
        eventually(
            lambda: "images and volumes is full" in world.stratoswarm("problems").stdout, "the problem"
        )
        words = "doctor", "--data-dir", str(tmp_path / "pi"), "--output", "json"
        findings = json.loads(world.swarmlet(*words, SWARM_DOCKER_HOST=str(socket)).stdout)["findings"]
        space = {one["found"].split()[-1]: one["state"] for one in findings if one["check"] == "free space"}
        assert space == {str(tmp_path / "pi"): "ok", str(ssd): "failed"}

        filler.unlink()
        eventually(lambda: not world.node("pi")["ailments"], "the end of the condition")
