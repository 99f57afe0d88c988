"""Files of the cluster in containers of a real engine: beside the image's own, and gone afterwards."""

from __future__ import annotations

import asyncio
import hashlib
import io
import tarfile
import time
from pathlib import Path

import docker
import pytest

from swarmlet.client import folder_archive
from swarmlet.model.spec import File, Volume
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.file_archive import archive_of
from swarmlet.workloads.containers.images.derived_images import LABEL_FILES, Filling
from swarmlet.workloads.driver_protocol import Node
from swarmlet.workloads.persistence.contents import Contents
from tests.fakes.images import built_image
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment

pytestmark = [pytest.mark.docker, pytest.mark.timeout(180)]


def made_images(uid: str) -> list[str]:
    client = docker.APIClient(version="auto", timeout=60)
    try:
        return [one["Id"] for one in client.images(filters={"label": f"{LABEL_FILES}={uid}"})]
    finally:
        client.close()


class Sent:
    """Files that the cluster sent to a node before."""

    def __init__(self, data: Path) -> None:
        self._content = data / "content"
        self._content.mkdir(parents=True, mode=0o700)

    def keep(self, data: bytes) -> tuple[str, int]:
        digest = hashlib.sha256(data).hexdigest()
        (self._content / digest).write_bytes(data)
        return digest, len(data)

    def file(self, path: str, data: bytes) -> File:
        return File(path, *self.keep(data))

    def folder(self, path: str, folder: Path) -> File:
        found = folder_archive.entries(folder)
        return File(path, *self.keep(b"".join(folder_archive.archive(folder, found))), unpack=True)


def test_a_container_reads_files_and_folders_that_were_brought(tmp_path: Path, uid: str) -> None:
    sent = Sent(tmp_path / "data")
    (tmp_path / "web" / "deep").mkdir(parents=True)
    (tmp_path / "web" / "deep" / "index").write_text("page")
    (tmp_path / "web" / "now").symlink_to("deep/index")
    files = (sent.folder("srv/web", tmp_path / "web"), sent.file("etc/app.conf", b"level=1"))
    words = ("read", "/etc/app.conf", "read", "/srv/web/now", "read", "/etc/own", "write", "/etc/app.conf")

    async def act(image: str) -> None:
        async with workload_node(tmp_path / "data", uid=uid) as node:
            one = assignment(image=image, command=(*words, "sleep", "forever"), files=files)
            await node.run(one)
            said = await node.until_said("write: ")
            assert said.splitlines()[:3] == ["read level=1", "read page", "read kept"]
            assert "write: Permission denied" in said
            assert len(made_images(uid)) == 1
            await node.run()
            await node.until(lambda: not made_images(uid), "the image with the files stayed")

    with built_image(tmp_path, files={"/etc/own": b"kept"}) as image:
        asyncio.run(act(image))


def test_an_image_with_files_stays_while_its_container_is_being_created(tmp_path: Path, uid: str) -> None:
    sent = Sent(tmp_path / "data")
    spec = assignment(files=(sent.file("etc/app.conf", b"level=1"),)).spec

    async def act(name: str) -> None:
        node = Node("c" * 32, uid, "node-1")
        engine = Engine("auto", node)
        await engine.connect()
        filling = Filling(engine, node, Contents(tmp_path / "data" / "content", lambda: None))
        image = await engine.image(name)
        assert image is not None
        await filling.filled(image, spec, "w.0.2")
        await filling.tidy()  # another replica ended
        assert len(made_images(uid)) == 1
        filling.release("w.0.2")
        await filling.tidy()
        assert not made_images(uid)
        await engine.close()

    with built_image(tmp_path) as image:
        asyncio.run(act(image))


def test_files_that_were_brought_have_the_time_at_which_they_came(tmp_path: Path) -> None:
    sent = Sent(tmp_path / "data")
    (tmp_path / "web").mkdir()
    (tmp_path / "web" / "index").write_text("page")
    files = (sent.folder("srv/web", tmp_path / "web"), sent.file("etc/app.conf", b"level=1"))
    began = int(time.time())

    async def read() -> bytes:
        feed = await archive_of({file: tmp_path / "data" / "content" / file.digest for file in files})
        assert feed is not None
        return b"".join([part async for part in feed.pieces()])

    with tarfile.open(fileobj=io.BytesIO(asyncio.run(read()))) as archive:
        times = {member.name: member.mtime for member in archive}
    assert times.keys() == {"srv/web/index", "etc/app.conf"}
    assert all(began <= at <= time.time() for at in times.values()), times


def test_files_lie_in_volumes_too_and_a_new_version_of_them_takes_their_place(
    tmp_path: Path, uid: str
) -> None:
    sent = Sent(tmp_path / "data")
    (tmp_path / "web" / "kept").mkdir(parents=True)
    (tmp_path / "web" / "kept" / "page").write_text("page")
    places = ("/kept/own", "/kept/page", "/closed/x", "/notes/a/x")
    read = [word for path in places for word in ("read", path)]
    written = [word for path in ("/kept/new", "/closed/new", "/notes/new") for word in ("write", path)]
    words = (*read, *written, "write", "/closed/x", "sleep", "forever")

    async def act(image: str) -> None:
        async with workload_node(tmp_path / "data", uid=uid) as node:
            for epoch, text in enumerate((b"first", b"second"), 1):
                files = (
                    sent.folder(".", tmp_path / "web"),
                    *(sent.file(path, text) for path in ("closed/x", "notes/a/x")),
                )
                given = {"files": files, "volumes": (Volume("notes", "/notes"),)}
                name = f"w.0.{epoch}"
                await node.run(assignment(name, epoch=epoch, image=image, command=words, **given))
                said = (await node.until_said("Permission denied", name)).splitlines()
                assert said == [
                    "read kept", "read page", f"read {text.decode()}", f"read {text.decode()}",
                    *["write: done"] * 3, "write: Permission denied",
                ]  # fmt: skip
            await node.run()
            await node.until(lambda: not made_images(uid), "the image with the files stayed")
            (kept,) = node.supervisor.volumes.kept()
            await node.supervisor.volumes.remove(kept.key)

    places_of_image, files_of_image = {"/kept": 1000, "/closed": 0}, {"/kept/own": b"kept"}
    with built_image(
        tmp_path, "VOLUME /kept", "VOLUME /closed", places=places_of_image, files=files_of_image
    ) as image:
        asyncio.run(act(image))
