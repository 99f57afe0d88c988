"""Names, lists and removes images, which users push after their content (``control/contents.py``)."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Iterable
from typing import Final
from weakref import WeakValueDictionary

import msgspec
from msgspec.structs import replace

from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.control.access.privileged_apps import refuse_privileged_image
from swarmlet.coordinator.control.context import Context, Reader
from swarmlet.coordinator.control.images.platforms import combine_images
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.work_commands import PushImage, RemoveImage
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.model.causes import cause_of
from swarmlet.model.digest import sha256_hex
from swarmlet.model.oci import (
    INDEX,
    MOST_BYTES,
    Manifest,
    Part,
    is_image_name,
    other_tags,
    read_manifest,
    read_platform,
    short_name,
)
from swarmlet.model.records import ImageRecord
from swarmlet.model.requests import ImageRequest
from swarmlet.model.spec import Pushed
from swarmlet.model.uploads import ImageList, ImageView
from swarmlet.model.views import WorkloadView
from swarmlet.model.workload import WorkloadSpec

#: Most tags in a reason.
_TAGS_SHOWN: Final = 3
#: A lock for each name that is being pushed: builds for two processors may end at the same moment.
_PUSHING: Final = WeakValueDictionary[str, asyncio.Lock]()


async def listing(context: Context) -> ImageList:
    """List the pushed images."""
    records = await context.reader.read(queries.images)
    return ImageList(items=tuple(_view(record, records) for record in records if record.current))


async def push(context: Context, request: ImageRequest) -> ImageView:
    """Give a name to an image whose whole content is here."""
    name = short_name(request.name)
    if not is_image_name(name):
        detail = f"invalid image name {request.name!r}"
        raise invalid_request(detail, "rename the image with  docker tag IMAGE web  and push it as web")
    refuse_privileged_image(context, name)
    async with _PUSHING.setdefault(name, asyncio.Lock()):
        earlier = await context.reader.read(queries.image, name) if request.merge else None
        digest = request.digest
        if earlier is not None:
            digest = await asyncio.to_thread(_merge, context.services.content, earlier.digest, digest, name)
        return await _give_name(context, digest, name)


async def _give_name(context: Context, digest: str, name: str) -> ImageView:
    sizes, platforms = await asyncio.to_thread(_parts, context.services.content, digest, name)
    if context.services.group is not None:
        await context.services.group.files.spread(sizes)
    await context.writer.apply(
        PushImage(
            at_ms=context.services.clock.wall_ms(),
            actor=context.actor,
            key=context.key,
            name=name,
            digest=digest,
            size=sizes[digest],
            platforms=tuple(dict.fromkeys(platforms)),
            content=sizes,
        )
    )
    return await _image_named(context, name)


async def remove(context: Context, name: str) -> ImageView:
    """Remove an image that no workload needs."""
    name = short_name(name)
    refuse_privileged_image(context, name)
    view = await _image_named(context, name)
    await context.writer.apply(
        RemoveImage(at_ms=context.services.clock.wall_ms(), actor=context.actor, key=context.key, name=name)
    )
    return view


async def with_image(reader: Reader, spec: WorkloadSpec) -> WorkloadSpec:
    """Return a specification with the pushed images that its names of images refer to now, if any."""
    steps = [
        replace(step, pushed=await _pushed(reader, step.image) or step.pushed) for step in spec.before or ()
    ]
    pushed = await _pushed(reader, spec.image) or spec.pushed
    return replace(spec, pushed=pushed, before=tuple(steps) or spec.before)


async def _pushed(reader: Reader, name: str | None) -> Pushed | None:
    image = None if name is None else await reader.read(queries.image, short_name(name))
    return None if image is None else Pushed(image.digest, image.size, image.platforms)


async def with_other_tags(reader: Reader, view: WorkloadView) -> WorkloadView:
    """Return a workload's view; if no node can pull the image, its reason names the tags that were pushed."""
    spec = view.spec
    if spec.image is None or spec.pushed is not None or cause_of(view).code != Code.IMAGE_NOT_FOUND:
        return view
    tags = other_tags(
        spec.image, (record.name for record in await reader.read(queries.images) if record.current)
    )
    if not tags:
        return view
    reason = (
        f"the image {spec.image} was not pushed, but these tags were: {', '.join(tags[:_TAGS_SHOWN])};"
        f" {view.reason}"
    )
    return replace(
        view, reason=reason, remedy=f"stop the workload, and run it with the tag:  stratoswarm run {tags[0]}"
    )


async def _image_named(context: Context, name: str) -> ImageView:
    records = await context.reader.read(queries.images)
    for record in records:
        if record.name == name and record.current:
            return _view(record, records)
    raise error(Code.IMAGE_UNKNOWN, name=name)


def _view(record: ImageRecord, records: Iterable[ImageRecord]) -> ImageView:
    return ImageView(
        name=record.name,
        digest=record.digest,
        size=sum(record.content.values()),
        platforms=record.platforms,
        pushed_ms=record.pushed_ms,
        pushed_by=record.pushed_by,
        used_by=tuple(
            sorted({user for other in records if other.name == record.name for user in other.used_by})
        ),
    )


# ---- manifests


def _merge(content: Content, earlier: str, digest: str, name: str) -> str:
    """Return the digest of a pushed image together with an earlier one's images for other platforms."""
    _parts(content, digest, name)  # refuses an image that cannot be read
    pushed = _list_images(content, digest, name)
    try:
        _parts(content, earlier, name)
    except SwarmletError:  # the coordinator has lost its files, and this push repairs the name
        return digest
    before = _list_images(content, earlier, name)
    images = combine_images(before, pushed)
    if len(images) <= len(pushed):
        return digest
    index = msgspec.json.encode(Manifest(INDEX, 2, manifests=tuple(images)))
    content.add(sha256_hex(index), 0, len(index), [index])
    return sha256_hex(index)


def _list_images(content: Content, digest: str, name: str) -> list[Part]:
    """Return the entry that an index has for each platform of an image."""
    data = _read(content, digest, name)
    manifest = read_manifest(data)
    if manifest.config is None:
        return [one for entry in manifest.manifests for one in _list_images(content, entry.sha256, name)]
    platform = read_platform(_read(content, manifest.config.sha256, name))
    return [Part(manifest.media_type, len(data), f"sha256:{digest}", platform)]


def _parts(content: Content, digest: str, name: str) -> tuple[dict[str, int], list[str]]:
    """Return the digest and size of each part of an image, and the platforms of the image."""
    data = _read(content, digest, name)
    sizes = {digest: len(data)}
    try:
        manifest = read_manifest(data)
        platforms = []
        if manifest.config is not None:
            platforms = [str(read_platform(_read(content, manifest.config.sha256, name)))]
        for entry in manifest.manifests:
            inner_sizes, inner_platforms = _parts(content, entry.sha256, name)
            sizes |= inner_sizes
            platforms += inner_platforms
    except (ValueError, RecursionError) as fault:
        raise _unusable(name, f"its manifest cannot be read: {fault}") from fault
    for part in manifest.parts():
        if content.progress_of(part.sha256) != (part.size, True):
            raise _unusable(name, f"its part {part.sha256[:12]} was only partly uploaded")
        sizes[part.sha256] = part.size
    return sizes, platforms


def _read(content: Content, digest: str, name: str) -> bytes:
    try:
        with os.fdopen(content.open(digest, 0), "rb") as file:
            data = file.read(MOST_BYTES + 1)
    except FileNotFoundError:
        raise _unusable(name, f"its part {digest[:12]} was not uploaded") from None
    if len(data) > MOST_BYTES:
        raise _unusable(name, f"its part {digest[:12]} is too large")
    return data


def _unusable(name: str, why: str) -> Exception:
    return invalid_request(f"the image {name} is incomplete: {why}", f"stratoswarm image push {name}")
