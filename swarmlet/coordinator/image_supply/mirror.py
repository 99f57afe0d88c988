"""Fetches images from registries into the coordinator's files, each part once.

The files go a day after their last use, unless a kept version of a workload names their image.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import Collection
from pathlib import Path
from typing import Final
from weakref import WeakValueDictionary

import msgspec

from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.image_supply import registry_client
from swarmlet.coordinator.image_supply.registry_client import BrokenOffError, RegistryError, Repository
from swarmlet.coordinator.image_supply.stored_images import StoredImage, choose_entry, read_image, read_text
from swarmlet.model import oci
from swarmlet.model.digest import sha256_hex
from swarmlet.system import private_files

#: Bytes of a download that are stored at a time.
_PART: Final = 4 * 1024 * 1024
#: Each try goes on where the one before it broke off. After the last, all devices pull the image themselves.
_TRIES: Final = 5

#: The files of each image by its name and platform; the first is what the registry gives for the name.
_Listing = dict[str, dict[str, list[str]]]


class Mirror:
    """The images of registries in ``content``, which the file ``listing`` lists."""

    def __init__(self, content: Content, listing: Path) -> None:
        self._content, self._listing = content, listing
        self._editing = threading.Lock()
        self._locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        #: The bytes that have arrived of each image that is being fetched, and all its bytes.
        self.progress: dict[str, tuple[int, int]] = {}

    async def fetch(self, name: str, platform: str, login: str) -> tuple[str, StoredImage]:
        """Return the digest that a name means in its registry, and its image once all of that is here.

        Raises:
            RegistryError: The registry does not give it.
            ValueError: It is no image for that platform.
            SwarmletError: The disk is full, or a file has another digest.
        """
        for _ in range(_TRIES - 1):
            with contextlib.suppress(BrokenOffError):
                return await self._fetch(name, platform, login)
        return await self._fetch(name, platform, login)

    async def _fetch(self, name: str, platform: str, login: str) -> tuple[str, StoredImage]:
        async with registry_client.connect(name, login) as repository:
            origin = await self._fetch_manifest(repository, registry_client.find_reference(name))
            manifest = await self._read_manifest(origin)
            if manifest.config is None:
                own = await self._fetch_manifest(
                    repository, choose_entry(manifest.manifests, platform).digest
                )
                manifest = await self._read_manifest(own)
            done, total = 0, sum(part.size for part in manifest.parts())
            for part in manifest.parts() if manifest.config else ():
                async with self._locks.setdefault(part.sha256, asyncio.Lock()):
                    await self._fetch_part(repository, part, name, (done, total))
                done += part.size
        image = await asyncio.to_thread(read_image, self._content, origin, platform)
        files = [origin, image.manifest, *(part.sha256 for part in manifest.parts())]
        await asyncio.to_thread(self._list, {name, f"{oci.untagged(name)}@sha256:{origin}"}, platform, files)
        return origin, image

    async def _read_manifest(self, digest: str) -> oci.Manifest:
        return oci.read_manifest(await asyncio.to_thread(read_text, self._content, digest))

    async def _fetch_manifest(self, repository: Repository, reference: str) -> str:
        """Store the manifest with a tag or digest, and return its digest."""
        is_tag = ":" not in reference
        digest = await repository.resolve(reference) if is_tag else reference.removeprefix("sha256:")
        async with self._locks.setdefault(digest, asyncio.Lock()):
            if await asyncio.to_thread(self._content.has, digest):
                return digest
            text = await repository.read_manifest(f"sha256:{digest}" if digest else reference)
            digest = digest or sha256_hex(text)
            await asyncio.to_thread(self._content.add_whole, digest, len(text), [text])
        return digest

    async def _fetch_part(
        self, repository: Repository, part: oci.Part, name: str, before: tuple[int, int]
    ) -> None:
        """Store a layer or a configuration, from where an earlier download ended."""
        held, is_whole = await asyncio.to_thread(self._content.progress_of, part.sha256)
        if is_whole:
            return
        arrived = bytearray()
        try:
            async for piece in repository.read_file(part.sha256, held):
                arrived += piece
                self.progress[name] = before[0] + held + len(arrived), before[1]
                if len(arrived) >= min(_PART, part.size - held):
                    end = held + len(arrived)
                    held = await asyncio.to_thread(self._content.add, part.sha256, held, part.size, [arrived])
                    if held != end or held >= part.size:
                        break
                    arrived = bytearray()
        finally:
            self.progress.pop(name, None)
        if held != part.size:
            raise RegistryError(f"the registry has sent only a part of {part.sha256[:12]}")

    # ---- the listing, which blocks on the disk

    def find(self, name: str, platform: str) -> str:
        """Return the digest that a name meant when it was last fetched; empty if it never was."""
        return next(iter(self._read_listing().get(oci.short_name(name), {}).get(platform, ())), "")

    def renew(self, names: Collection[str]) -> None:
        """Keep the files of the images with some short names for another day, and forget the other images."""
        with self._editing:
            before = self._read_listing()
            kept = {name: platforms for name, platforms in before.items() if name in names}
            for digest in {
                one for platforms in kept.values() for files in platforms.values() for one in files
            }:
                self._content.progress_of(digest)
            self._save(before, kept)

    def _list(self, names: Collection[str], platform: str, files: list[str]) -> None:
        with self._editing:
            before = self._read_listing()
            added = {name: before.get(name, {}) | {platform: files} for name in map(oci.short_name, names)}
            self._save(before, before | added)

    def _read_listing(self) -> _Listing:
        try:
            return msgspec.json.decode(self._listing.read_bytes(), type=_Listing)
        except (OSError, ValueError, msgspec.DecodeError):
            return {}

    def _save(self, before: _Listing, after: _Listing) -> None:
        if after != before:
            with contextlib.suppress(OSError):  # an image that is needed is then fetched again
                private_files.save(self._listing, msgspec.json.encode(after))
