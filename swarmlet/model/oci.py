"""The parts of a container image, as listed in its manifest (OCI image specification; Docker schema 2). Pure.

A manifest names a configuration and layers by their digests; an index names the manifests of one image for
several platforms.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Collection, Iterable, Iterator
from typing import Final

import msgspec

from swarmlet import decoding
from swarmlet.model.names import is_digest

#: Docker's own formats, which every engine since 17.06 reads, and Podman too.
MANIFEST: Final = "application/vnd.docker.distribution.manifest.v2+json"
INDEX: Final = "application/vnd.docker.distribution.manifest.list.v2+json"
CONFIG: Final = "application/vnd.docker.container.image.v1+json"
LAYER: Final = "application/vnd.docker.image.rootfs.diff.tar.gzip"
PLAIN_LAYER: Final = "application/vnd.docker.image.rootfs.diff.tar"
#: The only format that allows layers packed with zstd.
OCI_MANIFEST: Final = "application/vnd.oci.image.manifest.v1+json"
OCI_INDEX: Final = "application/vnd.oci.image.index.v1+json"
OCI_CONFIG: Final = "application/vnd.oci.image.config.v1+json"
OCI_LAYER: Final = "application/vnd.oci.image.layer.v1.tar"

#: The largest manifest or configuration, in bytes.
MOST_BYTES: Final = 8 * 1024 * 1024

_USUAL: Final = ("docker.io/library/", "index.docker.io/library/", "docker.io/", "library/")
_DOCKER_HUB: Final = ("docker.io", "index.docker.io", "registry-1.docker.io", "registry.hub.docker.com")
_NAME: Final = re.compile(r"[a-z0-9][a-z0-9._/:-]*(:[A-Za-z0-9_][A-Za-z0-9_.-]{0,127})?\Z")


class Platform(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A processor and a system."""

    architecture: str
    os: str = "linux"
    variant: str = ""

    def __str__(self) -> str:
        """Return the platform as builders write it: ``linux/arm/v7``."""
        return "/".join(filter(None, (self.os, self.architecture, self.variant)))


class Part(msgspec.Struct, frozen=True, rename="camel", omit_defaults=True):
    """The description of one part in a manifest."""

    media_type: str
    size: int
    digest: str
    platform: Platform | None = None

    @property
    def sha256(self) -> str:
        """The digest as the cluster writes it."""
        return self.digest.removeprefix("sha256:")


class Manifest(msgspec.Struct, frozen=True, rename="camel", omit_defaults=True):
    """A manifest, or an index, which has only ``manifests``."""

    media_type: str
    schema_version: int
    config: Part | None = None
    layers: tuple[Part, ...] = ()
    manifests: tuple[Part, ...] = ()

    def parts(self) -> Iterator[Part]:
        """Yield all parts of the manifest."""
        yield from self.manifests
        if self.config is not None:
            yield self.config
        yield from self.layers


def read_manifest(data: bytes) -> Manifest:
    """Return the manifest in a file.

    Raises:
        ValueError: The file is no manifest.
    """
    manifest = decoding.from_json(data, Manifest)
    if any(not is_digest(part.sha256) or part.size < 0 for part in manifest.parts()):
        raise ValueError("the manifest refers to a part by a digest that is not SHA-256")
    if not (manifest.manifests or manifest.config):
        raise ValueError("the manifest is empty")
    return manifest


def read_platform(config: bytes) -> Platform:
    """Return the platform in an image's configuration.

    Raises:
        ValueError: The file is no configuration.
    """
    return decoding.from_json(config, Platform)


class _RootFs(msgspec.Struct, frozen=True):
    diff_ids: tuple[str, ...] | None = None


class _Config(msgspec.Struct, frozen=True):
    rootfs: _RootFs | None = None


def read_plain_digests(config: bytes) -> list[str]:
    """Return the digests of an image's layers without their compression, as the cluster writes digests.

    Raises:
        ValueError: The file is no configuration.
    """
    rootfs = decoding.from_json(config, _Config).rootfs or _RootFs()
    return [digest.removeprefix("sha256:") for digest in rootfs.diff_ids or ()]


def read_layer_digests(config: bytes, manifest: Manifest) -> tuple[str, ...]:
    """Return the plain digest of each layer of a manifest, by the image's configuration.

    Raises:
        ValueError: The file is no configuration for that manifest.
    """
    digests = tuple(read_plain_digests(config))
    if len(digests) != len(manifest.layers) or not all(map(is_digest, digests)):
        raise ValueError("the configuration does not list the layers of the manifest")
    return digests


def count_shared(one: Iterable[str], other: Iterable[str]) -> int:
    """Return how many of their lowest layers two images share; engines reuse no layer above those."""
    return sum(1 for _ in itertools.takewhile(lambda pair: pair[0] == pair[1], zip(one, other, strict=False)))


#: Platforms that the processors of nodes run. Processors without a row are not judged.
_RUNS: Final = {
    "x86_64": ("linux/amd64", "linux/386"),
    "arm64": ("linux/arm64", "linux/arm"),
    "armv7": ("linux/arm",),
    "x86": ("linux/386",),
    "armv6": ("linux/arm", "linux/arm/v5", "linux/arm/v6"),
}


def runs_on(platforms: Collection[str], architecture: str | None) -> bool:
    """Return whether an image for some platforms can run on a processor, as far as both are known."""
    runnable = _RUNS.get(architecture or "")
    if runnable is None or not platforms:
        return True
    exact = architecture == "armv6"  # images for the next processor have instructions that this one lacks
    return any(
        platform in runnable
        or (not exact and f"{platform}/".startswith(tuple(f"{family}/" for family in runnable)))
        for platform in platforms
    )


def short_name(name: str) -> str:
    """Return the common name of all names for the same image: ``docker.io/library/web:latest`` is ``web``."""
    for prefix in _USUAL:
        name = name.removeprefix(prefix)
    return name.removesuffix(":latest")


def is_image_name(name: str) -> bool:
    """Return whether an image can be pushed under a name; names with a digest cannot be reused."""
    return len(name) <= 255 and _NAME.match(name) is not None


def registry_of(image: str) -> str:
    """Return the host of the registry that an image comes from, with its port where the image has one."""
    first, slash, _ = image.partition("/")
    has_host = slash and (first == "localhost" or "." in first or ":" in first)
    return first.lower() if has_host else "docker.io"


def registry_names(image: str) -> tuple[str, ...]:
    """Return all host names of the registry that an image comes from, first the one that it names."""
    host = registry_of(image)
    return tuple(dict.fromkeys((host, *_DOCKER_HUB))) if host in _DOCKER_HUB else (host,)


def other_tags(image: str, pushed: Iterable[str]) -> list[str]:
    """Return the names among ``pushed`` that are ``image`` with another tag; none for a digest."""
    short = short_name(image)
    return (
        []
        if "@" in short
        else [name for name in pushed if name != short and untagged(name) == untagged(short)]
    )


def digests_of(names: Iterable[str], image: str) -> tuple[str, ...]:
    """Return the digests of those ``REPOSITORY@sha256:DIGEST`` that are in the repository of ``image``."""
    repository = short_name(untagged(image))
    parts = (name.partition("@sha256:") for name in names)
    return tuple(digest for name, _, digest in parts if short_name(name) == repository)


def untagged(name: str) -> str:
    """Return the repository of an image: its name without tag and digest."""
    folder, slash, last = name.partition("@")[0].rpartition("/")
    return f"{folder}{slash}{last.partition(':')[0]}"
