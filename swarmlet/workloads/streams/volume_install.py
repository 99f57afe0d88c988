"""Makes received trees the volumes of this node: all are written beside the present ones, then exchanged."""

from __future__ import annotations

import asyncio
import contextlib
import os
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet import _native
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.link.stream_targets import CopiedFolder, FoldersCopied, Installed, InstallTarget, Owner
from swarmlet.model.names import few
from swarmlet.model.spec import Folder
from swarmlet.model.text import printable
from swarmlet.model.volumes import Kept, Key, Verified, plain
from swarmlet.transfer.listing import trees_of
from swarmlet.transfer.listing_changes import Changes, Stale
from swarmlet.transfer.messages import Entry, Tree
from swarmlet.transfer.staging import Contents, Staging
from swarmlet.transfer.threads import in_thread
from swarmlet.transfer.tree_merge import Overlaid
from swarmlet.transfer.tree_reader import Item
from swarmlet.transfer.tree_writer import write_directory
from swarmlet.workloads.containers.storage.volume_copies import Incoming, VolumeCopies
from swarmlet.workloads.driver_protocol import Run
from swarmlet.workloads.persistence import unfinished_copies
from swarmlet.workloads.resources.folder_merge import restored_note
from swarmlet.workloads.resources.volumes import Stored, Volumes
from swarmlet.workloads.streams.folder_notes import without_note

#: The owner of a process's volume until a replica gets it: no account has this number.
_NO_USER: Final = 65533
#: The most losses that a refusal names.
_SHOWN: Final = 5


class Written(NamedTuple):
    """Trees that are written beside the volumes that they replace; closing ``unfinished`` removes them."""

    trees: Sequence[Tree]
    copies: Mapping[Key, Stored]
    notes: Mapping[Key, bytearray]
    losses: tuple[str, ...]
    unfinished: contextlib.AsyncExitStack


class Source(NamedTuple):
    """Where the trees are: their directory, their listing, their content, and what to do after the last."""

    path: str
    listing: Callable[[], Iterable[Tree | Entry]]
    contents: Contents
    on_read: Callable[[], None] = lambda: None


class Installer:
    """Installs volumes on this node."""

    def __init__(
        self,
        volumes: Volumes,
        copies: Callable[[], VolumeCopies],
        runs: Callable[[], Mapping[str, Run]],
        find_folder: Callable[[Folder], str],
    ) -> None:
        """Install into ``volumes``; ``runs`` returns the running replicas by their assignments' ids.

        ``find_folder`` returns the path of a host folder, or refuses it; it blocks on the disk.
        """
        self._find_folder = find_folder
        self._volumes = volumes
        self._copies = copies
        self._runs = runs

    async def install(self, target: InstallTarget, staged: Staging) -> Installed:
        """Install the trees that ``target`` names.

        Raises:
            SwarmletError: No volume was replaced: one is in use, a tree cannot be written, or a copy that has
                to be exact is not. Host folders are written one after another, before the exchange.
            OSError: Likewise.
        """
        listing = partial(staged.listing, [target.source])
        trees = await in_thread(lambda: [tree for tree, _ in trees_of(listing())])
        self._refuse_used([_key_of(tree, target.owners) for tree in trees])
        source = Source(staged.path, listing, await in_thread(partial(staged.contents, [target.source])))
        by_tree = {f"{owner.tree}/{owner.only}": owner.folder for owner in target.owners if owner.folder}
        written = await self.write(
            [tree for tree in trees if tree.name not in by_tree], target.owners, source
        )
        results = {}
        async with contextlib.AsyncExitStack() as unfinished:
            unfinished.push_async_callback(written.unfinished.aclose)
            for tree in (tree for tree in trees if tree.name in by_tree):
                folder = by_tree[tree.name].folder
                results[folder.host_path or folder.name] = await self._overlay(
                    tree, by_tree[tree.name], source, target
                )
            unfinished.pop_all()
        losses = await self.put_in_place(written, target)
        losses += tuple(f"{loss} in {name}" for name, result in results.items() for loss in result.losses)
        extras = {name: result.extras for name, result in results.items() if result.extras}
        return Installed(self._volumes.kept(), losses, extras)

    async def _overlay(
        self, tree: Tree, copied: CopiedFolder, source: Source, target: InstallTarget
    ) -> Overlaid:
        """Write a tree over its host folder, and record that all of its users have their data there."""
        key, path = _key_of(tree, target.owners), await asyncio.to_thread(self._find_folder, copied.folder)
        result = await self._copies().overlay(
            key, path, _items(source, tree, bytearray(), is_last=False), copied
        )
        if names := few([printable(one.decode(errors="replace"), 80) for one in result.conflicts], 5):
            option = f"--clean {shlex.quote(copied.folder.host_path or copied.folder.name)}"
            hint = (
                f"to delete what the backup lacks, add  {option}"
                if copied.replaces
                else "to overwrite it, add  --replace"
            )
            raise invalid_request(f"{path} differs from the backup in {names}", hint)
        for user in ((one.workload, one.replica, one.only) for one in target.owners if one.only == key[2]):
            await asyncio.to_thread(self._volumes.note_folder, user, copied.folder.name, target.used_ms)
            await asyncio.to_thread(self._volumes.mark, user, target.backed_up_ms, Verified())
        return result

    async def write(self, trees: Sequence[Tree], owners: Sequence[Owner], source: Source) -> Written:
        """Write trees beside the present volumes, which may be in use; raise as :meth:`install`."""
        keys = [_key_of(tree, owners) for tree in trees]
        copies: dict[Key, Stored] = {}
        in_engine: dict[Key, Incoming] = {}
        losses: dict[Key, tuple[str, ...]] = {}
        notes = {key: bytearray() for key in keys}
        last = max(range(len(trees)), key=lambda index: (trees[index].in_engine, index), default=0)
        async with contextlib.AsyncExitStack() as unfinished:
            for index, (key, tree) in enumerate(zip(keys, trees, strict=True)):
                items = partial(_items, source, tree, notes[key], is_last=index == last)
                copies[key] = Stored("", Path(f"{source.path}.{index}"), tree.held)
                if tree.in_engine:
                    in_engine[key] = Incoming(self._volumes.engine_name(key), items)
                    continue
                directory = str(copies[key].directory)
                await asyncio.to_thread(_native.remove_tree, directory)
                unfinished.push_async_callback(asyncio.to_thread, _native.remove_tree, directory)
                losses[key] = await in_thread(partial(_write_directory, items(), copies[key].directory))
            for key, copied in (await self._copies().write(in_engine) if in_engine else {}).items():
                unfinished.push_async_callback(self._copies().remove, copied.name)
                copies[key], losses[key] = copies[key]._replace(engine=copied.name), copied.losses
            lost = tuple(f"{loss} in {key[0]}/{key[2]}" for key in keys for loss in losses[key])
            return Written(trees, copies, notes, lost, unfinished.pop_all())

    async def update(self, written: Written, changes: Sequence[Changes], staged: Staging) -> bool:
        """Write the changes of each tree into its written copy; return whether all copies are exact now.

        Raises:
            SwarmletError: A change cannot be written.
            OSError: Likewise.
        """
        contents, in_engine = staged.contents_so_far(), dict[Key, Incoming]()
        for (key, copy), (stale, entries) in zip(written.copies.items(), changes, strict=True):
            items = partial(_with_content, entries, contents, written.notes[key])
            if copy.engine and not await self._copies().has(copy.engine):
                return False
            if not entries:
                continue
            if copy.engine:
                in_engine[key] = Incoming(copy.engine, items, stale)
            elif await in_thread(partial(_write_directory, items(), copy.directory, stale)):
                return False
        return not (in_engine and await self._copies().update(in_engine))

    async def put_in_place(self, written: Written, target: InstallTarget) -> tuple[str, ...]:
        """Exchange the present volumes for written ones, or else remove these; else as :meth:`install`."""
        async with written.unfinished as unfinished:
            keys = [_key_of(tree, target.owners) for tree in written.trees]
            if keys != [*written.copies]:
                raise error(
                    Code.TRANSFER_FAILED, detail="the app changed while its volumes were being copied"
                )
            if written.losses and target.exact:
                raise error(Code.COPY_NOT_EXACT, losses="; ".join(written.losses[:_SHOWN]))
            self._refuse_used(keys)
            unfinished.pop_all()
        await asyncio.shield(self._exchange(written.copies, written.notes, target))
        return written.losses

    async def _exchange(
        self, copies: Mapping[Key, Stored], notes: Mapping[Key, bytearray], target: InstallTarget
    ) -> None:
        earlier = {
            key: stored.engine
            for key in copies
            if (stored := self._volumes.stored(key)) and stored.engine not in {"", copies[key].engine}
        }
        for key, copy in copies.items():
            note = restored_note(bytes(notes[key]), await asyncio.to_thread(self._volumes.deployed, key))
            await asyncio.to_thread(self._volumes.replace, key, copy, target.used_ms, note)
            with contextlib.suppress(OSError, SwarmletError):  # the exchange must go on
                if copy.engine:
                    await self._copies().keep(copy.engine)
                if key in earlier:
                    await self._copies().note_spare(earlier[key])
        for copy in copies.values():  # the application waits to start
            with contextlib.suppress(FileNotFoundError):
                await asyncio.to_thread(unfinished_copies.remove_later, str(copy.directory))
        for volume in self._volumes.kept():
            # A later time stays: a backup that came due by going back would push an old one out.
            if volume.key in copies and volume.backed_up_ms < target.backed_up_ms:
                await asyncio.to_thread(self._volumes.mark, volume.key, target.backed_up_ms, Verified())
        for name in earlier.values():
            await self._copies().remove(name)

    async def copy_into(self, folders: Mapping[Key, str]) -> FoldersCopied:
        """Copy volumes of containers into the folders with these paths; raise as :meth:`install`."""
        self._refuse_used([*folders])
        for volume in self._volumes.kept():
            if volume.lost and volume.key in folders:
                raise error(Code.TRANSFER_FAILED, detail=f"{volume.workload}/{volume.name} is lost")
        stored = {path: self._volumes.stored(key) for key, path in folders.items()}
        paths = {one.engine: path for path, one in stored.items() if one and one.engine}
        if not paths:  # no container has started with them
            return FoldersCopied()
        merged = await self._copies().merge(paths)
        conflicts = zip(paths.values(), merged.conflicts, strict=True)
        losses = zip(paths.values(), merged.losses, strict=False)
        return FoldersCopied(
            {
                path: tuple(one.decode(errors="replace") for one in names)
                for path, names in conflicts
                if names
            },
            tuple(f"{loss} in {path}" for path, own in losses for loss in own),
        )

    async def remove_left(self, spare: Iterable[str]) -> None:
        """Remove the volumes of the engine that an earlier agent has noted as spare, except those in use."""
        stored = (self._volumes.stored(volume.key) for volume in self._volumes.kept())
        used = {one.engine for one in stored if one}
        for name in sorted(spare):  # the first one names the copier of all
            await (self._copies().keep(name) if name in used else self._copies().remove_left(name))

    def _refuse_used(self, keys: list[Key]) -> None:
        for key in keys:
            if any(user in self._runs() for user in self._volumes.users(key)):
                raise error(Code.VOLUME_IN_USE, name=key[2], workload=key[0], replica=str(key[1]))


def _items(source: Source, wanted: Tree, note: bytearray, *, is_last: bool) -> Iterator[Item]:
    """Yield the entries of a tree; ``note`` gets its note."""
    entries = next((entries for tree, entries in trees_of(source.listing()) if tree == wanted), None)
    if entries is None:
        raise error(Code.TRANSFER_FAILED, detail=f"{wanted.name[:200]!r} was not received")
    yield from _with_content(entries, source.contents, note)
    if is_last:
        source.on_read()


def _with_content(entries: Iterable[Entry], contents: Contents, note: bytearray) -> Iterator[Item]:
    return without_note((Item(entry, partial(contents.of, entry)) for entry in entries), note)


def _write_directory(items: Iterable[Item], directory: Path, stale: Stale | None = None) -> tuple[str, ...]:
    return write_directory(items, str(directory), os.geteuid() or _NO_USER, stale)


def _key_of(tree: Tree, owners: Iterable[Owner]) -> Key:
    path, _, name = tree.name.rpartition("/")
    fitting = (owner for owner in owners if owner.tree == path and owner.only in {"", name})
    owner = max(fitting, key=lambda one: one.only, default=None)
    for volume in plain([Kept(owner.workload, owner.replica, name)] if owner else (), 0):
        return volume.key
    raise error(Code.TRANSFER_FAILED, detail=f"{tree.name[:200]!r} is not a volume of the app")
