"""A node fetches images on request, from a registry on loopback."""

from __future__ import annotations

import asyncio
import os
import socket
import threading
from pathlib import Path

import docker
import docker.errors
import msgspec
import pytest

from swarmlet.link.stream_targets import ImageTarget
from swarmlet.model.pull_progress import Fetched, NotFetched, Report
from swarmlet.model.workload import Kind, WorkloadSpec
from swarmlet.workloads.containers.images.emulators import is_emulated
from tests.fakes.images import build_program
from tests.integration import own_engines as own
from tests.integration.hostile import fill, small_disk
from tests.integration.registries import Registry
from tests.integration.workload_node import WorkloadNode, workload_node

pytestmark = [pytest.mark.docker, pytest.mark.timeout(180)]


async def fetched(node: WorkloadNode, image: str, *, anew: bool = False) -> Report:
    target = ImageTarget(WorkloadSpec(name="w", kind=Kind.CONTAINER, image=image), anew)
    async with node.supervisor.join(target) as descriptors:
        assert descriptors.source is not None
        with os.fdopen(descriptors.source, "rb", closefd=False) as lines:
            last = (await asyncio.to_thread(lines.readlines))[-1]
    report: Report = msgspec.json.decode(last, type=Report)
    return report


def test_a_node_tells_what_it_fetched_or_why_not_and_a_tag_keeps_its_meaning(
    tmp_path: Path, uid: str, hub: Registry, engine: docker.APIClient
) -> None:
    async def act() -> None:
        async with workload_node(tmp_path / "data", uid=uid) as node:
            name = hub.publish("latest", "out", f"old {uid}")
            old = await fetched(node, name)
            hub.publish("latest", "out", f"new {uid}")
            assert await fetched(node, name) == old
            new = await fetched(node, name, anew=True)
            assert isinstance(old, Fetched)
            assert isinstance(new, Fetched)
            assert old.identity != new.identity
            by_digest = f"{name[:-7]}@sha256:{new.digests[0]}"
            assert engine.inspect_image(name)["Config"]["Entrypoint"][-1] == f"old {uid}"
            assert engine.inspect_image(by_digest)["Config"]["Entrypoint"][-1] == f"new {uid}"

            # An image that was taken back is known by its digests, in whatever index it comes again.
            hub.add_processor("latest")
            again = await fetched(node, name, anew=True)
            assert isinstance(again, Fetched)
            assert (again.identity, len(again.digests)) == (new.identity, 2)
            assert new.digests[0] in again.digests

            refusals = [await fetched(node, f"{name}-none")]
            refusals += [await fetched(node, hub.publish("other", uid, processor="loong64"))]
            assert isinstance(await fetched(node, hub.publish("other", uid)), Fetched)
            hub.refusal = 503
            refusals += [await fetched(node, name, anew=True)]
            told = [(one.code, one.may_pass) for one in refusals if isinstance(one, NotFetched)]
            assert told == [("SWL-502", False), ("SWL-514", False), ("SWL-502", True)]

    asyncio.run(act())


def test_images_differ_also_when_the_engine_has_their_layer_from_another_file(
    tmp_path: Path, uid: str, hub: Registry
) -> None:
    async def act() -> set[str]:
        async with workload_node(tmp_path / "data", uid=uid) as node:
            names = [hub.publish(f"v{level}", "out", str(level), level=level) for level in (1, 5, 9)]
            return {(await fetched(node, name)).identity for name in names}

    assert len(asyncio.run(act())) == 3


def test_an_emulator_counts_for_its_processor_while_it_is_enabled(tmp_path: Path) -> None:
    head = "7f454c460201010000000000000000000200b700"
    handler = f"enabled\ninterpreter /usr/bin/qemu\nflags: F\noffset 0\nmagic {head}\n"
    (tmp_path / "qemu-aarch64").write_text(handler)
    assert [is_emulated(processor, tmp_path) for processor in ("arm64", "arm", "?")] == [True, False, False]
    (tmp_path / "qemu-aarch64").write_text(handler.replace("enabled", "disabled"))
    assert not is_emulated("arm64", tmp_path)
    assert not is_emulated("arm64", tmp_path / "none")


def test_an_image_that_does_not_fit_is_downloaded_again_only_after_a_change(tmp_path: Path) -> None:
    own.lacking("dockerd")

    async def act(hub: Registry, engine: Path, filler: Path) -> None:
        async with workload_node(tmp_path / "data", engine=str(engine)) as node:
            first, asked = await fetched(node, hub.image), len(hub.questions)
            assert isinstance(first, NotFetched)
            assert "again when it has more free space" in first.fields["detail"]
            assert (await fetched(node, hub.image), len(hub.questions)) == (first, asked)

            assert isinstance(await fetched(node, hub.image, anew=True), NotFetched)
            assert len(hub.questions) > asked
            filler.unlink()
            assert isinstance(await fetched(node, hub.image), Fetched)

    with (
        small_disk(tmp_path / "ssd", "60m") as ssd,
        own.cell() as cell,
        Registry(build_program(tmp_path), 0) as hub,
    ):
        hub.socket.close()
        hub.socket = cell.new_socket(socket.SOCK_STREAM)
        hub.server_bind()
        hub.server_activate()
        threading.Thread(target=hub.serve_forever, daemon=True).start()
        (cell.place / "data").symlink_to(ssd)
        engine = own.dockerd(cell)
        own.answering(engine, cell.place / "log").close()
        filler = fill(ssd)
        os.truncate(filler, filler.stat().st_size - 500_000)
        asyncio.run(act(hub, engine, filler))
        hub.shutdown()
