"""Reads an image for one platform from the coordinator's files. Blocks on the disk."""

from __future__ import annotations

import gzip
import os
import zlib
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from swarmlet.coordinator.content_store import Content
from swarmlet.model import oci

#: The platforms of the images that each platform of nodes runs, best first.
_RUNS: Final = {
    "linux/amd64": ("linux/amd64", "linux/amd64/v1"),
    "linux/arm64": ("linux/arm64", "linux/arm64/v8"),
    "linux/arm/v7": ("linux/arm/v7", "linux/arm", "linux/arm/v6", "linux/arm/v5"),
    "linux/arm/v6": ("linux/arm/v6", "linux/arm/v5"),
}
#: No engine runs an image with more layers.
_MOST_LAYERS: Final = 128
_GZIP, _ZSTD = b"\x1f\x8b", b"\x28\xb5\x2f\xfd"


class StoredLayer(NamedTuple):
    """The SHA-256 of a layer's plain archive, and the digest and size of its file."""

    digest: str
    file: str
    size: int


class StoredImage(NamedTuple):
    """An image for one platform: the digest and size of its manifest, its configuration and its layers."""

    manifest: str
    size: int
    config: oci.Part
    layers: tuple[StoredLayer, ...]

    @property
    def digests(self) -> tuple[str, ...]:
        """Those of its plain layers, from the lowest on."""
        return tuple(layer.digest for layer in self.layers)


def choose_entry(entries: Iterable[oci.Part], platform: str) -> oci.Part:
    """Return the entry of an index that a platform runs best.

    Raises:
        ValueError: It runs none.
    """
    by_platform = {str(entry.platform): entry for entry in reversed([*entries])}
    for runnable in _RUNS.get(platform, (platform,)):
        if runnable in by_platform:
            return by_platform[runnable]
    raise ValueError(f"the image is not made for {platform or 'this processor'}")


def read_text(content: Content, digest: str) -> bytes:
    """Return a manifest or a configuration, which counts as a use of the file.

    Raises:
        FileNotFoundError: It is not stored.
    """
    content.progress_of(digest)
    with os.fdopen(content.open(digest, 0), "rb") as file:
        return file.read(oci.MOST_BYTES)


def unpack_layer(content: Content, digest: str, block: int) -> Iterator[bytes]:
    """Yield the plain archive in the file of a layer, in pieces of ``block`` bytes.

    Raises:
        OSError: It is not stored, or cannot be read.
        ValueError: It cannot be unpacked.
    """
    with os.fdopen(content.open(digest, 0), "rb") as file:
        if (head := os.pread(file.fileno(), len(_ZSTD), 0)) == _ZSTD:
            raise ValueError("its layers are packed with zstd")
        plain = gzip.GzipFile(fileobj=file) if head.startswith(_GZIP) else file
        try:
            while piece := plain.read(block):
                yield piece
        except (EOFError, zlib.error) as fault:
            raise ValueError(f"the layer {digest[:12]} is damaged: {fault}") from fault


def read_image(content: Content, digest: str, platform: str) -> StoredImage:
    """Return the image with a digest, or that for a platform if the digest is of an index.

    Raises:
        FileNotFoundError: Its manifest or configuration is not stored.
        ValueError: The files describe no image for that platform.
    """
    manifest = oci.read_manifest(text := read_text(content, digest))
    if manifest.config is None:
        digest = choose_entry(manifest.manifests, platform).sha256
        manifest = oci.read_manifest(text := read_text(content, digest))
    if manifest.config is None or len(manifest.layers) > _MOST_LAYERS:
        raise ValueError("the image has nested indexes or too many layers")
    plain = oci.read_layer_digests(read_text(content, manifest.config.sha256), manifest)
    layers = (
        StoredLayer(own, part.sha256, part.size) for own, part in zip(plain, manifest.layers, strict=True)
    )
    return StoredImage(digest, len(text), manifest.config, tuple(layers))
