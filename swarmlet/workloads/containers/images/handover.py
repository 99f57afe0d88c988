"""Hands one image to the engine: by a pull from this agent, or as an archive if it cannot reach that."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Mapping
from functools import partial
from typing import NamedTuple
from urllib.parse import quote, urlencode

import msgspec
from msgspec.structs import replace

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model import oci
from swarmlet.model.digest import sha256_hex
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.images.local_layers import find_shared
from swarmlet.workloads.containers.images.rebuilding import Rebuilder
from swarmlet.workloads.containers.images.registry import Held, Registry
from swarmlet.workloads.containers.images.saved_archive import Member, make_archive, make_member
from swarmlet.workloads.containers.pull_progress import watch_pull
from swarmlet.workloads.containers.stream import EngineStreamError
from swarmlet.workloads.driver_protocol import NotYetError
from swarmlet.workloads.persistence.contents import Contents


class Parcel(NamedTuple):
    """An image for this node's processor.

    Attributes:
        manifest: Its manifest.
        config: The configuration that this names.
        layers: The digests of its layers when they are unpacked.
        name: The name that it gets in the engine.
        called: The name by which users know it.
    """

    manifest: oci.Manifest
    config: oci.Part
    layers: tuple[str, ...]
    name: str
    called: str

    def unpack(self, sizes: Mapping[str, int]) -> oci.Manifest:
        """Return a manifest that names the layers with these ``sizes`` as plain archives."""
        kind = oci.PLAIN_LAYER if self.manifest.media_type == oci.MANIFEST else oci.OCI_LAYER
        pairs = zip(self.layers, self.manifest.layers, strict=True)
        layers = (
            oci.Part(kind, sizes[own], f"sha256:{own}") if own in sizes else part for own, part in pairs
        )
        return replace(self.manifest, layers=tuple(layers))


async def give_name(engine: Engine, image: str, name: str) -> None:
    """Give an image of the engine a further name.

    Raises:
        NotYetError: The engine does not do that.
    """
    repository = oci.untagged(name)
    query = urlencode({"repo": repository, "tag": name[len(repository) + 1 :] or "latest"})
    try:
        await send(engine, "POST", f"/images/{quote(image)}/tag?{query}")
    except EngineStreamError as failure:
        raise NotYetError(error(Code.ENGINE_MISSING, detail=str(failure))) from failure


async def send(engine: Engine, method: str, target: str) -> bytes:
    """Return the answer to a request about images, which may take the engine a minute."""
    async with engine.stream(target, method, head_s=60.0) as answer:
        return await answer.read()


class Handover:
    """The way of one image into an engine; ``rebuilder`` has the layers that are not downloaded whole."""

    def __init__(self, engine: Engine, contents: Contents, parcel: Parcel, rebuilder: Rebuilder) -> None:
        self._engine, self._contents = engine, contents
        self._parcel, self._rebuilder = parcel, rebuilder

    async def run(self, plain: Mapping[str, int]) -> None:
        """Return once the engine has the image. It has the ``plain`` layers unpacked, or gets them so.

        Raises:
            SwarmletError: A part cannot be had, or the engine refuses.
            NotYetError: The image cannot be transferred now.
        """
        manifest = self._parcel.unpack(plain)
        if not await self._pull(manifest):
            await self._load(manifest)

    async def _pull(self, manifest: oci.Manifest) -> bool:
        """Let the engine pull the layers that it lacks; return whether it has reached this agent."""
        engine, text = self._engine, msgspec.json.encode(manifest)
        own = sha256_hex(text)

        async def read_manifest(offset: int) -> AsyncGenerator[bytes, None]:
            yield text[offset:]

        def read(digest: str, size: int, offset: int) -> AsyncGenerator[bytes, None]:
            if digest == own:
                return read_manifest(offset)
            if self._rebuilder.has(digest):
                return self._rebuilder.read(digest, offset)
            return self._contents.read(digest, size, offset)

        parts = {part.sha256: Held(part.media_type, part.size) for part in manifest.parts()}
        registry = Registry(parts | {own: Held(manifest.media_type, len(text))}, read)
        async with registry.open() as address:
            by_digest = f"{address}@sha256:{own}"
            target = f"/images/create?{urlencode({'fromImage': address, 'tag': f'sha256:{own}'})}"
            if engine.podman:  # Podman expects TLS even on loopback, unless it is turned off
                target = f"/libpod/images/pull?{urlencode({'reference': by_digest, 'tlsVerify': 'false'})}"
            pull = watch_pull(partial(engine.stream, target, "POST"), self._parcel.called, engine.progress)
            pulling, failing = asyncio.ensure_future(pull), asyncio.ensure_future(registry.failed.wait())
            try:
                await asyncio.wait([pulling, failing], return_when=asyncio.FIRST_COMPLETED)
            finally:
                pulling.cancel()
                failing.cancel()
                outcome, _ = await asyncio.gather(pulling, failing, return_exceptions=True)
        if isinstance(outcome, SwarmletError | NotYetError) and not registry.reached:
            return False
        if outcome is not None:
            raise registry.failure or outcome
        await give_name(engine, by_digest, self._parcel.name)
        await send(engine, "DELETE", f"/images/{quote(by_digest)}")
        return True

    async def _load(self, manifest: oci.Manifest) -> None:
        """Send the engine an archive, which must have all layers; those that it has come from itself."""
        parcel = self._parcel
        shared, holder = await find_shared(self._engine, parcel.layers)
        if holder:
            await self._rebuilder.add_unchanged(holder, parcel.layers[:shared])
        each = zip(parcel.layers, manifest.layers, parcel.manifest.layers, strict=True)
        layers = [await self._find_layer(own, named.size, packed) for own, named, packed in each]
        feed = make_archive(await self._download(parcel.config), layers, parcel.name)
        await watch_pull(
            partial(self._engine.stream, "/images/load?quiet=0", "POST", feed=feed), parcel.called
        )

    async def _find_layer(self, digest: str, size: int, packed: oci.Part) -> Member:
        if file := self._rebuilder.files.get(digest):
            return make_member(digest, file)
        if self._rebuilder.has(digest):
            return Member(digest, size, partial(self._rebuilder.read, digest))
        return await self._download(packed)

    async def _download(self, part: oci.Part) -> Member:
        path = await self._contents.get(part.sha256, part.size)
        return make_member(
            part.sha256, self._rebuilder.enter_context(await asyncio.to_thread(path.open, "rb"))
        )
