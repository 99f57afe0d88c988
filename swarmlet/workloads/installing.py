"""Makes received trees the volumes of this node: all are written beside the present ones, then exchanged."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Final

from swarmlet import _native
from swarmlet.errors import error
from swarmlet.link.stream_targets import InstallTarget
from swarmlet.model.volumes import Kept, Key, plain
from swarmlet.transfer.messages import Entry, Tree
from swarmlet.transfer.staging import Contents, Staging
from swarmlet.transfer.threads import in_thread
from swarmlet.transfer.writing import trees_of, write_directory
from swarmlet.workloads.containers.volume_copies import VolumeCopies
from swarmlet.workloads.driver_protocol import Run
from swarmlet.workloads.volumes import Stored, Volumes

#: The owner of a process's volume until a replica gets it: no account has this number.
_NO_USER: Final = 65533


class Installer:
    """Installs volumes on this node."""

    def __init__(
        self, volumes: Volumes, copies: Callable[[], VolumeCopies], runs: Callable[[], Mapping[str, Run]]
    ) -> None:
        """Install into ``volumes``; ``runs`` returns the running replicas by their assignments' ids."""
        self._volumes = volumes
        self._copies = copies
        self._runs = runs

    async def install(self, target: InstallTarget, staged: Staging) -> None:
        """Install the trees that ``target`` names.

        Raises:
            SwarmletError: Nothing was installed: a volume is in use, or a tree cannot be written.
            OSError: Likewise.
        """
        sources = [target.source]
        trees = await in_thread(lambda: [tree for tree, _ in trees_of(staged.listing(sources))])
        keys = [_key_of(tree, target) for tree in trees]
        self._refuse_used(keys)
        contents = await in_thread(partial(staged.contents, sources))
        copies: dict[Key, Stored] = {}
        async with contextlib.AsyncExitStack() as unfinished:
            for index, (key, tree) in enumerate(zip(keys, trees, strict=True)):
                entries = partial(_entries, staged, target.source, index)
                directory = Path(f"{staged.path}.{index}")
                unfinished.push_async_callback(asyncio.to_thread, _native.remove_tree, str(directory))
                name = await self._write(key, tree, entries, contents, directory)
                if name:
                    unfinished.push_async_callback(self._copies().remove, name)
                copies[key] = Stored(name, directory, tree.held)
            self._refuse_used(keys)
            unfinished.pop_all()
        await asyncio.shield(self._exchange(copies, target.used_ms))

    async def _write(
        self,
        key: Key,
        tree: Tree,
        entries: Callable[[], Iterator[Entry]],
        contents: Contents,
        directory: Path,
    ) -> str:
        """Write a tree into a new volume of the engine and return its name, or else into ``directory``."""
        if tree.in_engine:
            current = self._volumes.stored(key)
            return await self._copies().write(key, current.engine if current else "", entries, contents.of)
        await asyncio.to_thread(_native.remove_tree, str(directory))
        owner = None if os.geteuid() else _NO_USER
        await in_thread(lambda: write_directory(entries(), str(directory), contents.of, owner))
        return ""

    async def _exchange(self, copies: Mapping[Key, Stored], used_ms: int) -> None:
        earlier = [stored.engine for key in copies if (stored := self._volumes.stored(key)) and stored.engine]
        for key, copy in copies.items():
            await asyncio.to_thread(self._volumes.replace, key, copy, used_ms)
        for name in earlier:
            await self._copies().remove(name)

    def _refuse_used(self, keys: list[Key]) -> None:
        for key in keys:
            if any(user in self._runs() for user in self._volumes.users(key)):
                raise error("SWL-592", name=key[2], workload=key[0], replica=str(key[1]))


def _entries(staged: Staging, source: str, index: int) -> Iterator[Entry]:
    """Yield the entries of the tree with this number in a listing."""
    for _, entries in islice(trees_of(staged.listing([source])), index, index + 1):
        yield from entries


def _key_of(tree: Tree, target: InstallTarget) -> Key:
    path, _, name = tree.name.rpartition("/")
    found = (Kept(owner.workload, owner.replica, name) for owner in target.owners if owner.tree == path)
    for volume in plain(found, 0):
        return volume.key
    raise error("SWL-576", detail=f"{tree.name[:200]!r} is no volume of the application")
