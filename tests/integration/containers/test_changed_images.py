"""A name gets another image: one for a further processor, or one that keeps its data elsewhere."""

from __future__ import annotations

import contextlib
import hashlib
import io
import json
import tarfile
from collections.abc import Iterator
from pathlib import Path

import docker
import pytest

from tests.fakes.images import shell_tar
from tests.integration import own_engines as own
from tests.integration.harness import World
from tests.integration.hostile import seen_off

pytestmark = pytest.mark.timeout(300)


@contextlib.contextmanager
def one_node(directory: Path) -> Iterator[tuple[World, docker.APIClient, str]]:
    """Yield a cluster of one node, a client of its own engine, and that engine's socket."""
    own.lacking("dockerd")
    with own.cell() as cell, seen_off(World(directory)) as world:
        socket = own.dockerd(cell, bridges=True)
        with contextlib.closing(own.answering(socket, cell.place / "log")) as engine:
            world.start_coordinator()
            token = world.token("--allow", "docker")
            world.device("pi", token=token, SWARM_DOCKER_HOST=str(socket), SWARM_ALLOW_EXEC="true")
            world.wait_state("pi", "ready")
            yield world, engine, str(socket)


def load(engine: docker.APIClient, processor: str = "amd64", **settings: object) -> None:
    """Let ``shop`` mean an image with a shell, and with ``settings`` in its configuration."""
    layer = shell_tar()
    config = {
        "architecture": processor,
        "os": "linux",
        "config": {"Env": ["PATH=/bin"], **settings},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    listed = [{"Config": "config.json", "RepoTags": ["shop:latest"], "Layers": ["layer.tar"]}]
    files = {"config.json": json.dumps(config).encode(), "manifest.json": json.dumps(listed).encode()}
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for name, data in (files | {"layer.tar": layer}).items():
            member = tarfile.TarInfo(name)
            member.size = len(data)
            tar.addfile(member, io.BytesIO(data))
    list(engine.load_image(archive.getvalue()))


def test_a_push_replaces_only_the_image_for_its_own_processor(tmp_path: Path) -> None:
    with one_node(tmp_path) as (world, engine, socket):

        def push(processor: str, word: str, *options: str) -> tuple[list[str], str]:
            load(engine, processor, Cmd=["echo", word])
            world.stratoswarm_ok("image", "push", "--engine", socket, "shop", *options)
            engine.remove_image("shop", force=True)
            (image,) = world.view("image", "ls")["items"]
            return image["platforms"], image["digest"]

        both = ["linux/amd64", "linux/arm64"]
        push("amd64", "one")
        assert push("arm64", "other")[0] == both
        assert world.stratoswarm_ok("run", "--attach", "shop") == "one\n"
        second = push("amd64", "two")
        assert (second[0], push("arm64", "other")) == (both, second)
        assert world.stratoswarm_ok("run", "--attach", "shop") == "two\n"
        assert push("arm64", "other", "--replace")[0] == ["linux/arm64"]


def test_an_image_whose_volume_has_moved_runs_only_once_the_data_is_mounted_there(tmp_path: Path) -> None:
    with one_node(tmp_path) as (world, engine, socket):

        def deploy(declared: str, *volumes: str) -> str:
            load(engine, Cmd=["sleep", "999"], Volumes={declared: {}})
            world.stratoswarm_ok("image", "push", "--engine", socket, "shop")
            db = {"image": "shop", "restart": "always", "stop_grace_period": "0s", "volumes": volumes}
            db["deploy"] = {"update_config": {"monitor": "1s"}}
            named = {volume.partition(":")[0]: {} for volume in volumes}
            file = tmp_path / "compose.yaml"
            file.write_text(json.dumps({"name": "shop", "services": {"db": db}, "volumes": named}))
            done = world.stratoswarm("deploy", str(file), timeout_s=120)
            return done.stderr if done.returncode else ""

        def replica() -> tuple[str, str]:
            (one,) = world.workload("db")["assignments"]
            return one["assignment_id"], one["state"]

        assert not deploy("/srv/old")
        world.stratoswarm_ok("exec", "db", "--", "touch", "/srv/old/orders")
        first = replica()
        said = deploy("/srv/new")
        print(said)
        assert "mount srv-old at /srv/new" in said
        assert replica() == first

        assert not deploy("/srv/new", "srv-old:/srv/new")
        assert world.stratoswarm_ok("exec", "db", "--", "ls", "/srv/new") == "orders\n"
        assert "mount srv-old at /srv" in deploy("/srv", "srv-old:/srv/new")
