"""A volume that is not where the image keeps its data."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.workloads.containers.features import missed_volumes
from tests.fakes.images import built_image
from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off


@pytest.mark.parametrize(
    ("own", "warns"),
    [
        (["/var/lib/postgres"], True),
        (["/var/lib/postgresql"], True),
        (["/var/lib/postgresql/data/"], False),
        (["/var/lib/postgresql/data/db"], False),
        (["/var/lib/postgresql/data", "/backups"], False),
        ([], False),
    ],
)
def test_only_a_volume_that_misses_the_images_path_is_warned_of(own: list[str], *, warns: bool) -> None:
    assert bool(missed_volumes(["/var/lib/postgresql/data"], own, own)) is warns


@pytest.mark.docker
def test_the_replica_names_the_images_path(tmp_path: Path) -> None:
    with built_image(tmp_path, "VOLUME /data") as image, seen_off(World(tmp_path)) as world:
        world.start_coordinator()
        world.device("pi", token=world.token("--allow", "docker"))
        world.wait_state("pi", "ready")
        world.stratoswarm_ok("run", "--name", "db", "--volume", "data:/date", image, "--", "sleep", "forever")
        eventually(lambda: "keeps data in /data" in world.stratoswarm_ok("inspect", "db"), "the warning")
        world.stratoswarm_ok("stop", "db")
        eventually(lambda: world.workload("db")["state"] == "stopped", "the end")
        world.stratoswarm_ok("volume", "rm", "data", "--yes")
