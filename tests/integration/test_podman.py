"""What Podman does otherwise than Docker: owners of new volumes, names of images, and images of an index."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import stat
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from swarmlet.model import oci
from swarmlet.model.spec import Pushed
from swarmlet.transfer.messages import Entry, EntryKind
from swarmlet.workloads.containers.delivering import Deliveries
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.filling import Filling
from swarmlet.workloads.containers.request import image_of
from swarmlet.workloads.containers.volume_copies import VolumeCopies
from swarmlet.workloads.containers.volumes import EngineVolumes
from swarmlet.workloads.driver_protocol import Node
from swarmlet.workloads.persistence.contents import Contents
from tests.fakes.images import build_program
from tests.integration import own_engines as own
from tests.integration import registries
from tests.integration.test_container_files import Sent
from tests.integration.test_image_delivery import Kept
from tests.unit.workloads.samples import assignment

pytestmark = pytest.mark.timeout(240)

NODE = Node("c" * 32, "u", "n")


@pytest.fixture(scope="module")
def podman(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The socket of a Podman that has the image ``probe``."""
    own.lacking("podman")
    with own.cell() as cell:
        socket = own.podman(cell)
        own.loaded(cell, socket, tmp_path_factory.mktemp("probe"))
        yield socket


@contextlib.asynccontextmanager
async def connected(socket: Path) -> AsyncIterator[Engine]:
    engine = Engine(str(socket), NODE)
    try:
        await engine.connect()
        yield engine
    finally:
        await engine.close()


def test_a_volume_that_is_written_keeps_the_owner_and_mode_of_its_top(tmp_path: Path, podman: Path) -> None:
    tree = (
        Entry(b"", EntryKind.DIRECTORY, 0o700, 1000, 1001, 1_700_000_000),
        Entry(b"file", EntryKind.FILE, 0o600, 1002, 1003, size=4),
    )

    async def run() -> Path:
        async with connected(podman) as engine:
            copies = VolumeCopies(engine, EngineVolumes(engine, NODE, Contents(tmp_path, lambda: None)))
            name = await copies.write(
                ("w", 0, "data"), "", lambda: iter(tree), lambda it: [b"data"[: it.size]]
            )
            return Path((await engine.ask(f"/volumes/{name}"))["Mountpoint"])

    top = asyncio.run(run())
    found = [(stat.S_IMODE(it.st_mode), it.st_uid, it.st_gid) for it in (top.stat(), (top / "file").stat())]
    assert found == [(0o700, 1000, 1001), (0o600, 1002, 1003)]
    assert (top / "file").read_text() == "data"


def test_an_image_with_files_stays_while_its_container_is_being_created(tmp_path: Path, podman: Path) -> None:
    spec = assignment(files=(Sent(tmp_path).file("etc/app.conf", b"level=1"),)).spec

    async def run() -> None:
        async with connected(podman) as engine:
            filling = Filling(engine, NODE, Contents(tmp_path / "content", lambda: None))
            image = await engine.image("probe")
            assert image is not None
            filled = await filling.filled(image, spec, "w.0.2")
            await filling.tidy()
            assert await engine.image(filled.identity) is not None
            filling.release("w.0.2")
            await filling.tidy()
            assert await engine.image(filled.identity) is None

    asyncio.run(run())


def test_an_engine_that_has_the_images_of_two_processors_gets_its_own(tmp_path: Path, podman: Path) -> None:
    kept, program = Kept(tmp_path), build_program(tmp_path)

    def keep(data: bytes) -> str:
        digest = hashlib.sha256(data).hexdigest()
        (tmp_path / digest).write_bytes(data)
        return digest

    async def run() -> None:
        async with connected(podman) as engine:
            deliveries, here = Deliveries(engine, kept), (await engine.connect()).processor
            entries, names = [], []
            for processor in ("s390x", here):
                manifest, parts = registries.image_parts(program, processor)
                for part in parts.values():
                    keep(part)
                pushed = Pushed(keep(manifest), len(manifest))
                spec = replace(assignment(image=processor).spec, pushed=pushed)
                await deliveries.bring(spec, pushed)
                names.append(image_of(spec))
                entry = {"mediaType": oci.MANIFEST, "size": pushed.size, "digest": f"sha256:{pushed.digest}"}
                entries.append(entry | {"platform": {"os": "linux", "architecture": processor}})
            index = json.dumps({"mediaType": oci.INDEX, "schemaVersion": 2, "manifests": entries}).encode()
            both = Pushed(keep(index), len(index), platforms=("linux/s390x", f"linux/{here}"))
            spec = replace(assignment(image="both").spec, pushed=both)
            for is_tagged_wrongly in (False, True):
                if is_tagged_wrongly:
                    await engine.tag(names[0], image_of(spec))
                await deliveries.bring(spec, both)
                image = await engine.image(image_of(spec))
                assert image is not None
                assert image.made_for == here

    asyncio.run(run())
