"""Reads volumes of a container engine as trees, and writes trees into new volumes."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple, Protocol
from urllib.parse import quote

from swarmlet.config.load import in_container
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.stream_targets import CopiedFolder
from swarmlet.model.names import few
from swarmlet.model.volumes import Key
from swarmlet.transfer.copier_main import Merged
from swarmlet.transfer.engine_volumes import Copier, Mount, copier, mount_to_read, remove_copier
from swarmlet.transfer.known_files import Known
from swarmlet.transfer.listing_changes import Stale
from swarmlet.transfer.staging import unwritable
from swarmlet.transfer.threads import in_thread
from swarmlet.transfer.tree_merge import Overlaid
from swarmlet.transfer.tree_reader import ChangedError, Item, directory_items
from swarmlet.transfer.tree_writer import OwnerError
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.storage.volumes import EngineVolumes, ask_engine
from swarmlet.workloads.persistence import unfinished_copies
from swarmlet.workloads.persistence.eviction import measure_below


class Pass(Protocol):
    """Reads a volume once."""

    def __call__(self, *, in_use: bool, known: Known | None = None) -> Iterator[Item]:
        """Yield its entries, as ``directory_items`` does; this blocks."""
        ...


class Incoming(NamedTuple):
    """A tree for a volume: the engine's name of the ``current`` volume, if any, and its entries.

    With ``stale`` the entries are changes to the current volume.
    """

    current: str
    items: Callable[[], Iterable[Item]]
    stale: Stale | None = None


class Copied(NamedTuple):
    """The engine's name of a new volume, and what its file system did not keep."""

    name: str
    losses: tuple[str, ...]


class VolumeCopies:
    """Copies volumes out of one engine and into it."""

    def __init__(self, engine: Engine, volumes: EngineVolumes, data_dir: str) -> None:
        self._data_dir = data_dir
        self._engine = engine
        self._volumes = volumes

    @contextlib.asynccontextmanager
    async def readers(self, names: Sequence[str]) -> AsyncIterator[dict[str, Pass]]:
        """Yield the way to read each of these volumes that the engine has.

        An agent that can open the volume's directory reads it without a copier.
        """
        facts = await self._engine.connect()
        passes: dict[str, Pass] = {}
        mounts: dict[str, Mount] = {}
        for name in names:
            found = await ask_engine(self._engine, "GET", f"/volumes/{quote(name)}")
            if found is None:
                continue
            if place := await own_directory(self._engine, found):
                passes[name] = partial(directory_items, place)
            else:
                mounts[name] = mount_to_read(found, podman=facts.podman)
        async with contextlib.AsyncExitStack() as running:
            if mounts:
                reader = await running.enter_async_context(self._copier(mounts, writes=False))
                passes |= {name: partial(reader.items, number) for number, name in enumerate(mounts)}
            yield passes

    async def measure_content(self, name: str) -> int | None:
        """Return about the bytes in the files of a volume; ``None`` if this agent cannot read them itself."""
        found = await ask_engine(self._engine, "GET", f"/volumes/{quote(name)}")
        place = found and await own_directory(self._engine, found)
        return (await asyncio.to_thread(measure_below, place))[1] if place else None

    @contextlib.asynccontextmanager
    async def folder_reader(self, key: Key, path: str) -> AsyncIterator[Pass]:
        """Yield the way to read the host folder that a volume stands for, as containers see it."""
        if not in_container() and await own_directory(self._engine, {"Mountpoint": path}):
            yield partial(directory_items, await asyncio.to_thread(os.path.realpath, path))
            return
        async with self._copier({self._volumes.name_of(key): Mount("bind", path)}, writes=False) as reader:
            yield partial(reader.items, 0)

    async def overlay(self, key: Key, path: str, items: Iterable[Item], how: CopiedFolder) -> Overlaid:
        """Write a tree over the host folder that a volume stands for; raise as :meth:`write`."""
        await self._engine.connect()
        async with self._copier({self._volumes.name_of(key): Mount("bind", path)}, writes=True) as writer:
            work = partial(writer.overlay, 0, items, replaces=how.replaces, deletes=how.deletes)
            try:
                return await in_thread(work, writer.abort)
            except OwnerError as owner:
                raise _without_owner(path, owner) from None
            except OSError as failure:
                raise unwritable(path, failure) from failure

    async def write(self, trees: Mapping[Key, Incoming]) -> dict[Key, Copied]:
        """Write each tree into a new volume beside the current one, all or none.

        Raises:
            SwarmletError: ``SWL-571``: the disk is full; ``SWL-576``: a tree cannot be written.
        """
        await self._engine.connect()
        names = {key: self._other_name(key, tree.current) for key, tree in trees.items()}
        async with contextlib.AsyncExitStack() as unfinished:
            for key, name in names.items():
                await asyncio.to_thread(remove_copier, self._engine.path, _copier_name(name))
                await self.note_spare(name)
                await self._volumes.renew(key, name)
                unfinished.push_async_callback(self.remove, name)
            mounts = {name: Mount("volume", name) for name in names.values()}
            async with self._copier(mounts, writes=True) as writer:
                copied = {
                    key: Copied(
                        names[key], await in_thread(partial(_write, writer, number, key, tree), writer.abort)
                    )
                    for number, (key, tree) in enumerate(trees.items())
                }
            unfinished.pop_all()
        return copied

    async def update(self, trees: Mapping[Key, Incoming]) -> tuple[str, ...]:
        """Write changes into volumes that were written and not yet used; return what was not kept.

        Raises:
            SwarmletError: ``SWL-571``: the disk is full; ``SWL-576``: a change cannot be written.
        """
        await self._engine.connect()
        mounts = {tree.current: Mount("volume", tree.current) for tree in trees.values()}
        losses: tuple[str, ...] = ()
        async with self._copier(mounts, writes=True) as writer:
            for number, (key, tree) in enumerate(trees.items()):
                losses += await in_thread(partial(_write, writer, number, key, tree), writer.abort)
        return losses

    async def has(self, name: str) -> bool:
        """Return whether the engine has a volume: a prune removes those that no container uses."""
        return await self._volumes.has(name)

    async def merge(self, folders: Mapping[str, str]) -> Merged:
        """Copy volumes into folders of the node, given by the engine's name of each volume.

        Raises:
            SwarmletError: ``SWL-571``: the disk is full; ``SWL-576``: a file cannot be copied.
        """
        podman, mounts = (await self._engine.connect()).podman, list[Mount]()
        for name, path in folders.items():
            if (found := await ask_engine(self._engine, "GET", f"/volumes/{quote(name)}")) is None:
                raise error(Code.TRANSFER_FAILED, detail=f"the container engine has no volume {name}")
            mounts += (mount_to_read(found, podman=podman), Mount("bind", path))
        pairs = [(number, number + 1) for number in range(0, len(mounts), 2)]
        async with running_copier(self._engine, _copier_name(min(folders)), mounts, writes=True) as writer:
            try:
                return await in_thread(partial(writer.merge, pairs), writer.abort)
            except OwnerError as owner:
                raise _without_owner(few([*folders.values()], 3), owner) from None
            except ChangedError as path:
                raise error(Code.TRANSFER_FAILED, detail=f"{path} changed during the copy") from None
            except OSError as failure:
                raise unwritable(few([*folders.values()], 3), failure) from failure

    def _other_name(self, key: Key, current: str) -> str:
        return next(name for side in "ab" if (name := f"{self._volumes.name_of(key)}-{side}") != current)

    async def note_spare(self, name: str) -> None:
        """Record a volume that is to be removed if this agent ends before it is used or gone."""
        await asyncio.to_thread(unfinished_copies.note_spare, self._data_dir, name)

    async def keep(self, name: str) -> None:
        """Record that a volume is not spare."""
        await asyncio.to_thread(unfinished_copies.forget_spare, self._data_dir, name)

    async def remove(self, name: str) -> None:
        """Remove a spare volume, if the engine can; else the next start of the agent tries again."""
        with contextlib.suppress(SwarmletError):
            await self._volumes.remove(name)
            await self.keep(name)

    async def remove_left(self, name: str) -> None:
        """Remove a spare volume that an earlier agent has left, with its copier."""
        with contextlib.suppress(SwarmletError, OSError):
            await self._engine.connect()
            await asyncio.to_thread(remove_copier, self._engine.path, _copier_name(name))
            await self.remove(name)

    def _copier(
        self, mounts: Mapping[str, Mount], *, writes: bool
    ) -> contextlib.AbstractAsyncContextManager[Copier]:
        return running_copier(self._engine, _copier_name(min(mounts)), list(mounts.values()), writes=writes)


async def own_directory(engine: Engine, volume: Mapping[str, Any]) -> str:
    """Return the directory of an inspected volume if this agent sees it as containers do; else nothing."""
    place = "" if volume.get("Options") else str(volume.get("Mountpoint") or "")
    is_root = not (os.geteuid() or (await engine.connect()).maps_root)
    return place if is_root and await asyncio.to_thread(os.path.isdir, place) else ""


@contextlib.asynccontextmanager
async def running_copier(
    engine: Engine, name: str, mounts: Sequence[Mount], *, writes: bool
) -> AsyncIterator[Copier]:
    """Run a copier with some mounts during a block."""
    running = contextlib.ExitStack()
    try:
        yield await in_thread(
            partial(running.enter_context, copier(engine.path, name, mounts, writes=writes))
        )
    finally:
        await in_thread(running.close)


def _copier_name(volume: str) -> str:
    return f"{volume}-copying"


def _write(writer: Copier, number: int, key: Key, tree: Incoming) -> tuple[str, ...]:
    try:
        return writer.write(number, tree.items(), tree.stale)
    except OwnerError as owner:
        raise _without_owner(f"{key[0]}/{key[2]}", owner) from None
    except OSError as failure:
        raise unwritable(f"the container engine's volume {key[0]}/{key[2]}", failure) from failure


def _without_owner(place: str, owner: OwnerError) -> SwarmletError:
    why = f"the files are owned by {owner}, which is outside the range in this node's /etc/subuid"
    return error(Code.TRANSFER_FAILED, detail=f"{place}: {why}")
