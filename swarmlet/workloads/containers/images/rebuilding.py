"""Rebuilds the layers of an image from deltas, and from old layers that the engine has."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncGenerator, Sequence
from typing import IO

from swarmlet import _native
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.stream_messages import Delta, Layer, Offer
from swarmlet.model.digest import sha256
from swarmlet.model.pulls import count_delta_space
from swarmlet.model.sizes import amount
from swarmlet.system.directories import measure_disks
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.images.exported_layers import LayerFiles
from swarmlet.workloads.containers.images.local_layers import LocalImage
from swarmlet.workloads.containers.stream import EngineStreamError
from swarmlet.workloads.persistence.contents import Contents


class NoDeltaError(Exception):
    """The layers have to be sent whole; the text says why."""


class Rebuilder(LayerFiles):
    """Has the files for the new layers of one image until it is closed."""

    def __init__(self, engine: Engine, contents: Contents) -> None:
        super().__init__(engine, contents.directory)
        self._contents = contents
        self._old: Sequence[Layer] = ()
        self._deltas: dict[str, tuple[Layer, IO[bytes]]] = {}
        #: An engine asks for several layers at once, and each needs megabytes of memory.
        self._rebuilding = asyncio.Lock()
        #: Why a layer was not rebuilt.
        self.fault = ""

    async def prepare(self, offer: Offer, deltas: Sequence[Delta], old: LocalImage, called: str) -> None:
        """Download some deltas of an offer for the image ``called``, and get the old layers out of ``old``.

        Raises:
            NoDeltaError: One of these cannot be had, or there is no space for them.
        """
        self._old, done, total = offer.old_layers, 0, sum(delta.size for delta in deltas)
        sizes = {size for layer in self._old for size in (layer.size, layer.packed)}
        try:
            import lzma  # noqa: F401, PLC0415 - some builds of Python lack it

            await self._make_room(
                old, sum(one.size for one in self._old), sum(one.layer.size for one in deltas)
            )
            for delta in deltas:
                self._engine.progress[called] = done, total
                path = await self._contents.get(delta.digest, delta.size)
                self._deltas[delta.layer.digest] = delta.layer, self.enter_context(path.open("rb"))
                done += delta.size
            self._engine.progress[called] = total, total
            await self.export(old.identity, [layer.digest for layer in self._old], sizes)
        except SwarmletError as failure:
            raise NoDeltaError(failure.what) from failure
        except (EngineStreamError, ImportError, OSError, ValueError) as failure:
            raise NoDeltaError(str(failure)) from failure
        finally:
            self._engine.progress.pop(called, None)

    async def add_unchanged(self, old: LocalImage, digests: Sequence[str]) -> None:
        """Get some layers out of ``old`` as they are, or as many as there is space for."""
        with contextlib.suppress(NoDeltaError, SwarmletError, EngineStreamError, OSError, ValueError):
            await self._make_room(old, old.size, 0)
            await self.export(old.identity, digests)

    async def _make_room(self, old: LocalImage, copied: int, new: int) -> None:
        """Refuse work that would fill a disk."""
        needed = count_delta_space(old.size, copied, new)
        folders = (str(self._directory), *(await self._engine.connect()).folders)
        free = min((disk.free for disk in await asyncio.to_thread(measure_disks, folders)), default=needed)
        if free < needed:
            raise NoDeltaError(f"a delta needs {amount(needed)} of disk space, and {amount(free)} are free")
        await self._contents.make_room(copied)

    def has(self, digest: str) -> bool:
        """Return whether a layer can be rebuilt."""
        return digest in self._deltas

    async def read(self, digest: str, offset: int = 0) -> AsyncGenerator[bytes, None]:
        """Yield a rebuilt layer from ``offset`` on, and its last bytes only if all of it has its digest.

        Raises:
            SwarmletError: ``SWL-521``, and :attr:`fault` says why.
        """
        from swarmlet.link import deltas  # noqa: PLC0415 - needs lzma

        layer, delta = self._deltas[digest]
        async with self._rebuilding:
            try:
                delta.seek(0)
                decoder = _native.DeltaDecoder([self.files[old.digest].fileno() for old in self._old])
                pieces, found, at = deltas.rebuild(delta, decoder, layer.size), sha256(), 0
                while piece := await asyncio.to_thread(next, pieces, b""):
                    await asyncio.to_thread(found.update, piece)
                    if at + len(piece) == layer.size and found.hexdigest() != digest:
                        raise ValueError("the result has another digest")  # noqa: TRY301 - one more kind of damage
                    yield piece[max(0, offset - at) :]
                    at += len(piece)
            except (OSError, ValueError) as fault:
                self.fault = f"the delta for the layer {digest[:12]} is unusable: {fault}"
                raise error(Code.CONTENT_MISSING, digest=digest[:12], detail=self.fault) from fault
