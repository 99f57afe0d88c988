"""Tells a client which layers of its image the pushed images have, so that it need not compress them.

The configuration of an image lists the digests of its plain layers, and its manifest those of the packed
ones. Whoever pushed the image wrote both, so a pair counts only after the coordinator has unpacked the layer.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Collection, Iterable, Iterator
from typing import Final

from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.image_supply.stored_images import read_text
from swarmlet.coordinator.store import queries
from swarmlet.model import oci
from swarmlet.model.records import ImageRecord
from swarmlet.model.requests import LayersRequest
from swarmlet.model.uploads import KnownLayer, LayerList

#: Seconds after which the client is told to ask again.
_WAIT_S: Final = 3.0
_LOOK_S: Final = 0.02


async def find_layers(context: Context, request: LayersRequest) -> LayerList:
    """Return the stored layers that unpack to the requested ones."""
    content, checks = context.services.content, context.services.layer_checks
    records = await context.reader.read(queries.images)
    checks.keep_only({digest for record in records for digest in record.content})
    ordered = sorted(records, key=lambda record: _rank(record, oci.short_name(request.name)))
    claims = await asyncio.to_thread(_list_claims, content, ordered, set(request.layers))
    found, until = dict[str, KnownLayer](), time.monotonic() + _WAIT_S
    for plain, part in claims:
        if plain in found:
            continue
        check = checks.check(content, part.sha256)
        while not check.done():
            if time.monotonic() > until:
                return LayerList(items=(), is_checking=True)
            await asyncio.sleep(_LOOK_S)
        if (unpacked := check.result()) is not None and unpacked.digest == plain:
            found[plain] = KnownLayer(plain, unpacked.size, part.sha256, part.size)
    return LayerList(items=tuple(found.values()))


def _rank(record: ImageRecord, name: str) -> tuple[bool, bool, int]:
    """Put the earlier versions of an image first: engines pack a layer differently, and nodes have theirs."""
    return record.name != name, oci.untagged(record.name) != oci.untagged(name), -record.pushed_ms


def _list_claims(
    content: Content, records: Iterable[ImageRecord], wanted: Collection[str]
) -> list[tuple[str, oci.Part]]:
    """Return each wanted plain digest with each whole layer of which an image says that it has it."""
    claims: dict[tuple[str, oci.Part], None] = {}
    for digest in dict.fromkeys(record.digest for record in records):
        with contextlib.suppress(OSError, ValueError, RecursionError):  # its files are lost or damaged
            claims |= dict.fromkeys(pair for pair in _pair_layers(content, digest) if pair[0] in wanted)
    return [(plain, part) for plain, part in claims if content.progress_of(part.sha256) == (part.size, True)]


def _pair_layers(content: Content, digest: str) -> Iterator[tuple[str, oci.Part]]:
    manifest = oci.read_manifest(read_text(content, digest))
    for entry in manifest.manifests:
        yield from _pair_layers(content, entry.sha256)
    if manifest.config is not None:
        plain = oci.read_plain_digests(read_text(content, manifest.config.sha256))
        yield from zip(plain, manifest.layers, strict=False)
