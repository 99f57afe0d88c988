"""Layers that the cluster has are not read again, and a wrong guess never changes the image."""

from __future__ import annotations

import contextlib
import gzip
import io
import json
import random
from collections.abc import Callable, Iterator, Sequence
from unittest import mock

import pytest

from swarmlet.client.docker import image_upload
from swarmlet.client.docker.image_export import Archive, UnusableError
from swarmlet.client.uploads import Brought
from swarmlet.model.oci import read_manifest
from swarmlet.model.uploads import KnownLayer, LayerList
from tests.unit.client.docker.test_image_export import Cluster, blobs, described, digest, packed

BASE, OTHER = (packed({"base": random.Random(seed).randbytes(200_000)}) for seed in (1, 2))
SMALL, CHANGED = packed({"app": b"1"}), packed({"app": b"2"})
Form = Callable[[Sequence[bytes]], bytes]


def configure(layers: Sequence[bytes]) -> bytes:
    rootfs = {"diff_ids": [f"sha256:{digest(layer)}" for layer in layers]}
    return json.dumps({"architecture": "arm64", "rootfs": rootfs}).encode()


def pack(layer: bytes) -> bytes:
    return gzip.compress(layer, 1, mtime=0)


def save_as(names: Sequence[str], layers: Sequence[bytes]) -> bytes:
    listed = json.dumps([{"Config": "config.json", "Layers": names}]).encode()
    files = dict(zip(names, layers, strict=True))
    return packed({**files, "config.json": configure(layers), "manifest.json": listed})


def save_old_docker(layers: Sequence[bytes]) -> bytes:
    return save_as([f"{at}/layer.tar" for at in range(len(layers))], layers)


def save_docker(layers: Sequence[bytes]) -> bytes:
    return save_as([f"blobs/sha256/{digest(layer)}" for layer in layers], layers)


def save_podman(layers: Sequence[bytes]) -> bytes:
    return save_as([f"{digest(layer)}.tar" for layer in layers], layers)


def save_containerd(layers: Sequence[bytes]) -> bytes:
    config, files = configure(layers), [pack(layer) for layer in layers]
    manifest = json.dumps({"config": described(config), "layers": list(map(described, files))}).encode()
    index = json.dumps({"manifests": [described(manifest)]}).encode()
    return packed({**blobs(*files, config, manifest), "index.json": index})


def push(archive: bytes, *held: bytes) -> tuple[list[bytes], list[bytes], int]:
    """Return the layers of the pushed image, those of them that were read, and the number of exports."""
    cluster, exports, reported = Cluster(), list[str](), list[Brought]()
    known = [KnownLayer(digest(one), len(one), digest(pack(one)), len(pack(one))) for one in held]
    cluster.held |= {digest(pack(one)): pack(one) for one in held}

    @contextlib.contextmanager
    def request(_path: str, _image: str, what: str) -> Iterator[io.BytesIO]:
        exports.append(what)
        yield io.BytesIO(archive)

    with mock.patch.object(image_upload, "_requested", request):
        (entry,) = image_upload._read_image(
            "", "web", lambda needed: Archive(cluster.bring, reported.append, known, needed)
        )
    parts = read_manifest(cluster.held[entry.sha256]).layers
    assert all(len(cluster.held[one.sha256]) == one.size for one in parts)
    assert {one.digest for one in reported} == {one.sha256 for one in parts}
    layers = [gzip.decompress(cluster.held[one.sha256]) for one in parts]
    return layers, [gzip.decompress(cluster.held[one.digest]) for one in reported if one.sent], len(exports)


@pytest.mark.parametrize("save", [save_old_docker, save_docker, save_podman, save_containerd])
def test_only_the_changed_layer_is_read(save: Form) -> None:
    assert push(save([BASE, OTHER, CHANGED]), OTHER, BASE, SMALL) == ([BASE, OTHER, CHANGED], [CHANGED], 1)


def test_a_new_layer_with_the_size_of_a_known_one_is_read_from_a_second_export() -> None:
    assert push(save_old_docker([BASE, OTHER]), BASE) == ([BASE, OTHER], [OTHER], 2)


def test_the_name_of_a_file_does_not_decide_what_it_is() -> None:
    assert push(save_as([f"{digest(BASE)}.tar"], [OTHER]), BASE) == ([OTHER], [OTHER], 2)


def test_all_layers_are_read_if_the_configuration_does_not_list_them() -> None:
    listed = json.dumps([{"Config": "config", "Layers": ["0/layer.tar"]}]).encode()
    archive = packed({"0/layer.tar": OTHER, "config": configure([]), "manifest.json": listed})
    assert push(archive, BASE) == ([OTHER], [OTHER], 2)


def test_an_archive_that_ends_within_a_known_layer_is_refused() -> None:
    with pytest.raises(UnusableError, match="truncated"):
        push(save_docker([BASE])[:100_000], BASE)


def test_the_client_asks_again_while_the_coordinator_checks_layers_and_says_so_once() -> None:
    api, reporter, layer = mock.Mock(), mock.Mock(), KnownLayer("a", 2, "b", 1)
    api.images.find_layers.side_effect = [
        *[LayerList(items=(), is_checking=True)] * 2,
        LayerList(items=(layer,)),
    ]
    assert image_upload._find_known_layers(api, reporter, "web", ["a"]) == (layer,)
    reporter.say.assert_called_once_with("the coordinator is checking the layers that it already has")
