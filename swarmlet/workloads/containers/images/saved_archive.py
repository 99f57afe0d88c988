"""Builds an archive in the format of ``docker save`` while it is sent, which every engine can load."""

from __future__ import annotations

import asyncio
import contextlib
import os
import tarfile
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Sequence
from typing import IO, Final, NamedTuple

import msgspec

from swarmlet.workloads.containers.stream import Feed

_PIECE: Final = 256 * 1024


class Member(NamedTuple):
    """A part of an image: its digest, its size, and what yields its bytes."""

    digest: str
    size: int
    read: Callable[[], AsyncGenerator[bytes, None]]


def make_member(digest: str, file: IO[bytes]) -> Member:
    """Return the part of an image that an open file has."""
    size = os.fstat(file.fileno()).st_size

    async def read() -> AsyncGenerator[bytes, None]:
        for at in range(0, size, _PIECE):
            yield await asyncio.to_thread(os.pread, file.fileno(), _PIECE, at)

    return Member(digest, size, read)


def make_archive(config: Member, layers: Sequence[Member], name: str) -> Feed:
    """Return the archive of an image that gets a name."""
    paths = [f"{config.digest}.json", *(f"{layer.digest}/layer.tar" for layer in layers)]
    index = msgspec.json.encode([{"Config": paths[0], "RepoTags": [name], "Layers": paths[1:]}])
    members = dict(zip(paths, [config, *layers], strict=True))
    heads = {path: _make_head(path, member.size) for path, member in members.items()}
    last = _make_head("manifest.json", len(index)) + index + _pad(len(index)) + bytes(1024)
    size = sum(len(heads[path]) + member.size + len(_pad(member.size)) for path, member in members.items())

    async def read() -> AsyncIterator[bytes]:
        for path, member in members.items():
            yield heads[path]
            async with contextlib.aclosing(member.read()) as pieces:
                async for piece in pieces:
                    yield piece
            yield _pad(member.size)
        yield last

    return Feed(size + len(last), read)


def _make_head(name: str, size: int) -> bytes:
    info = tarfile.TarInfo(name)
    info.size = size
    return info.tobuf()


def _pad(size: int) -> bytes:
    return bytes(-size % tarfile.BLOCKSIZE)
