"""Reads a volume of a container engine as the entries of a tree, and writes one from such entries."""

from __future__ import annotations

import asyncio
import contextlib
import io
import itertools
import os
import tarfile
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from functools import partial
from typing import Any, Final
from urllib.parse import quote

import msgspec

from swarmlet.errors import SwarmletError, error
from swarmlet.model.volumes import Key
from swarmlet.model.workload import WorkloadSpec
from swarmlet.transfer.messages import CHUNK, Entry
from swarmlet.transfer.reading import Item, archive_items, directory_items
from swarmlet.transfer.threads import in_thread
from swarmlet.transfer.writing import END, Content, tar_members, tar_size
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.pulling import error_of
from swarmlet.workloads.containers.request import image_of
from swarmlet.workloads.containers.stream import EngineStreamError, Feed, read_output
from swarmlet.workloads.containers.volumes import EngineVolumes, ask_engine
from swarmlet.workloads.output import STDOUT

#: The directory of a volume in the container that reads or writes it.
_INSIDE: Final = "swarmlet-volume"
#: Seconds in which a volume of any size can be written.
_WRITE_S: Final = 7 * 86_400
#: The highest user of containers that an engine without root usually has.
_MAPPED_USERS: Final = 65_536

#: Reads a volume once during a block; a thread takes the entries. The argument says whether it is in use.
Pass = Callable[[bool], contextlib.AbstractAsyncContextManager[Iterator[Item]]]


@contextlib.asynccontextmanager
async def directory_pass(path: str, in_use: bool) -> AsyncIterator[Iterator[Item]]:
    """Read a directory of this machine, as a :data:`Pass`."""
    yield directory_items(path, in_use=in_use)


class VolumeCopies:
    """Copies volumes out of one engine and into it."""

    def __init__(self, engine: Engine, volumes: EngineVolumes) -> None:
        self._engine = engine
        self._volumes = volumes

    @contextlib.asynccontextmanager
    async def reader(self, name: str, image: WorkloadSpec | None) -> AsyncIterator[Pass | None]:
        """Yield the way to read a volume; ``None`` if the engine does not have it.

        An agent that is root reads the volume's directory, so a later pass skips unchanged files. Others get
        an archive from the engine. Podman's has one owner for all files: there the image's own ``tar`` runs.
        """
        facts = await self._engine.connect()
        found = await ask_engine(self._engine, "GET", f"/volumes/{quote(name)}")
        place = "" if found is None else str(found.get("Mountpoint") or "")
        if found is None:
            yield None
        elif not (os.geteuid() or facts.maps_root) and await asyncio.to_thread(os.path.isdir, place):
            yield partial(directory_pass, place)
        elif not facts.podman:
            async with self._empty_image(name) as empty, self._helper(name, {"Image": empty}) as helper:
                yield partial(self._archive_pass, helper)
        elif image is None or await self._engine.image(image_of(image)) is None:
            raise error(
                "SWL-576", detail="Podman tells the owners of its files only with its image, which is gone"
            )
        elif await self._has_tar(name, image):
            yield partial(self._tar_pass, name, image)
        else:  # such an image has no start script that changes its user, and so all files are that user's
            async with self._helper(name, {"Image": image_of(image), "User": image.user or ""}) as helper:
                yield partial(self._archive_pass, helper)

    @contextlib.asynccontextmanager
    async def _archive_pass(self, helper: str, _in_use: bool) -> AsyncIterator[Iterator[Item]]:
        # Podman leaves the directory's name out.
        root = "" if self._engine.podman else _INSIDE
        with _engine_failures():
            async with self._engine.stream(f"/containers/{helper}/archive?path=/{_INSIDE}") as answer:
                yield archive_items(_blocking(partial(answer.read, CHUNK)), root)

    @contextlib.asynccontextmanager
    async def _tar_pass(self, name: str, image: WorkloadSpec, in_use: bool) -> AsyncIterator[Iterator[Item]]:
        async with self._helper(name, _tar(image, "-cf", "-", "-C", "/", _INSIDE)) as helper:
            with _engine_failures():
                target = f"/containers/{helper}/attach?stream=1&stdout=1&stderr=1"
                async with self._engine.stream(target, "POST") as answer:
                    await self._engine.start(helper)
                    output = (data async for stream, data in read_output(answer) if stream == STDOUT)
                    yield archive_items(_blocking(partial(anext, output, b"")), _INSIDE)
                    await answer.read()
            if await self._exit_code(helper) and not in_use:
                raise tarfile.ReadError("the tar of its image could not read all files")

    async def _has_tar(self, name: str, image: WorkloadSpec) -> bool:
        async with self._helper(name, _tar(image, "-cf", "/dev/null", "/dev/null")) as helper:
            try:
                await self._engine.start(helper)
            except SwarmletError as failure:
                if "executable file" not in str(failure):
                    raise
                return False
            return not await self._exit_code(helper)

    async def _exit_code(self, helper: str) -> int:
        ended = await ask_engine(self._engine, "POST", f"/containers/{helper}/wait")
        return int(ended.get("StatusCode") or 0)

    async def write(
        self, key: Key, current: str, entries: Callable[[], Iterator[Entry]], content: Content
    ) -> str:
        """Write a tree into a new volume beside the ``current`` one of ``key``; return its name."""
        facts = await self._engine.connect()
        name = next(name for side in "ab" if (name := f"{self._volumes.name_of(key)}-{side}") != current)
        await self._discard_helper(name)
        await self._volumes.renew(key, name)
        try:
            async with self._empty_image(name) as empty, self._helper(name, {"Image": empty}) as helper:
                await self._put(helper, entries, content)
            await asyncio.to_thread(os.sync)
        except EngineStreamError as failure:
            await self.remove(name)
            highest = await in_thread(lambda: max(max(entry.uid, entry.gid) for entry in entries()))
            why = f"the container engine did not take it ({failure}); its disk may be full"
            if facts.maps_root and highest > _MAPPED_USERS:
                why = f"its files have the owner {highest}, for whom /etc/subuid of this node has no number"
            raise error("SWL-576", detail=f"{key[0]}/{key[2]}: {why}") from failure
        except BaseException:
            await self.remove(name)
            raise
        return name

    async def _put(self, helper: str, entries: Callable[[], Iterator[Entry]], content: Content) -> None:
        if not self._engine.podman:
            await self._put_archive(helper, entries, content)
            return
        # Podman gives a new volume another owner at its first start, even a failed one, and since 5.4 also
        # after its first archive.
        with contextlib.suppress(SwarmletError):
            await self._engine.start(helper)
        await self._put_archive(helper, entries, content)
        await self._put_archive(helper, lambda: itertools.islice(entries(), 1), content)

    async def _put_archive(
        self, helper: str, entries: Callable[[], Iterator[Entry]], content: Content
    ) -> None:
        # Each engine sets the owner of the volume's own directory only in one of these ways.
        path, root = (f"/{_INSIDE}", ".") if self._engine.podman else ("/", _INSIDE)
        pieces = tar_members(entries(), root, content)

        async def feed() -> AsyncIterator[bytes]:
            while data := await asyncio.to_thread(_some, pieces):
                yield data
            yield END

        archive = Feed(await in_thread(lambda: tar_size(entries(), root)) + len(END), feed)
        target = f"/containers/{helper}/archive?path={path}&copyUIDGID=false"
        async with self._engine.stream(target, "PUT", head_s=_WRITE_S, feed=archive):
            pass

    async def remove(self, name: str) -> None:
        """Remove a volume that nothing needs, if the engine can; the next copy takes its place otherwise."""
        with contextlib.suppress(SwarmletError):
            await self._volumes.remove(name)

    @contextlib.asynccontextmanager
    async def _empty_image(self, name: str) -> AsyncIterator[str]:
        """Have an image without files during a block: a new node has no other."""

        async def nothing() -> AsyncIterator[bytes]:
            yield END

        with _engine_failures():
            target = f"/images/create?fromSrc=-&message={quote(name)}"
            async with self._engine.stream(target, "POST", feed=Feed(len(END), nothing)) as answer:
                last = msgspec.json.decode((await answer.read()).strip().splitlines()[-1])
        if message := error_of(last):
            raise error("SWL-576", detail=f"the container engine says: {message}")
        try:
            yield last["status"]
        finally:
            with contextlib.suppress(SwarmletError):
                await ask_engine(self._engine, "DELETE", f"/images/{last['status']}")

    @contextlib.asynccontextmanager
    async def _helper(self, name: str, settings: dict[str, Any]) -> AsyncIterator[str]:
        """Have a container with the volume during a block; it does not run by itself."""
        host = {
            "NetworkMode": "none",
            "Mounts": [{"Type": "volume", "Source": name, "Target": f"/{_INSIDE}"}],
            "CapDrop": ["ALL"],
            "CapAdd": ["DAC_OVERRIDE"],
            "SecurityOpt": ["no-new-privileges"],
            "LogConfig": {"Type": "none"},
        }
        await self._discard_helper(name)
        body = {"Entrypoint": ["-"], "HostConfig": host, **settings}
        try:
            await ask_engine(self._engine, "POST", f"/containers/create?name={name}-copying", body)
            yield f"{name}-copying"
        finally:
            with contextlib.suppress(SwarmletError):
                await self._discard_helper(name)

    async def _discard_helper(self, name: str) -> None:
        await ask_engine(self._engine, "DELETE", f"/containers/{name}-copying?force=true&v=true")


def _tar(image: WorkloadSpec, *arguments: str) -> dict[str, Any]:
    """Return the settings of a container that runs the ``tar`` of an image."""
    return {"Image": image_of(image), "User": "0:0", "Entrypoint": ["tar", *arguments], "Cmd": []}


@contextlib.contextmanager
def _engine_failures() -> Iterator[None]:
    try:
        yield
    except EngineStreamError as failure:
        raise error("SWL-576", detail=f"the container engine says: {failure}") from failure


def _some(pieces: Iterator[bytes]) -> bytes:
    """Return the next megabyte or so; empty at the end."""
    data = bytearray()
    while len(data) < 4 * CHUNK and (piece := next(pieces, None)) is not None:
        data += piece
    return bytes(data)


class _Blocking(io.RawIOBase):
    """Lets a thread read what the event loop receives."""

    def __init__(self, receive: Callable[[], Awaitable[bytes]]) -> None:
        self._receive = receive
        self._loop = asyncio.get_running_loop()
        self._rest = b""

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        async def receive() -> bytes:
            return await self._receive()

        data = self._rest or asyncio.run_coroutine_threadsafe(receive(), self._loop).result()
        count = min(len(buffer), len(data))
        buffer[:count], self._rest = data[:count], data[count:]
        return count


def _blocking(receive: Callable[[], Awaitable[bytes]]) -> io.BufferedReader:
    return io.BufferedReader(_Blocking(receive), CHUNK)
