"""Delivers images of the cluster to the engine, which pulls only missing layers from this agent.

An engine that cannot reach this agent's loopback, from another machine or from outside a container's network,
gets the whole image as an archive. In both cases the image gets a name of ours, by which later starts find it
without any network.
"""

from __future__ import annotations

import asyncio
import tarfile
from collections.abc import AsyncIterator, Mapping
from functools import partial
from pathlib import Path
from urllib.parse import quote, urlencode
from weakref import WeakValueDictionary

import msgspec

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.oci import Manifest, Part, Platform, read_manifest
from swarmlet.model.spec import Pushed
from swarmlet.model.workload import WorkloadSpec, image_of
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.exit_states import Program, may_run
from swarmlet.workloads.containers.images.registry import Held, Registry
from swarmlet.workloads.containers.pull_progress import watch_pull
from swarmlet.workloads.containers.stream import EngineStreamError, Feed
from swarmlet.workloads.driver_protocol import NotYetError
from swarmlet.workloads.persistence.contents import Contents

_CHUNK = 1024 * 1024


class Deliveries:
    """Delivers images from the cluster to one engine, each image once at a time."""

    def __init__(self, engine: Engine, contents: Contents) -> None:
        """Deliver images to ``engine``, with files from ``contents``."""
        self._engine = engine
        self._contents = contents
        self._locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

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
            if not await self._has(own_image(manifests, processor), name):
                async with self._engine.wasted.guard(name, facts.folders):
                    await self._pull(manifests, pushed, name, called)
            await self._remove_earlier(name)
            # The engine has these files now, and a small board has no room for two copies.
            digests = {part.sha256 for _, manifest in manifests.values() for part in manifest.parts()}
            await asyncio.to_thread(self._contents.drop, {pushed.digest, *digests})

    async def _manifests(self, digest: str, size: int) -> dict[str, tuple[int, Manifest]]:
        """Return the manifests of an image with their sizes, by digest; the first names the others."""
        path = await self._contents.get(digest, size)
        try:
            manifest = read_manifest(await asyncio.to_thread(path.read_bytes))
        except ValueError as fault:
            raise error(
                Code.CONTENT_MISSING, digest=digest[:12], detail=f"the file is not an image manifest: {fault}"
            ) from fault
        manifests = {digest: (size, manifest)}
        for entry in manifest.manifests:
            manifests |= await self._manifests(entry.sha256, entry.size)
        return manifests

    async def _has(self, manifest: Manifest, name: str) -> bool:
        """Tag the image if the engine has it already, built or pulled here; return whether it does."""
        if manifest.config is None or await self._engine.image(manifest.config.digest) is None:
            return False
        await self._tag(manifest.config.digest, name)
        return True

    async def _pull(
        self, manifests: dict[str, tuple[int, Manifest]], pushed: Pushed, name: str, called: str
    ) -> None:
        parts = {
            part.sha256: Held(part.media_type, part.size)
            for _, manifest in manifests.values()
            for part in manifest.parts()
        }
        parts |= {digest: Held(manifest.media_type, size) for digest, (size, manifest) in manifests.items()}
        registry = Registry(parts, self._contents.read)
        async with registry.open() as address:
            by_digest = f"{address}@sha256:{pushed.digest}"
            target = f"/images/create?{urlencode({'fromImage': address, 'tag': f'sha256:{pushed.digest}'})}"
            if self._engine.podman:  # Podman expects TLS even on loopback, unless it is turned off
                target = f"/libpod/images/pull?{urlencode({'reference': by_digest, 'tlsVerify': 'false'})}"
            try:
                await watch_pull(partial(self._engine.stream, target, "POST"), called, self._engine.progress)
            except (SwarmletError, NotYetError) as failure:
                if registry.failure is not None:
                    raise registry.failure from failure
                if registry.reached:
                    raise
                await self._load(manifests, name, called)
                return
        await self._tag(by_digest, name)
        await self._ask("DELETE", f"/images/{quote(by_digest)}")

    async def _load(self, manifests: dict[str, tuple[int, Manifest]], name: str, called: str) -> None:
        """Send the engine the whole image, with all its layers."""
        manifest = own_image(manifests, (await self._engine.connect()).processor)
        files = {part.digest: await self._contents.get(part.sha256, part.size) for part in manifest.parts()}
        feed = _archive(manifest, files, name)
        await watch_pull(partial(self._engine.stream, "/images/load?quiet=0", "POST", feed=feed), called)

    # ---- names on the engine

    async def _tag(self, image: str, name: str) -> None:
        repository, _, tag = name.rpartition(":")
        query = urlencode({"repo": repository, "tag": tag})
        try:
            await self._ask("POST", f"/images/{quote(image)}/tag?{query}")
        except EngineStreamError as failure:
            raise NotYetError(error(Code.ENGINE_MISSING, detail=str(failure))) from failure

    async def _remove_earlier(self, name: str) -> None:
        """Remove earlier versions of an image. A version in use stays until the next delivery."""
        repository = name.rpartition(":")[0]
        filters = quote(msgspec.json.encode({"reference": [repository]}))
        try:
            images = msgspec.json.decode(await self._ask("GET", f"/images/json?filters={filters}"))
            tags = [tag for image in images for tag in image.get("RepoTags") or ()]
        except (EngineStreamError, msgspec.DecodeError, UnicodeDecodeError, AttributeError):
            return
        for tag in tags:
            if tag.startswith(f"{repository}:") and tag != name:
                try:
                    await self._ask("DELETE", f"/images/{quote(tag)}")
                except EngineStreamError:
                    continue  # it is in use

    async def _ask(self, method: str, target: str) -> bytes:
        async with self._engine.stream(target, method, head_s=60.0) as answer:
            return await answer.read()


def own_image(manifests: Mapping[str, tuple[int, Manifest]], processor: str) -> Manifest:
    """Return the image for a processor among the manifests of an index; else one that it may run, or any."""
    platforms = {entry.sha256: entry.platform for _, index in manifests.values() for entry in index.manifests}

    def rank(digest: str) -> tuple[bool, bool, str]:
        platform = platforms.get(digest) or Platform("")
        program = Program("", "", made_for=platform.architecture, processor=processor)
        return platform.architecture != processor, not may_run(program), platform.variant

    images = (digest for digest, (_, manifest) in manifests.items() if manifest.config is not None)
    return manifests[min(images, key=rank)][1]


# ---- an archive in the format of docker save


def _archive(manifest: Manifest, files: dict[str, Path], name: str) -> Feed:
    """Return an image as an archive that every engine can load; it is built while it is sent."""
    if manifest.config is None:
        raise ValueError("an index is no image")
    config = f"{manifest.config.sha256}.json"
    layers = [f"{layer.sha256}/layer.tar" for layer in manifest.layers]
    index = msgspec.json.encode([{"Config": config, "RepoTags": [name], "Layers": layers}])
    members: dict[str, Part] = dict(zip([config, *layers], [manifest.config, *manifest.layers], strict=True))
    heads = {path: _head(path, part.size) for path, part in members.items()}
    last = _head("manifest.json", len(index)) + index + _padding(len(index)) + bytes(1024)
    size = sum(len(heads[path]) + part.size + len(_padding(part.size)) for path, part in members.items())

    async def pieces() -> AsyncIterator[bytes]:
        for path, part in members.items():
            yield heads[path]
            with await asyncio.to_thread(files[part.digest].open, "rb") as file:
                while data := await asyncio.to_thread(file.read, _CHUNK):
                    yield data
            yield _padding(part.size)
        yield last

    return Feed(size + len(last), pieces)


def _head(name: str, size: int) -> bytes:
    info = tarfile.TarInfo(name)
    info.size = size
    return info.tobuf()


def _padding(size: int) -> bytes:
    return bytes(-size % tarfile.BLOCKSIZE)
