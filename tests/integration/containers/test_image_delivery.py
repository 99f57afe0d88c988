"""An image of the cluster reaches an engine: by a pull from the agent, or whole where it cannot pull."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import os
import random
import shutil
import subprocess
import sys
import threading
import uuid
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import docker
import docker.errors
import pytest
from msgspec.structs import replace

from swarmlet.client.docker.image_export import Archive
from swarmlet.client.docker.image_upload import _requested
from swarmlet.client.uploads import Brought
from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.image_supply.delta_maker import DeltaMaker
from swarmlet.coordinator.image_supply.delta_rules import plan_comparison
from swarmlet.coordinator.image_supply.stored_images import read_image
from swarmlet.link.stream_messages import Offer
from swarmlet.model.health import Space
from swarmlet.model.spec import Pushed
from swarmlet.model.workload import Kind, WorkloadSpec, image_of
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.images import rebuilding, registry
from swarmlet.workloads.containers.images.delivery import Deliveries
from swarmlet.workloads.driver_protocol import Node
from swarmlet.workloads.persistence.contents import Contents
from tests.fakes.images import built_image
from tests.fakes.tls_registry import make_image, make_layer
from tests.integration import own_engines as own
from tests.integration.containers.test_images import forget, name, one_more_layer

__all__ = ["name"]
pytestmark = [pytest.mark.docker, pytest.mark.timeout(180)]


class Kept(Contents):
    """Files that are here already; notes which were read."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, lambda: None)
        self.place = directory
        self.asked: list[str] = []

    async def read(self, digest: str, size: int, offset: int = 0) -> AsyncIterator[bytes]:
        self.asked.append(digest)
        async for piece in super().read(digest, size, offset):
            yield piece

    def drop(self, digests: Any) -> None:
        """Keep them for the next engine."""


def exported(name: str, place: Path, socket: str = "/var/run/docker.sock") -> WorkloadSpec:
    """Take an image out of an engine, into files by their digests; return what runs it."""
    place.mkdir(exist_ok=True)

    def bring(file: Any) -> Brought:
        file.seek(0)
        digest = hashlib.file_digest(file, "sha256").hexdigest()
        file.seek(0)
        with (place / digest).open("wb") as kept:
            shutil.copyfileobj(file, kept)
        return Brought(digest, (place / digest).stat().st_size, 0)

    archive = Archive(bring, lambda _layer: None)
    with _requested(socket, name, "get") as body:
        archive.read(body)
    (manifest,) = archive.manifests()
    assert str(manifest.platform) == "linux/amd64"
    return pushed(name, manifest.sha256, manifest.size)


def pushed(name: str, digest: str, size: int) -> WorkloadSpec:
    """Return what runs an image of the cluster."""
    return WorkloadSpec(name=name, kind=Kind.CONTAINER, image=name, pushed=Pushed(digest, size))


def deliver(spec: WorkloadSpec, kept: Kept, socket: str = "/var/run/docker.sock") -> None:
    async def act() -> None:
        one = Engine(socket, Node("c" * 32, "u", "n"))
        try:
            await one.connect()
            assert spec.pushed is not None
            await Deliveries(one, kept).bring(spec, spec.pushed)
            assert await one.image(image_of(spec)) is not None
        finally:
            await one.close()

    asyncio.run(act())


@contextlib.contextmanager
def gone_at_the_end(engine: docker.APIClient, *specs: WorkloadSpec) -> Iterator[None]:
    try:
        yield
    finally:
        for spec in specs:
            with contextlib.suppress(docker.errors.ImageNotFound):
                engine.remove_image(image_of(spec), force=True)


def test_an_engine_asks_only_for_layers_that_it_lacks(
    tmp_path: Path, engine: docker.APIClient, name: str
) -> None:
    kept = Kept(tmp_path / "content")
    # No other test has these layers in the engine at the same time.
    with built_image(tmp_path, files={"/only-here": uuid.uuid4().bytes}) as base:
        one_more_layer(engine, base, name, f"first {name}")
        first = exported(name, kept.place)
        one_more_layer(engine, base, name, f"second {name}")
        second = exported(name, kept.place)
        forget(engine, name)
    with gone_at_the_end(engine, first, second):
        deliver(first, kept)
        # A configuration and two layers; then all but the layer below.
        assert len(set(kept.asked)) == 3
        asked, kept.asked = kept.asked, []
        deliver(second, kept)
        assert len(set(kept.asked)) == 2
        assert not set(asked) & set(kept.asked)
        kept.asked = []
        deliver(second, kept)
        assert kept.asked == []
        with pytest.raises(docker.errors.ImageNotFound):
            engine.inspect_image(image_of(first))


def test_an_engine_that_cannot_reach_the_agent_is_given_all_of_it(
    tmp_path: Path, engine: docker.APIClient, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    @contextlib.asynccontextmanager
    async def elsewhere(_self: registry.Registry) -> AsyncIterator[str]:
        yield "127.0.0.1:1/nobody/image"

    monkeypatch.setattr(registry.Registry, "open", elsewhere)
    kept = Kept(tmp_path / "content")
    with built_image(tmp_path) as base:
        one_more_layer(engine, base, name, "first")
        spec = exported(name, kept.place)
        forget(engine, name)
    with gone_at_the_end(engine, spec):
        deliver(spec, kept)
        assert kept.asked == []


#: Delivers from within another network, and says what was asked for.
WITHIN = """
import sys
from pathlib import Path
from tests.integration.containers.test_image_delivery import Kept, deliver, pushed
socket, place, name, digest, size = sys.argv[1:]
kept = Kept(Path(place))
deliver(pushed(name, digest, int(size)), kept, socket)
print(len(kept.asked))
"""


def test_podman_gives_and_gets_images_too(tmp_path: Path) -> None:
    own.lacking("podman")
    kept = Kept(tmp_path / "content")
    with own.cell() as made:
        socket = str(own.podman(made))
        image = own.loaded(made, Path(socket), tmp_path)
        spec = exported(image, kept.place, socket)
        assert spec.pushed is not None
        with contextlib.closing(docker.APIClient(base_url=f"unix://{socket}", version="1.41")) as client:
            client.remove_image(image, force=True)
            deliver(spec, kept, socket)
            assert kept.asked == [], "it is in another network, and was given all of it"
            client.remove_image(image_of(spec), force=True)
            wanted = (spec.pushed.digest, str(spec.pushed.size))
            near = subprocess.run(
                ["nsenter", "-t", made.first, "--net", "--", sys.executable, "-c", WITHIN, socket,
                 str(kept.place), image, *wanted],
                capture_output=True, text=True, timeout=100, check=False, cwd=Path(__file__).parents[3],
            )  # fmt: skip
            assert near.stdout == "2\n", near.stderr
            assert [one["RepoTags"] for one in client.images()] == [[image_of(spec)]]


class Offering(Kept):
    """Files that are here already, with one offer for every image."""

    offer = Offer()

    async def ask_offer(self, *_question: Any) -> Offer:
        return self.offer


@pytest.mark.parametrize(
    ("fault", "why"),
    [
        ("", ""),
        ("other bytes", "the result has another digest"),
        ("cut off", "it ends too early"),
        ("other old layer", "the engine does not export the layer"),
        ("full disk", "of disk space, and 0 kB are free"),
    ],
)
def test_a_delta_that_is_of_no_use_costs_only_the_whole_layer(  # noqa: PLR0917 - fixtures
    tmp_path: Path, engine: docker.APIClient, name: str, caplog: Any, monkeypatch: Any, fault: str, why: str
) -> None:
    kept, noise = Offering(tmp_path / "content"), random.Random(name).randbytes(2_500_000)
    content, specs, images = Content(kept.place), [], []
    for number in (1, 2, 3):
        digest, files = make_image([make_layer({"file": noise + bytes([number])})], number)
        for own_digest, data in files.items():
            content.add_whole(own_digest, len(data), [data])
        specs.append(pushed(name, digest, len(files[digest])))
        images.append(read_image(content, digest, "linux/amd64"))
    maker = DeltaMaker(content, threading.Event())
    made = maker.make(plan_comparison(images[0], images[1]))
    (old,), (delta,) = made.old_layers, made.deltas
    if fault == "other bytes":
        delta = replace(maker.make(plan_comparison(images[0], images[2])).deltas[0], layer=delta.layer)
    elif fault == "cut off":
        os.truncate(kept.place / delta.digest, delta.size // 2)
    elif fault == "other old layer":
        old = replace(old, digest="0" * 64)
    elif fault == "full disk":
        monkeypatch.setattr(rebuilding, "measure_disks", lambda _: [Space("/", 0, 1)])
    with gone_at_the_end(engine, *specs):
        deliver(specs[0], kept)
        caplog.clear()
        kept.offer = Offer(old=images[0].manifest, old_layers=(old,), deltas=(delta,))
        deliver(specs[1], kept)
        assert engine.inspect_image(image_of(specs[1]))["RootFS"]["Layers"] == [
            f"sha256:{delta.layer.digest}"
        ]
    assert (images[1].layers[0].file in kept.asked) == bool(fault)
    assert [why in record.why for record in caplog.records if hasattr(record, "why")] == [True] * bool(fault)
