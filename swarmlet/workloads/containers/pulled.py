"""Keeps the images that a node pulled for a moved tag while the cluster needs them, and no longer.

Each gets a tag of ours in its repository. So ``docker image prune`` leaves the way back from an update, and
no image of somebody else is taken for one of ours.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from urllib.parse import quote

from swarmlet.errors import SwarmletError
from swarmlet.model.oci import short_name, untagged
from swarmlet.workloads.containers.answers import GoneError, UnderWayError
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.image_places import Image

_OURS = ":swarmlet-"


def _tag_of(name: str, image: Image) -> str:
    return f"{untagged(name)}{_OURS}{image.identity.removeprefix('sha256:')[:12]}"


async def mark(engine: Engine, name: str, image: Image) -> None:
    """Give our tag to an image that was pulled as ``name``."""
    await engine.tag(image.identity, _tag_of(name, image))


async def tidy(engine: Engine, name: str, keep: Iterable[str], meant: str) -> None:
    """Remove our tags in the repository of ``name``, except for the digests in ``keep``.

    ``name`` gets the digest ``meant``, unless that is empty. An image that a container uses stays.
    """
    repository, kept = untagged(name), set[str]()
    images = {digest: await engine.image(f"{repository}@sha256:{digest}") for digest in keep}
    for image in filter(None, images.values()):
        await mark(engine, name, image)
        kept.add(short_name(_tag_of(name, image)))
    if current := images.get(meant):
        await engine.tag(current.identity, name)
    tags = [tag for listed in await engine.ask("/images/json") for tag in listed.get("RepoTags") or ()]
    for tag in tags:
        if short_name(tag).startswith(short_name(repository) + _OURS) and short_name(tag) not in kept:
            with contextlib.suppress(SwarmletError, GoneError, UnderWayError):
                await engine.ask(f"/images/{quote(tag, safe='/:')}", "DELETE")
