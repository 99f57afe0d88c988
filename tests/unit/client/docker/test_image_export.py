"""Every form in which an engine writes an image gives the same layers."""

from __future__ import annotations

import gzip
import hashlib
import io
import json
import shutil
import subprocess
import tarfile
from collections.abc import Mapping, Sequence

import pytest

from swarmlet.client.docker.image_export import Archive, UnusableError, join
from swarmlet.client.uploads import Brought
from swarmlet.model.oci import read_manifest


def digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def packed(files: Mapping[str, bytes], links: Mapping[str, str] | None = None) -> bytes:
    """Return a tar archive."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name, data in files.items():
            info = tarfile.TarInfo(name)
            info.size = len(data)
            tar.addfile(info, io.BytesIO(data))
        for name, target in (links or {}).items():
            info = tarfile.TarInfo(name)
            info.type, info.linkname = tarfile.SYMTYPE, target
            tar.addfile(info)
    return buffer.getvalue()


LAYERS = [packed({"one": b"1" * 5000}), packed({"two": b"2"}), packed({})]
CONFIG = json.dumps({"architecture": "arm", "os": "linux", "variant": "v7", "rootfs": {}}).encode()


class Cluster:
    """What was brought, by digest."""

    def __init__(self) -> None:
        self.held: dict[str, bytes] = {}

    def bring(self, file) -> Brought:
        file.seek(0)
        data = file.read()
        self.held[digest(data)] = data
        return Brought(digest(data), len(data), len(data))

    def take(self, archive: bytes) -> tuple[Sequence[bytes], tuple[str, ...]]:
        """Return the layers of an archive, unpacked, and its platforms."""
        taken = Archive(self.bring, lambda _layer: None)
        taken.read(io.BytesIO(archive))
        manifests = taken.manifests()
        manifest, platforms = join(manifests, self.bring), tuple(str(one.platform) for one in manifests)
        found = read_manifest(self.held[manifest.digest])
        assert found.config is not None
        assert self.held[found.config.sha256] == CONFIG
        assert all(len(self.held[one.sha256]) == one.size for one in found.parts())
        return [gzip.decompress(self.held[one.sha256]) for one in found.layers], platforms


def blobs(*parts: bytes) -> dict[str, bytes]:
    return {f"blobs/sha256/{digest(part)}": part for part in parts}


def described(data: bytes, kind: str = "x", **more: object) -> dict[str, object]:
    return {"mediaType": kind, "digest": f"sha256:{digest(data)}", "size": len(data), **more}


def saved_before_25() -> bytes:
    """Docker 20.10 to 24: a directory for each layer, and equal ones are links."""
    names = ["a/layer.tar", "b/layer.tar", "c/layer.tar"]
    listed = json.dumps([{"Config": "c.json", "RepoTags": ["web:latest"], "Layers": names}]).encode()
    files = {"a/VERSION": b"1.0", "a/json": b"{}", names[0]: LAYERS[0], "z/layer.tar": LAYERS[1]}
    files |= {names[2]: LAYERS[2], "c.json": CONFIG, "manifest.json": listed, "repositories": b"{}"}
    return packed(files, {names[1]: "../z/layer.tar"})


def saved_since_25(layers: Sequence[bytes] = tuple(LAYERS)) -> bytes:
    """Docker 25 and later: an OCI layout; with containerd's store its layers are packed."""
    manifest = json.dumps({
        "schemaVersion": 2, "config": described(CONFIG), "layers": [described(one) for one in layers],
    }).encode()  # fmt: skip
    index = json.dumps({"schemaVersion": 2, "manifests": [described(manifest)]}).encode()
    names = [f"blobs/sha256/{digest(one)}" for one in layers]
    listed = [{"Config": f"blobs/sha256/{digest(CONFIG)}", "Layers": names}]
    files = {**blobs(CONFIG, manifest, *layers), "index.json": index, "oci-layout": b"{}"}
    return packed({**files, "manifest.json": json.dumps(listed).encode()})


def built_for_many() -> bytes:
    """What a builder made: notes beside the image, and a platform whose layers are not here."""
    said = b'{"architecture":"unknown","os":"unknown"}'
    notes = json.dumps({"config": described(said), "layers": [described(b'{"in":"toto"}')]}).encode()
    other = json.dumps({"config": described(b'{"architecture":"amd64"}'), "layers": [described(b"gone")]})
    manifest = json.dumps(
        {"config": described(CONFIG), "layers": [described(one) for one in LAYERS]}
    ).encode()
    inner = json.dumps({"manifests": [described(one) for one in (other.encode(), manifest, notes)]}).encode()
    index = json.dumps({"manifests": [described(inner)]}).encode()
    parts = blobs(said, b'{"in":"toto"}', notes, other.encode(), manifest, inner, CONFIG, *LAYERS)
    return packed({"index.json": index, **parts})


@pytest.mark.parametrize(
    "archive",
    [
        saved_before_25(),
        saved_since_25(),
        saved_since_25([gzip.compress(one) for one in LAYERS]),
        built_for_many(),
    ],
    ids=["docker 20.10", "docker 25", "containerd", "builder"],
)
def test_each_form_gives_the_layers_in_their_order(archive: bytes) -> None:
    assert Cluster().take(archive) == (LAYERS, ("linux/arm/v7",))


def test_equal_layers_have_equal_digests_whoever_wrote_them() -> None:
    one, other = Cluster(), Cluster()
    one.take(saved_before_25())
    other.take(saved_since_25())
    assert one.held.keys() == other.held.keys()


def test_an_image_for_several_platforms_keeps_them_apart() -> None:
    configs = [json.dumps({"architecture": one, "os": "linux"}).encode() for one in ("amd64", "arm64")]
    manifests = [
        json.dumps({"config": described(one), "layers": [described(LAYERS[0])]}).encode() for one in configs
    ]
    index = json.dumps({"manifests": [described(one) for one in manifests]}).encode()
    cluster = Cluster()
    taken = Archive(cluster.bring, lambda _layer: None)
    taken.read(io.BytesIO(packed({"index.json": index, **blobs(*configs, *manifests, LAYERS[0])})))
    brought = join(taken.manifests(), cluster.bring)
    told = read_manifest(cluster.held[brought.digest]).manifests
    assert [str(one.platform) for one in told] == ["linux/amd64", "linux/arm64"]


@pytest.mark.parametrize(
    "archive",
    [b"", b"\0" * 4096, b"no archive" * 100, saved_before_25()[:9000], packed({"manifest.json": b"[{}]"}),
     packed({"manifest.json": b"[oops"}), packed({"manifest.json": b'[{"Config": "c", "Layers": ["gone"]}]'}),
     packed({"manifest.json": b"[1]"}), packed({"index.json": b'{"manifests": 5}'})],
)  # fmt: skip
def test_what_is_no_image_is_said_to_be_none(archive: bytes) -> None:
    with pytest.raises(UnusableError):
        Cluster().take(archive)


@pytest.mark.skipif(shutil.which("zstd") is None, reason="zstd is not installed")
def test_layers_packed_with_zstd_arrive_packed_with_gzip() -> None:
    def archive(layer: bytes) -> bytes:
        listed = json.dumps([{"Config": "config", "Layers": ["layer"]}]).encode()
        return packed({"layer": layer, "config": CONFIG, "manifest.json": listed})

    layer = subprocess.check_output(["zstd", "-c"], input=LAYERS[0])
    assert Cluster().take(archive(layer))[0] == LAYERS[:1]
    with pytest.raises(UnusableError, match="cannot decompress"):
        Cluster().take(archive(layer[:-9]))
