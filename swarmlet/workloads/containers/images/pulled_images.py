"""Keeps the images that a node pulled for a moved tag while the cluster needs them, and no longer.

Each gets a tag of ours in its repository. So ``docker image prune`` leaves the way back from an update, and
no image of somebody else is taken for one of ours.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from typing import Any
from urllib.parse import quote

from swarmlet.errors import SwarmletError
from swarmlet.model.image_stores import content_of, is_alias, registry_digests
from swarmlet.model.oci import digests_of, short_name, untagged
from swarmlet.model.pull_progress import Fetched
from swarmlet.workloads.containers.async_calls import CALL_S, request_json
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.engine_errors import GoneError, UnderWayError
from swarmlet.workloads.containers.images.user_and_paths import Image

_OURS = ":swarmlet-"
_TRIES = 3


def _tag_of(name: str, image: Image) -> str:
    return f"{untagged(name)}{_OURS}{image.identity.removeprefix('sha256:')[:12]}"


async def mark(engine: Engine, name: str, image: Image) -> None:
    """Give our tag to an image that was pulled as ``name``."""
    await engine.tag(image.identity, _tag_of(name, image))


async def find(engine: Engine, name: str) -> Image | None:
    """Return a local image as :meth:`Engine.image` does, and by its digest also after it has lost its tag.

    The containerd store then knows the digest only as the image's id, until the image gets our tag.
    """
    image, digest = await engine.image(name), name.partition("@")[2]
    if image is None and digest and (await engine.connect()).containerd:
        image = await engine.image(digest)
        if image is not None:
            await mark(engine, name, image)
    return image


async def describe(engine: Engine, name: str, image: Image) -> Fetched | None:
    """Return the report of an image that has or had a name; ``None`` if it is gone.

    The report has the digests of all indexes here that lead to the same image, its own first.
    """
    inspected, containerd = await _inspect(engine, image.identity), (await engine.connect()).containerd
    if not inspected:
        return None
    content, digests = content_of(inspected), registry_digests(inspected, name, containerd=containerd)
    for listed in await listed_images(engine) if containerd and digests else ():
        if listed["Id"] != image.identity and digests_of(listed.get("RepoDigests") or (), name):
            other = await _inspect(engine, listed["Id"])
            if other and content_of(other) == content:
                digests += registry_digests(other, name, containerd=True)
    return Fetched(content, digests, f"linux/{image.made_for}" if image.made_for else "", image.volumes)


async def listed_images(engine: Engine) -> Any:
    """Return the engine's images; none if it keeps missing one that is removed while it lists them."""
    for _ in range(_TRIES):
        with contextlib.suppress(GoneError):
            return await engine.ask("/images/json")
    return ()


async def _inspect(engine: Engine, identity: str) -> dict[str, Any]:
    """Return the inspection of an image by the engine's newest API, which tells the most; empty if gone."""
    try:
        return dict(await request_json(engine.path, f"/images/{identity}/json", limit_s=CALL_S))
    except GoneError:
        return {}


async def tidy(engine: Engine, name: str, keep: Iterable[str], meant: str) -> None:
    """Remove our tags in the repository of ``name``, except for the digests in ``keep``.

    ``name`` gets the digest ``meant``, unless that is empty, or the owner gave the name to an image that is
    no version of the cluster's. An image that a container uses stays.
    """
    repository, kept = untagged(name), set[str]()
    images = {digest: await find(engine, f"{repository}@sha256:{digest}") for digest in keep}
    for image in filter(None, images.values()):
        await mark(engine, name, image)
        kept.add(short_name(_tag_of(name, image)))
    tags = [tag for listed in await listed_images(engine) for tag in listed.get("RepoTags") or ()]
    ours = {
        short_name(tag): tag for tag in tags if short_name(tag).startswith(short_name(repository) + _OURS)
    }
    if current := images.get(meant):
        async with engine.name_lock(name):
            holder = await engine.image(name)
            # Setting a tag that is already right could undo a build that finishes at this moment.
            earlier = {*kept, *ours} - {short_name(_tag_of(name, current))}
            if holder is None or short_name(_tag_of(name, holder)) in earlier:
                await engine.tag(current.identity, name)
    for short, tag in ours.items():
        if short not in kept:
            with contextlib.suppress(SwarmletError, GoneError, UnderWayError):
                async with engine.repository_lock(name):
                    await remove(engine, tag)


async def remove(engine: Engine, name: str) -> None:
    """Remove a name of an image. As digests do, aliases go with the last tag, and the image with them."""
    if (image := await engine.image(name)) is None:
        return
    await engine.ask(f"/images/{quote(image.alias or name, safe='/:@')}", "DELETE")
    tags = () if "@" in name else (await _inspect(engine, image.identity)).get("RepoTags") or ()
    for tag in tags if all(map(is_alias, tags)) else ():
        await engine.ask(f"/images/{quote(tag, safe='/:')}", "DELETE")
