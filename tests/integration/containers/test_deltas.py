"""Images of the cluster and of registries reach a device as deltas, and whole if a delta is of no use."""

from __future__ import annotations

import contextlib
import random
import re
import subprocess

import docker
import docker.errors
import pytest

from tests.fakes.images import shell_tar
from tests.fakes.tls_registry import hash_bytes, make_image, make_layer
from tests.integration import own_engines as own
from tests.integration.harness import World, eventually
from tests.integration.metered_device import MeteredDevice, connect_device

pytestmark = [pytest.mark.docker, pytest.mark.netns, pytest.mark.timeout(240)]
#: No compression makes these smaller.
NOISE = random.Random(1).randbytes(3_000_000)
#: More than the messages of an update, and far less than any of the large layers.
FEW = 40_000


def make_library(version: int) -> bytes:
    return NOISE[: 1000 * version] + f"version {version}".encode() + NOISE[1000 * version :]


def make_version(number: int, library: int | None = None) -> tuple[str, dict[str, bytes]]:
    """Return an image of a shell, a large library and a small program."""
    large = make_layer({"library": make_library(library or number)})
    return make_image([shell_tar(), large, make_layer({"program": str(number).encode()})], number)


def lacks_tag(device: MeteredDevice, part: str) -> bool:
    """Return whether no tag of the engine has a part; listing fails while an image is being removed."""
    client = docker.APIClient(base_url=f"unix://{device.engine}", version="auto")
    with contextlib.closing(client), contextlib.suppress(docker.errors.NotFound):
        return not any(part in tag for image in client.images() for tag in image["RepoTags"] or ())
    return False


@pytest.mark.parametrize("is_apart", [False, True], ids=["pull", "archive"])
@pytest.mark.parametrize("engine", ["dockerd", "podman"])
def test_a_device_gets_deltas_and_downloads_no_layer_again(world: World, engine: str, is_apart: bool) -> None:
    own.lacking(engine)
    with connect_device(world, engine, is_apart=is_apart) as device:
        received, said = device.update(device.push("web:1", make_version(1)))
        assert received > len(NOISE)
        assert "shop downloads 4 MB\n" in said

        device.push("web:2", make_version(2))  # which the device skips
        name = device.push("web:3", make_version(3))
        received, said = device.update(name, "--dry-run")
        assert received < 2000
        assert re.search(r"shop downloads [12] kB \(3 MB without deltas\)", said)
        assert device.update(name)[0] < FEW
        assert device.hash_file("/library") == hash_bytes(make_library(3))

        assert device.update(device.push("web:4", make_version(4, library=3)))[0] < FEW
        assert device.update(device.push("web:5", make_version(5)))[0] < FEW
        assert device.hash_file("/library") == hash_bytes(make_library(5))
        whole = re.findall(r'whole layers of an image","image":"(.*?)","why":"(.*?)"', device.agent.output)
        assert whole == [("web:1", "the engine has no earlier version under its name")]
        assert [*(device.data_dir / "content").iterdir()] == []


@pytest.mark.parametrize("engine", ["dockerd", "podman"])
def test_a_device_needs_no_registry_and_each_layer_leaves_that_once(world: World, engine: str) -> None:
    own.lacking(engine)
    with connect_device(world, engine) as device:
        registry = device.registry
        registry.login = "till:a password"
        (login := world.directory / "login").write_text(registry.login)
        world.stratoswarm_ok("secret", "set", f"registry/{registry.address}", "--file", str(login))
        assert device.update(registry.publish("1", make_version(1)))[0] > len(NOISE)
        received, said = device.update(registry.publish("2", make_version(2)))
        assert received < FEW
        assert "(3 MB without deltas)" in said

        assert device.update(registry.publish("2", make_version(3)), "--pull")[0] < FEW
        assert device.hash_file("/library") == hash_bytes(make_library(3))
        world.stratoswarm_ok("rollback", "till")
        assert device.hash_file("/library") == hash_bytes(make_library(2))
        assert len(registry.sent) == len(set(registry.sent))

        for number in (4, 5):
            assert device.update(registry.publish(str(number), make_version(number)))[0] < FEW
        eventually(lambda: lacks_tag(device, "web:1"), "the oldest image to go")
        eventually(lambda: lacks_tag(device, hash_bytes(registry.files["1"])), "its digest to go too")
        assert not lacks_tag(device, hash_bytes(registry.files["4"]))


def test_a_low_data_node_needs_no_registry_and_any_other_node_pulls(world: World) -> None:
    own.lacking("dockerd")
    with connect_device(world) as device:
        name = device.registry.publish("1", make_version(1))
        device.deploy(name, "--timeout", "3s", is_fleet=False)
        assert device.registry.sent == []
        world.stratoswarm_ok("nodes", "label", "shop", "swarmlet/low-data=true")
        eventually(lambda: "low-data" in world.stratoswarm_ok("nodes", "ls"), "the mode")
        device.update(name, is_fleet=False)
        received, said = device.update(device.registry.publish("2", make_version(2)), is_fleet=False)
        assert received < FEW
        assert "(3 MB without deltas)" in said

        said = device.deploy(f"{name}-missing", "--timeout", "3s", is_fleet=False).stderr
        assert f"from its registry, without deltas: {device.registry.address} answers 404" in said


def test_whole_layers_come_if_the_coordinator_has_lost_a_delta_or_the_old_layer(world: World) -> None:
    own.lacking("dockerd")
    with connect_device(world) as device:
        device.update(device.push("web:1", make_version(1)))
        name, content = device.push("web:2", make_version(2)), world.cluster_dir / "content"
        before = set(content.iterdir())
        device.update(name, "--dry-run")
        (delta,) = set(content.iterdir()) - before
        delta.write_bytes(bytes(delta.stat().st_size))
        assert device.update(name)[0] > len(NOISE)
        assert re.search("downloading whole layers.*damaged", device.agent.output)

        for digest, data in make_version(2)[1].items():
            if len(data) > len(NOISE):
                (content / digest).write_bytes(data[:-100_000])
        assert device.update(device.push("web:3", make_version(3)))[0] > len(NOISE)
        assert re.search("downloading whole layers.*cannot make a delta.*damaged", device.agent.output)
        assert device.hash_file("/library") == hash_bytes(make_library(3))


def test_a_coordinator_stops_without_waiting_for_a_registry(world: World) -> None:
    own.lacking("dockerd")
    with connect_device(world) as device:
        device.registry.flowing.clear()
        assert device.deploy(device.registry.publish("1", make_version(1)), "--detach").returncode == 0
        eventually(lambda: device.registry.offsets, "the download")
        assert device.coordinator.stop() == 0
        device.registry.flowing.set()


def test_a_device_that_lacks_the_space_is_named_before_anything_changes(world: World) -> None:
    own.lacking("dockerd")
    (disk := world.directory / "shop").mkdir(mode=0o700)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=30M,mode=700", "none", disk], check=True)
    try:
        with connect_device(world) as device:
            name = device.push("web:1", make_image([make_layer({"large": NOISE * 5})], 1))
            warning = "the new images need about 127 MB of disk space, more than is free on shop"
            eventually(lambda: warning in device.update(name, "--dry-run")[1], "the warning")
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)
