"""Finds out which versions and layers of an image an engine has, and under which digests it knows them."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec

from swarmlet.model.image_stores import registry_digests
from swarmlet.model.names import is_digest
from swarmlet.model.oci import count_shared, short_name, untagged
from swarmlet.model.workload import PUSHED_REPOSITORY
from swarmlet.system import private_files
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.engine_errors import GoneError
from swarmlet.workloads.containers.images.pulled_images import listed_images

#: The versions that the coordinator is told, the images that are searched, and the layers on record.
_MOST_VERSIONS, _MOST_IMAGES, _MOST_LAYERS = 3, 50, 1000
#: The record, in the data directory.
_FILE: Final = "plain-layers.json"


class LocalImage(NamedTuple):
    """The id of an image in the engine, and its bytes there."""

    identity: str
    size: int


async def _list_newest(engine: Engine) -> list[Any]:
    return sorted(await listed_images(engine), key=lambda listed: -(listed.get("Created") or 0))


async def list_versions(engine: Engine, name: str) -> dict[str, LocalImage]:
    """Return the newest images in the repository of ``name``, by the digests of their manifests."""
    repository, containerd = short_name(untagged(name)), (await engine.connect()).containerd
    versions: dict[str, LocalImage] = {}
    for listed in await _list_newest(engine):
        names = (*(listed.get("RepoTags") or ()), *(listed.get("RepoDigests") or ()))
        own = [one for one in names if short_name(untagged(one)) == repository]
        digests: Iterable[str] = (one.rpartition(":")[2] for one in own if "@" not in one)
        if own and not name.startswith(PUSHED_REPOSITORY):
            digests = registry_digests(listed, name, containerd=containerd)
        if digest := next(filter(is_digest, digests), ""):
            versions.setdefault(digest, LocalImage(listed["Id"], listed.get("Size") or 0))
    return dict([*versions.items()][:_MOST_VERSIONS])


async def find_shared(engine: Engine, layers: Sequence[str]) -> tuple[int, LocalImage | None]:
    """Return how many of the lowest layers of an image the engine has, and an image that has them."""
    most, holder = 0, None
    for listed in (await _list_newest(engine))[:_MOST_IMAGES]:
        with contextlib.suppress(GoneError):
            root = (await engine.ask(f"/images/{listed['Id']}/json")).get("RootFS") or {}
            shared = count_shared(layers, (one.removeprefix("sha256:") for one in root.get("Layers") or ()))
            if shared > most:
                most, holder = shared, LocalImage(listed["Id"], listed.get("Size") or 0)
    return most, holder


class PlainLayers:
    """Records the layers that the engine has got unpacked. Blocks on the disk.

    An engine knows a layer only by the digest under which it came, and would download it again by the other.
    """

    def __init__(self, data_dir: Path) -> None:
        self._path = data_dir / _FILE

    def read(self) -> dict[str, int]:
        """Return the size of each of these layers, by its digest."""
        try:
            return msgspec.json.decode(self._path.read_bytes(), type=dict[str, int])
        except (OSError, ValueError, msgspec.DecodeError):
            return {}

    def replace(self, layers: Iterable[str], plain: Mapping[str, int]) -> None:
        """Record that of some layers the ``plain`` ones come unpacked, and the others packed."""
        before, named = self.read(), set(layers)
        after = {digest: size for digest, size in before.items() if digest not in named} | {**plain}
        if after != before:
            with contextlib.suppress(OSError):  # the next version then costs more
                private_files.save(self._path, msgspec.json.encode(dict([*after.items()][-_MOST_LAYERS:])))
