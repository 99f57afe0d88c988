"""What Podman does otherwise than Docker: owners of new volumes, names of images, indexes and pulls."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import stat
import threading
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from socket import SOCK_STREAM

import pytest
from msgspec.structs import replace

from swarmlet.model import oci
from swarmlet.model.spec import Pushed
from swarmlet.model.workload import image_of
from swarmlet.transfer.messages import Entry, EntryKind
from swarmlet.transfer.tree_reader import Item
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.images.delivery import Deliveries
from swarmlet.workloads.containers.images.derived_images import Filling
from swarmlet.workloads.containers.storage.volume_copies import Incoming, VolumeCopies
from swarmlet.workloads.containers.storage.volumes import EngineVolumes
from swarmlet.workloads.driver_protocol import Node
from swarmlet.workloads.persistence.contents import Contents
from tests.fakes.images import build_program
from tests.integration import own_engines as own
from tests.integration import registries
from tests.integration.containers.test_container_files import Sent
from tests.integration.containers.test_image_delivery import Kept
from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off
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
            copies = VolumeCopies(
                engine, EngineVolumes(engine, NODE, Contents(tmp_path, lambda: None)), str(tmp_path)
            )
            items = (Item(tree[0]), Item(tree[1], lambda: iter([b"data"])))
            ((name, losses),) = (await copies.write({("w", 0, "data"): Incoming("", lambda: items)})).values()
            assert not losses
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


@contextlib.contextmanager
def registry_in(cell: own.Cell, program: Path) -> Iterator[registries.Registry]:
    """Serve a registry in the network of a cell."""
    with registries.Registry(program, 0) as hub:
        hub.socket.close()
        hub.socket = cell.new_socket(SOCK_STREAM)
        hub.server_bind()
        hub.server_activate()
        threading.Thread(target=hub.serve_forever, daemon=True).start()
        try:
            yield hub
        finally:
            hub.shutdown()


def test_one_node_asks_the_registry_about_an_unchanged_tag_and_all_get_a_changed_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    own.lacking("podman")
    with (
        own.cell() as cell,
        registry_in(cell, build_program(tmp_path)) as hub,
        seen_off(World(tmp_path)) as world,
    ):
        host = hub.image.partition("/")[0]
        (tmp_path / "registries.conf").write_text(f'[[registry]]\nlocation = "{host}"\ninsecure = true\n')
        monkeypatch.setenv("CONTAINERS_REGISTRIES_CONF", str(tmp_path / "registries.conf"))
        socket = own.podman(cell)
        own.answering(socket, cell.place / "log").close()
        world.start_coordinator()
        for name in "abc":
            world.device(name, token=world.token("--allow", "docker"), SWARM_DOCKER_HOST=f"unix://{socket}")
        for name in "abc":
            world.wait_state(name, "ready")
        hub.publish("1", "sleep", "forever")
        hub.add_processor("1")
        file = tmp_path / "swarm.yaml"
        web = {"image": hub.image, "mode": "daemon", "network": "none", "stop_grace_s": 0}
        file.write_text(json.dumps({"workloads": {"web": web}}))
        world.stratoswarm_ok("deploy", "--detach", str(file))
        eventually(lambda: world.workload("web")["running"] == 3, "three replicas", 120)

        def pull() -> tuple[int, str]:
            hub.questions.clear()
            said = world.stratoswarm_ok("deploy", "--pull", "--dry-run", str(file))
            return hub.questions.count("GET"), said

        # One pull is a request for the index, and one for the manifest.
        questions, said = pull()
        assert (questions, "unchanged" in said) == (2, True)
        hub.publish("1", "out", "new", "sleep", "forever")
        hub.add_processor("1")
        for _ in range(2):  # the second time the first node has the new image already
            questions, said = pull()
            assert (questions, "unchanged" in said) == (6, False)
