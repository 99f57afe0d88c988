"""Remembers the images that this node has pulled for the cluster, so that it removes no others."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from swarmlet.errors import SwarmletError
from swarmlet.model.digest import sha256_hex
from swarmlet.model.oci import short_name
from swarmlet.model.workload import PUSHED_REPOSITORY
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.engine_errors import GoneError, UnderWayError
from swarmlet.workloads.containers.images import pulled_images

#: The folder in the data directory. Each name of an image has a file with the image's id.
FOLDER: Final = "fetched-images"


class FetchedImages:
    """The images that ``engine`` did not have before the agent with ``data_dir`` pulled them."""

    def __init__(self, engine: Engine, data_dir: str) -> None:
        self._engine = engine
        self._folder = Path(data_dir, FOLDER)

    async def add(self, name: str) -> None:
        """Remember an image that was just pulled."""
        if image := await self._engine.image(name):
            await asyncio.to_thread(self._write, name, image.identity)

    async def remove(self, names: Iterable[str]) -> None:
        """Remove images, unless a container uses them or the device's owner has pulled or built them."""
        for name in names:
            fetched = await asyncio.to_thread(self.id_of, name)
            if not (fetched or name.startswith(PUSHED_REPOSITORY)):
                continue
            with contextlib.suppress(SwarmletError, GoneError, UnderWayError, OSError):
                image = await self._engine.image(name)
                if image is not None and fetched in {"", image.identity}:
                    await pulled_images.remove(self._engine, name)
                await asyncio.to_thread(self._path(name).unlink)

    def id_of(self, name: str) -> str:
        """Return the id that an image had when it was pulled; empty if this agent did not pull it."""
        try:
            return self._path(name).read_text(errors="replace").strip()
        except OSError:
            return ""

    def _write(self, name: str, identity: str) -> None:
        with contextlib.suppress(OSError):  # the image then stays
            self._folder.mkdir(mode=0o700, exist_ok=True)
            self._path(name).write_text(f"{identity}\n")

    def _path(self, name: str) -> Path:
        return self._folder / sha256_hex(short_name(name).encode())[:32]
