"""Reads and writes the file of a volume that holds one file (``resources/single_files.py`` decides)."""

from __future__ import annotations

import asyncio
import contextlib
import tarfile
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Final
from urllib.parse import quote

import msgspec
from msgspec.structs import replace

from swarmlet.errors import Code, error
from swarmlet.model.digest import sha256
from swarmlet.model.spec import Access, File
from swarmlet.model.volume_paths import SINGLE_FILE
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.pull_progress import words
from swarmlet.workloads.containers.storage.volumes import INSIDE, ask_engine
from swarmlet.workloads.containers.stream import EngineStreamError, Feed
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.resources.single_files import (
    NOTE,
    FileState,
    Note,
    User,
    compared,
    first_access,
    later_access,
    mapped,
    read_note,
    users_with,
)

#: A second name of the file: an archive changes the owner of a file without its content only by a hard link.
_LINK: Final = "same-file"
#: Number of looks whether other containers have ended, and seconds between them.
_LOOKS, _LOOK_S = 90, 0.5
_CHUNK: Final = 1024 * 1024
_MOST_NOTE: Final = 64 * 1024
_NOT_FOUND: Final = 404
_BLOCK: Final = tarfile.BLOCKSIZE


class SingleFile:
    """The file of one volume, reached through a container that never runs."""

    def __init__(self, engine: Engine, contents: Contents, volume: str, helper: str) -> None:
        self._engine, self._contents = engine, contents
        self._volume, self._helper = volume, helper

    async def settle(self, content: File, access: Access, user: User) -> FileState:
        """Give the file the deployed content unless a program has changed it, and let ``user`` use it."""
        access = mapped(access, maps_root=(await self._engine.connect()).maps_root)
        note, mode = await self._note(), await self._mode()
        if (note is None and mode is None) or (note is not None and note.is_partial):
            return await self._write(content, access, user, note)
        if mode is None:
            return FileState.MISSING
        if note is None:  # it was adopted, with the owner and the mode that its program had
            digests = tuple(dict.fromkeys((content.digest, await self._digest())))
            await self._put(_noted(Note(digests, access, users_with(user, None))))
            return FileState.CURRENT
        state = FileState.CURRENT if content.digest in note.digests else await self._compare(content, note)
        if state is None:
            return await self._write(content, access, user, note)
        is_known = content.digest in note.digests or state is not FileState.CURRENT
        after = Note(note.digests if is_known else (content.digest,), access, users_with(user, note))
        other = later_access(user, access, note, mode)
        if other is not None or after != note:
            link = b"" if other is None else _header(_LINK, other, link=SINGLE_FILE)
            await self._put(link + _noted(after))
        return state

    async def _compare(self, content: File, note: Note) -> FileState | None:
        """Return why the file stays although another content was deployed; ``None`` if it can be replaced."""
        digest = await self._digest()
        if digest in note.digests and await self._is_open():
            # They would keep the earlier file, and lose what they write. A deployment ends them all.
            for _ in range(_LOOKS):
                await asyncio.sleep(_LOOK_S)
                if not await self._is_open():
                    break
            else:
                return FileState.BUSY
            digest = await self._digest()
        return compared(is_deployed=digest == content.digest, is_untouched=digest in note.digests)

    async def _is_open(self) -> bool:
        filters = quote(msgspec.json.encode({"volume": [self._volume]}))
        return bool(await ask_engine(self._engine, "GET", f"/containers/json?filters={filters}"))

    async def _write(self, content: File, access: Access, user: User, before: Note | None) -> FileState:
        source = await self._contents.get(content.digest, content.size)
        note = Note((content.digest,), access, users_with(user, before))
        head = _header(SINGLE_FILE, first_access(user, access, before), content.size)
        await self._put(_noted(replace(note, is_partial=True)))
        await self._put(head, source, content.size)
        await self._put(_noted(note))
        return FileState.CURRENT

    async def _put(self, head: bytes, source: Path | None = None, size: int = 0) -> None:
        """Unpack an archive in the volume: ``head``, and then the ``size`` bytes of a file."""
        tail = bytes(-size % _BLOCK + 2 * _BLOCK)

        async def pieces() -> AsyncIterator[bytes]:
            yield head
            if source is not None:
                with source.open("rb") as file:
                    while piece := await asyncio.to_thread(file.read, _CHUNK):
                        yield piece
            yield tail

        target = f"/containers/{self._helper}/archive?path={INSIDE}&copyUIDGID=false"
        await ask_engine(self._engine, "PUT", target, feed=Feed(len(head) + size + len(tail), pieces))

    async def _note(self) -> Note | None:
        async with self._opened(NOTE) as found:
            if found is None:
                return None
            return read_note(await found[1].readexactly(min(found[0].size, _MOST_NOTE)))

    async def _mode(self) -> int | None:
        async with self._opened(SINGLE_FILE) as found:
            return None if found is None else found[0].mode & 0o777

    async def _digest(self) -> str:
        digest = sha256()
        async with self._opened(SINGLE_FILE) as found:
            if found is None:
                return ""
            member, reader = found
            for offset in range(0, member.size, _CHUNK):
                digest.update(await reader.readexactly(min(_CHUNK, member.size - offset)))
        return digest.hexdigest()

    @contextlib.asynccontextmanager
    async def _opened(self, name: str) -> AsyncIterator[tuple[tarfile.TarInfo, asyncio.StreamReader] | None]:
        """Yield the header of a file of the volume and a reader of its content; ``None`` if it is missing."""
        try:
            async with self._engine.stream(
                f"/containers/{self._helper}/archive?path={INSIDE}/{name}"
            ) as reader:
                yield await _member(reader), reader
        except EngineStreamError as failure:
            if failure.status != _NOT_FOUND:
                raise error(
                    Code.ENGINE_REFUSED if failure.status else Code.ENGINE_MISSING, detail=words(str(failure))
                ) from failure
            yield None
        except (asyncio.IncompleteReadError, tarfile.TarError) as failure:
            raise error(
                Code.ENGINE_REFUSED,
                detail=f"the engine stopped in the middle of sending a file of {self._volume}",
            ) from failure


async def _member(reader: asyncio.StreamReader) -> tarfile.TarInfo:
    """Read the first header of an archive that is no extension."""
    while True:
        member = tarfile.TarInfo.frombuf(await reader.readexactly(_BLOCK), "utf-8", "surrogateescape")
        if member.type != tarfile.XHDTYPE:
            return member
        await reader.readexactly(member.size + -member.size % _BLOCK)


def _header(name: str, access: Access, size: int = 0, link: str = "") -> bytes:
    member = tarfile.TarInfo(name)
    member.mode, member.uid, member.gid = access.mode, access.uid, access.gid
    member.size, member.mtime = size, int(time.time())
    if link:
        member.type, member.linkname = tarfile.LNKTYPE, link
    return member.tobuf(tarfile.GNU_FORMAT)


def _noted(note: Note) -> bytes:
    """Return a note as a member of an archive."""
    text = msgspec.json.encode(note)
    return _header(NOTE, Access(0o600), len(text)) + text + bytes(-len(text) % _BLOCK)
