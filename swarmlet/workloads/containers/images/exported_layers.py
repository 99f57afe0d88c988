"""Copies layers out of an image of the engine, into files that not even a power cut leaves behind."""

from __future__ import annotations

import asyncio
import contextlib
import tarfile
import tempfile
import zlib
from collections.abc import Collection
from pathlib import Path
from typing import IO, Final

from swarmlet.model.digest import sha256
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.pull_progress import SILENCE_S

_PIECE: Final = 256 * 1024
_GZIP: Final = b"\x1f\x8b"


class LayerFiles(contextlib.ExitStack):
    """The plain archives of some layers by their digests, in files in ``directory`` until it is closed."""

    def __init__(self, engine: Engine, directory: Path) -> None:
        super().__init__()
        self._engine, self._directory = engine, directory
        self.files: dict[str, IO[bytes]] = {}

    async def export(self, image: str, digests: Collection[str], sizes: Collection[int] = ()) -> None:
        """Add some layers of an image; with ``sizes``, only files of these sizes are looked at.

        Each engine names the files of its archive differently, and some pack them. So their content decides.

        Raises:
            EngineStreamError: The engine refuses, or breaks off.
            OSError: The disk fails.
            ValueError: The archive lacks a layer.
        """
        # An engine writes the whole archive to its disk before it sends the first byte.
        async with self._engine.stream(f"/images/{image}/get", head_s=4 * SILENCE_S) as archive:
            while missing := {*digests} - self.files.keys():
                async with asyncio.timeout(4 * SILENCE_S):
                    head = await archive.readexactly(tarfile.BLOCKSIZE)
                try:
                    member = tarfile.TarInfo.frombuf(head, "utf-8", "replace")
                except tarfile.HeaderError:
                    raise ValueError(f"the engine does not export the layer {min(missing)[:12]}") from None
                copy = None
                if member.isfile() and (member.size in sizes or not sizes):
                    copy = _Copy(self.enter_context(tempfile.TemporaryFile(dir=self._directory)))  # noqa: SIM115
                for at in range(0, member.size, _PIECE):
                    piece = await asyncio.wait_for(
                        archive.readexactly(min(_PIECE, member.size - at)), SILENCE_S
                    )
                    if copy:
                        await asyncio.to_thread(copy.write, piece)
                await archive.readexactly(-member.size % tarfile.BLOCKSIZE)
                if copy and copy.digest in missing:
                    self.files[copy.digest] = copy.file
                elif copy:
                    copy.file.close()


class _Copy:
    """Writes the plain bytes of a file that may be packed with gzip."""

    def __init__(self, file: IO[bytes]) -> None:
        self.file = file
        self._hash = sha256()
        self._unpacker = zlib.decompressobj(wbits=31)
        self._is_packed: bool | None = None

    @property
    def digest(self) -> str:
        return self._hash.hexdigest()

    def write(self, piece: bytes) -> None:
        if self._is_packed is None:
            self._is_packed = piece.startswith(_GZIP)
        if not self._is_packed:
            self._add(piece)
            return
        with contextlib.suppress(zlib.error):  # its digest will be that of no layer
            while (plain := self._unpacker.decompress(piece, _PIECE)) or self._unpacker.unused_data:
                self._add(plain)
                piece = self._unpacker.unconsumed_tail
                if self._unpacker.eof:  # some builders pack each file by itself
                    piece, self._unpacker = self._unpacker.unused_data, zlib.decompressobj(wbits=31)

    def _add(self, plain: bytes) -> None:
        self._hash.update(plain)
        self.file.write(plain)
        self.file.flush()
