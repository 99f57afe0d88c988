"""The world of one integration test."""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Iterator
from pathlib import Path

import docker
import pytest

from swarmlet.workloads.containers import identity
from tests.fakes.images import built_image, no_containers_left
from tests.integration.harness import World
from tests.integration.home import Home, home_in
from tests.integration.registries import Registry, forgotten, registry


@pytest.fixture
def world(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[World]:
    made = World(tmp_path)
    made.forks = request.node.get_closest_marker("installed") is None
    try:
        yield made
    finally:
        made.end()
        for one in made.running:
            print(f"---- {one.log.name}\n{one.output[-6000:]}")


@pytest.fixture
def home(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Home]:
    """Machines for a cluster that is started as the README does it."""
    with home_in(tmp_path) as made:
        made.forks = request.node.get_closest_marker("installed") is None
        yield made


@pytest.fixture(scope="module")
def image(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The image of ``fakes/images.py``, whose entry point is a program that does what it is told."""
    with built_image(tmp_path_factory.mktemp("image")) as tag:
        yield tag


@pytest.fixture
def uid() -> Iterator[str]:
    """A node of its own, of which the engine keeps nothing."""
    name = str(uuid.uuid4())
    label = f"{identity.LABEL_NODE}={name}"
    client = docker.APIClient(version="auto", timeout=60)
    with no_containers_left(label):
        yield name
    for one in client.volumes(filters={"label": label})["Volumes"] or ():
        client.remove_volume(one["Name"], force=True)
    client.close()


@pytest.fixture
def engine() -> Iterator[docker.APIClient]:
    with contextlib.closing(docker.APIClient(version="auto", timeout=60)) as client:
        yield client


@pytest.fixture
def hub(tmp_path: Path, engine: docker.APIClient) -> Iterator[Registry]:
    """A registry whose images are removed from the engine afterwards."""
    with registry(tmp_path, 0) as made, forgotten(made, engine):
        yield made
