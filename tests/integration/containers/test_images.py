"""Images go from the admin's engine to the cluster, and from there to nodes, without a registry.

The engine is one and the same here, so an image is removed from it between.
"""

from __future__ import annotations

import contextlib
import io
import json
import os
import socket
import tarfile
import threading
import uuid
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import docker
import docker.errors
import pytest

from tests.fakes.images import built_image
from tests.fakes.ports import free_port
from tests.integration.harness import World, eventually
from tests.integration.registries import registry

pytestmark = [pytest.mark.docker, pytest.mark.timeout(180)]


@pytest.fixture
def name(engine: docker.APIClient) -> Iterator[str]:
    """A name for an image, which means nothing afterwards."""
    made = f"swarmlet-pushed-{uuid.uuid4().hex[:8]}"
    yield made
    for one in engine.images(made, quiet=True):
        with contextlib.suppress(docker.errors.APIError):
            engine.remove_image(one, force=True)


def one_more_layer(engine: docker.APIClient, image: str, name: str, text: str) -> None:
    """Let ``name`` mean an image with a further file; what it meant before goes."""
    with contextlib.suppress(docker.errors.ImageNotFound):
        engine.remove_image(name, force=True)
    made = engine.create_container(image)["Id"]
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        info = tarfile.TarInfo("text")
        info.size = len(text)
        tar.addfile(info, io.BytesIO(text.encode()))
    engine.put_archive(made, "/etc", archive.getvalue())
    engine.commit(made, repository=name)
    engine.remove_container(made)


def test_a_changed_image_is_pushed_with_its_changed_layer_only(
    world: World, tmp_path: Path, engine: docker.APIClient, name: str
) -> None:
    world.start_coordinator()
    with built_image(tmp_path) as base:
        one_more_layer(engine, base, name, "first")
        first = world.stratoswarm("image", "push", name)
        assert (first.returncode, first.stderr.count("  sent\n")) == (0, 2), first.stderr
        world.stratoswarm_ok("run", "--detach", "--name", "web", name)
        one_more_layer(engine, base, name, "second")
        second = world.stratoswarm("image", "push", f"docker.io/library/{name}:latest")
        assert (second.returncode, second.stderr.count("  sent\n")) == (0, 1), second.stderr
        assert second.stderr.count("  already exists\n") == 1
        assert "web still runs the previous image with this name" in second.stderr
        world.stratoswarm_ok("stop", "web")
    (listed,) = world.view("image", "ls")["items"]
    assert (listed["name"], listed["platforms"], listed["used_by"]) == (name, ["linux/amd64"], [])
    assert world.stratoswarm_ok("image", "rm", name) == f"{name} removed\n"
    assert world.view("image", "ls")["items"] == []


def test_a_push_that_was_cut_goes_on_and_what_cannot_be_pushed_is_named(
    world: World, tmp_path: Path, engine: docker.APIClient, name: str
) -> None:
    world.start_coordinator()
    with built_image(tmp_path) as base:
        one_more_layer(engine, base, name, os.urandom(1_500_000).hex())
        world.stratoswarm_ok("image", "push", name)
        world.stratoswarm_ok("image", "rm", name)
        content = world.cluster_dir / "content"
        largest = max(content.iterdir(), key=lambda one: one.stat().st_size)
        size = largest.stat().st_size
        with largest.open("r+b") as file:
            file.truncate(size // 3)
        largest.rename(f"{largest}.part")
        world.stratoswarm_ok("image", "push", name)
        assert largest.stat().st_size == size
        assert len(list(content.iterdir())) == 4

    def refused(*words: str) -> tuple[int, str]:
        done = world.stratoswarm("image", *words, "--quiet")
        return done.returncode, done.stderr.split(":")[0]

    assert refused("push", f"{name}-none") == (5, "error SWL-535")
    assert refused("push", "--engine", str(tmp_path / "none"), name)[0] == 1
    assert refused("push", "No Name") == (2, "error SWL-400")
    assert refused("rm", f"{name}-none") == (5, "error SWL-536")


def forget(engine: docker.APIClient, name: str) -> None:
    """Remove an image from the engine under all its names."""
    engine.remove_image(name, force=True)
    with pytest.raises(docker.errors.ImageNotFound):
        engine.inspect_image(name)


def ours(engine: docker.APIClient, name: str) -> list[str]:
    """Return what a node calls the versions of an image that it has."""
    listed = engine.images(f"localhost/swarmlet/{name}")
    return [tag for one in listed for tag in one["RepoTags"]]


@pytest.mark.core
def test_a_node_runs_a_pushed_image_without_a_registry(
    world: World, tmp_path: Path, engine: docker.APIClient, name: str
) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token("--allow", "docker"))
    world.wait_state("pi-1", "ready")
    with built_image(tmp_path) as base:
        one_more_layer(engine, base, name, "first")
        world.stratoswarm_ok("image", "push", name)
        forget(engine, name)
    try:
        world.stratoswarm_ok("run", "--name", "one", "--wait", name, "--", "out", "from the cluster")
        assert world.stratoswarm_ok("logs", "one") == "from the cluster\n"
        assert len(ours(engine, name)) == 1
        kept = engine.inspect_image(ours(engine, name)[0])
        assert "127.0.0.1" not in str((kept["RepoTags"], kept["RepoDigests"])), "the random name is gone"
        # It has it now, and needs nobody.
        world.stratoswarm_ok("run", "--name", "two", "--wait", name, "--", "out", "again")
    finally:
        for tag in ours(engine, name):
            engine.remove_image(tag, force=True)


def test_an_image_that_cannot_be_pulled_is_told_with_the_tag_that_was_pushed(
    world: World, tmp_path: Path, engine: docker.APIClient
) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token("--allow", "docker"))
    world.wait_state("pi-1", "ready")
    (tmp_path / "registry").mkdir()
    with built_image(tmp_path) as base, registry(tmp_path / "registry", 503) as there:
        repository = there.image.removesuffix(":1")
        engine.tag(base, repository, "2")
        try:
            world.stratoswarm_ok("image", "push", f"{repository}:2")
        finally:
            engine.remove_image(f"{repository}:2")
        world.stratoswarm_ok("run", "--detach", "--name", "web", there.image)
        told = f"the image {there.image} was not pushed, but these tags were: {repository}:2"
        eventually(lambda: told in world.workload("web")["reason"], "the other tag in its reason")
        assert world.stratoswarm_ok("why", "web").endswith(f" {repository}:2\n")
        world.stratoswarm_ok("stop", "web")


def fetched(port: int) -> str:
    """Return the first line of an answer, or why there was none."""
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=20) as one:
            one.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return one.recv(100).decode().partition("\r")[0] or "nothing"
    except OSError as failure:
        return repr(failure)


@pytest.mark.timeout(300)
def test_no_request_fails_while_a_pushed_image_is_exchanged(
    world: World, tmp_path: Path, engine: docker.APIClient, name: str
) -> None:
    world.start_coordinator()
    for node in ("pi-1", "pi-2"):
        world.device(node, token=world.token("--allow", "docker"))
        world.wait_state(node, "ready")
    port, file = free_port(), tmp_path / "shop.json"
    web = {
        "image": name, "command": ["serve", "1000000"], "replicas": 3, "port": 8000,
        "ports": [{"port": 8000, "publish": port}], "health": {"http": "/", "port": 8000, "every": "1s"},
        "update": {"max_unavailable": 0, "healthy_for": "1s"},
    }  # fmt: skip
    file.write_text(json.dumps({"app": "shop", "workloads": {"web": web}}))
    said, over = Counter[str](), threading.Event()

    def ask() -> None:
        while not over.wait(0.06):
            said[fetched(port)] += 1

    try:
        with built_image(tmp_path) as base:
            for version in ("first", "second"):
                one_more_layer(engine, base, name, version)
                world.stratoswarm_ok("image", "push", name)
                forget(engine, name)
                world.stratoswarm_ok("deploy", str(file))
                if version == "first":
                    eventually(lambda: fetched(port) == "HTTP/1.1 200 OK", "an answer")
                    asking = [threading.Thread(target=ask) for _ in range(3)]
                    for one in asking:
                        one.start()
        over.set()
        for one in asking:
            one.join()
        assert set(said) == {"HTTP/1.1 200 OK"}, said
        assert world.workload("web")["version"] == 2
    finally:
        over.set()
        world.stratoswarm("stop", "web")
        for tag in ours(engine, name):
            engine.remove_image(tag, force=True)
