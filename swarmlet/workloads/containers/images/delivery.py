"""Brings images to the engine through the coordinator, which offers deltas for the versions that it has.

An image of the cluster gets a name of ours, by which later starts find it without any network. That of a
registry keeps its name.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Iterator, Mapping, Sequence
from urllib.parse import quote
from weakref import WeakValueDictionary

import msgspec

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.stream_messages import Delta, Offer
from swarmlet.model.image_stores import make_alias
from swarmlet.model.oci import Manifest, Platform, read_layer_digests, read_manifest
from swarmlet.model.spec import Pushed
from swarmlet.model.workload import WorkloadSpec, image_of
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.exit_states import Program, may_run
from swarmlet.workloads.containers.images.handover import Handover, Parcel, give_name, send
from swarmlet.workloads.containers.images.local_layers import (
    LocalImage,
    PlainLayers,
    find_shared,
    list_versions,
)
from swarmlet.workloads.containers.images.rebuilding import NoDeltaError, Rebuilder
from swarmlet.workloads.containers.stream import EngineStreamError
from swarmlet.workloads.driver_protocol import NotYetError
from swarmlet.workloads.persistence.contents import Contents

logger = logging.getLogger("swarmlet.workloads.images")


class Deliveries:
    """Delivers images from the cluster to one engine, each image once at a time."""

    def __init__(self, engine: Engine, contents: Contents) -> None:
        """Deliver images to ``engine``, with files from ``contents``; its pulls ask here first."""
        self._engine = engine
        self._contents = contents
        self._locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._plain = PlainLayers(contents.directory.parent)
        #: Images with deltas come one by one: each needs disk space, and may bring layers of the next.
        self._patching = asyncio.Lock()
        engine.relay = self._relay

    async def bring(self, spec: WorkloadSpec, pushed: Pushed) -> None:
        """Return once the engine has the image of a specification, under our name for it.

        Raises:
            SwarmletError: The coordinator no longer has the image, the disk is full, or the engine refuses.
            NotYetError: The image cannot be transferred now.
        """
        name, called = image_of(spec), spec.image or ""
        lock = self._locks.setdefault(name, asyncio.Lock())
        async with lock:
            facts, present = await self._engine.connect(), await self._engine.image(name)
            processor = facts.processor
            has_own = any(platform.split("/")[1:2] == [processor] for platform in pushed.platforms)
            # 32b09f17 gave the name also to the image for another processor.
            if present is not None and (present.made_for in {"", processor} or not has_own):
                return
            manifests = await self._manifests(pushed.digest, pushed.size)
            manifest = own_image(manifests, processor)
            if not await self._has(manifest, name):
                versions = await list_versions(self._engine, name)
                offer = await self._contents.ask_offer(called, pushed.digest, versions)
                manifest = manifests[offer.manifest][1] if offer.manifest in manifests else manifest
                async with self._engine.wasted.guard(name, facts.folders):
                    await self._deliver(await self._read(manifest, name, called), offer, versions)
            await self._remove_earlier(name)
            await asyncio.to_thread(self._contents.drop, manifests)

    async def _relay(self, name: str) -> bool:
        """Get the image of a registry through the coordinator; return false if the engine has to pull it."""
        versions = await list_versions(self._engine, name) if self._contents.gets_offers else {}
        offer = await self._contents.ask_offer(name, "", versions)
        if not offer.manifest:
            if offer.why:
                logger.info("pulling an image from its registry", extra={"image": name, "why": offer.why})
            return False
        alias = make_alias(name, offer.origin)
        if offer.origin in versions:
            await give_name(self._engine, versions[offer.origin].identity, alias)
        else:
            try:
                manifest = (await self._manifests(offer.manifest, offer.size))[offer.manifest][1]
                if not await self._has(manifest, alias):
                    await self._deliver(await self._read(manifest, alias, name), offer, versions)
            except SwarmletError as failure:
                if failure.code not in {Code.CONTENT_MISSING, Code.OVER_LIMIT}:
                    raise
                logger.warning(
                    "pulling an image from its registry", extra={"image": name, "why": failure.what}
                )
                return False
            await asyncio.to_thread(self._contents.drop, [offer.manifest])
        if "@" not in name:
            await give_name(self._engine, alias, name)
        return True

    async def _manifests(self, digest: str, size: int) -> dict[str, tuple[int, Manifest]]:
        """Return the manifests of an image with their sizes, by digest; the first names the others."""
        path = await self._contents.get(digest, size)
        with _reading(digest):
            manifest = read_manifest(await asyncio.to_thread(path.read_bytes))
        manifests = {digest: (size, manifest)}
        for entry in manifest.manifests:
            manifests |= await self._manifests(entry.sha256, entry.size)
        return manifests

    async def _read(self, manifest: Manifest, name: str, called: str) -> Parcel:
        config = manifest.config
        assert config is not None  # noqa: S101 - no index is chosen or offered
        path = await self._contents.get(config.sha256, config.size)
        with _reading(config.sha256):
            layers = read_layer_digests(await asyncio.to_thread(path.read_bytes), manifest)
        return Parcel(manifest, config, layers, name, called)

    async def _has(self, manifest: Manifest, name: str) -> bool:
        """Tag the image if the engine has it already, built or pulled here; return whether it does."""
        if manifest.config is None or await self._engine.image(manifest.config.digest) is None:
            return False
        await give_name(self._engine, manifest.config.digest, name)
        return True

    async def _deliver(self, parcel: Parcel, offer: Offer, versions: Mapping[str, LocalImage]) -> None:
        """Hand an image over with the deltas of an offer, or else with whole layers."""
        why, old = offer.why, versions.get(offer.old)
        try:
            if old:
                async with self._patching:
                    await self._hand_over(parcel, offer, old)
        except NoDeltaError as failure:
            why, old = str(failure), None
        if why:
            logger.warning("downloading whole layers of an image", extra={"image": parcel.called, "why": why})
        elif not versions:
            why = "the engine has no earlier version under its name"
            logger.info("downloading whole layers of an image", extra={"image": parcel.called, "why": why})
        if not old:
            await self._hand_over(parcel, Offer(), None)
        # The engine has these files now, and a small board has no room for two copies.
        files = (*(part.sha256 for part in parcel.manifest.parts()), *(one.digest for one in offer.deltas))
        await asyncio.to_thread(self._contents.drop, files)

    async def _hand_over(self, parcel: Parcel, offer: Offer, old: LocalImage | None) -> None:
        """Return once the engine has an image; raise :class:`NoDeltaError` if the deltas are to blame."""
        recorded, shared = await asyncio.to_thread(self._plain.read), 0
        if offer.deltas or not recorded.keys().isdisjoint(parcel.layers):
            shared, _ = await find_shared(self._engine, parcel.layers)
        deltas = [delta for delta in offer.deltas if delta.layer.digest in parcel.layers[shared:]]
        unasked = set(parcel.layers[:shared]).difference(parcel.layers[shared:])
        plain = {digest: size for digest, size in recorded.items() if digest in unasked}
        plain |= {delta.layer.digest: delta.layer.size for delta in deltas}
        with Rebuilder(self._engine, self._contents) as rebuilder:
            if old and deltas:
                await rebuilder.prepare(offer, deltas, old, parcel.called)
            await asyncio.to_thread(self._plain.replace, parcel.layers, plain)
            try:
                await Handover(self._engine, self._contents, parcel, rebuilder).run(plain)
            except (SwarmletError, NotYetError) as failure:
                if rebuilder.fault:
                    raise NoDeltaError(rebuilder.fault) from failure
                if isinstance(failure, SwarmletError) and failure.fields.get("digest") in {
                    one[:12] for one in plain
                }:
                    # The engine has lost a layer, which exists only packed on the coordinator.
                    await asyncio.to_thread(self._plain.replace, parcel.layers[:shared], {})
                    raise NotYetError(failure) from failure
                raise
        _log_saving(parcel.called, deltas)

    async def _remove_earlier(self, name: str) -> None:
        """Remove earlier versions of an image. A version in use stays until the next delivery."""
        repository = name.rpartition(":")[0]
        filters = quote(msgspec.json.encode({"reference": [repository]}))
        try:
            images = msgspec.json.decode(await send(self._engine, "GET", f"/images/json?filters={filters}"))
            tags = [tag for image in images for tag in image.get("RepoTags") or ()]
        except (EngineStreamError, msgspec.DecodeError, UnicodeDecodeError, AttributeError):
            return
        for tag in tags:
            if tag.startswith(f"{repository}:") and tag != name:
                try:
                    await send(self._engine, "DELETE", f"/images/{quote(tag)}")
                except EngineStreamError:
                    continue  # it is in use


@contextlib.contextmanager
def _reading(digest: str) -> Iterator[None]:
    try:
        yield
    except ValueError as fault:
        detail = f"the file does not describe an image: {fault}"
        raise error(Code.CONTENT_MISSING, digest=digest[:12], detail=detail) from fault


def _log_saving(image: str, deltas: Sequence[Delta]) -> None:
    if deltas:
        sizes = {"bytes": sum(one.size for one in deltas), "whole": sum(one.layer.packed for one in deltas)}
        logger.info("rebuilt an image from deltas", extra={"image": image, **sizes})


def own_image(manifests: Mapping[str, tuple[int, Manifest]], processor: str) -> Manifest:
    """Return the image for a processor among the manifests of an index; else one that it may run, or any."""
    platforms = {entry.sha256: entry.platform for _, index in manifests.values() for entry in index.manifests}

    def rank(digest: str) -> tuple[bool, bool, str]:
        platform = platforms.get(digest) or Platform("")
        program = Program("", "", made_for=platform.architecture, processor=processor)
        return platform.architecture != processor, not may_run(program), platform.variant

    images = (digest for digest, (_, manifest) in manifests.items() if manifest.config is not None)
    return manifests[min(images, key=rank)][1]
