"""Brings the changes of a deployed folder into its volume (``resources/folder_merge.py`` decides)."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path

import msgspec
from msgspec.structs import replace

from swarmlet.model.digest import sha256
from swarmlet.model.folder_listing import Entries, Form, Found, Listed, is_alike
from swarmlet.model.spec import File, Volume
from swarmlet.transfer import tree_editor
from swarmlet.transfer.engine_volumes import Mount
from swarmlet.transfer.staging import unwritable
from swarmlet.transfer.threads import in_thread
from swarmlet.workloads.archives import READ_BYTES, Content, members
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.storage.listings import listed_for, unpack_listed
from swarmlet.workloads.containers.storage.volume_copies import own_directory, running_copier
from swarmlet.workloads.containers.storage.volumes import ask_engine
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.resources import folder_merge
from swarmlet.workloads.resources.folder_merge import Edit, Note, Use
from swarmlet.workloads.resources.volumes import FolderStart


class DeployedFolder:
    """One volume that follows a folder, at the start of one container."""

    def __init__(self, engine: Engine, contents: Contents, start: FolderStart) -> None:
        self._engine, self._contents, self._start = engine, contents, start

    async def settle(self) -> tuple[bytes, str]:
        """Bring what the owner has changed; return the new note, and the warning of conflicts."""
        start, volume = self._start, self._start.volume
        before = None if start.is_new else await asyncio.to_thread(folder_merge.read_note, start.note)
        note, overwrite = before or Note(), volume.overwrite or ""
        use = Use(start.owner, not volume.read_only, (volume.listing or start.archive).digest)
        overwrites = overwrite not in {"", *note.overwritten}
        # A restart changes nothing, since another service may have brought a later state. A version without
        # a listing changes something only when its workload goes back to it.
        workload = start.spec.one_off.of if start.spec.one_off else start.spec.name
        last = note.uses.get(workload, None if volume.listing else use)
        if last and start.spec.one_off:  # which takes no file from its service
            use = use._replace(user=last.user)
        if last == use and not overwrites:
            return start.note, folder_merge.warning_of(note, volume)
        is_latest = [other.digest for other in note.uses.values()][-1:] == [use.digest]
        note = note.used(workload, use, overwrite)
        wanted = await self._wanted(volume, note)
        if start.is_new:
            await unpack_listed(
                self._engine, self._contents, start.name, start.image, {start.archive: wanted}
            )
            note = replace(note, entries=wanted)
        elif overwrites or not is_latest or wanted != note.entries:
            if not note.entries and volume.earlier:
                entries = await self._unlisted(volume.earlier)
                note = replace(note, entries=entries, inherited=frozenset(entries))
            note = await self._merged(note, wanted, overwrites=overwrites)
        return msgspec.msgpack.encode(note), folder_merge.warning_of(note, volume)

    async def _wanted(self, volume: Volume, note: Note) -> Entries:
        if volume.listing:
            archive = replace(self._start.archive, listing=volume.listing)
            return await listed_for(self._engine, self._contents, archive, note.uses.values())
        return await self._unlisted(self._start.archive)

    async def _unlisted(self, archive: File) -> Entries:
        return await asyncio.to_thread(
            _entries_of, await self._contents.get(archive.digest, archive.size), archive
        )

    async def _merged(self, note: Note, wanted: Entries, *, overwrites: bool) -> Note:
        paths = await asyncio.to_thread(folder_merge.changed_paths, note, wanted, overwrites=overwrites)
        if not paths:
            return folder_merge.merged(note, wanted, folder_merge.Merge(), ())
        name, archive = self._start.name, self._start.archive
        source = await self._contents.get(archive.digest, archive.size)

        def work(examine: Callable[[bytes], Found], exchange: Callable[..., bool]) -> Note:
            found = {path: examine(path) for path in paths}
            is_old_copy = not note.entries and folder_merge.is_old_copy(wanted, found)
            if is_old_copy and not overwrites:
                return folder_merge.inherited(note, wanted, found)
            merge = folder_merge.merge(note, wanted, found, overwrites=overwrites)
            edits = _with_data(merge.edits, source, archive)
            failed = [edit for edit, data in edits if data is None or not exchange(*edit, data)]
            before = replace(note, inherited=frozenset(wanted)) if is_old_copy else note
            return folder_merge.merged(before, wanted, merge, failed)

        if place := await own_directory(
            self._engine, await ask_engine(self._engine, "GET", f"/volumes/{name}") or {}
        ):
            # An agent that may not write there leaves the rest to a copier, which takes seconds to start.
            with contextlib.suppress(OSError):
                return await in_thread(
                    partial(work, partial(tree_editor.examine, place), partial(tree_editor.exchange, place))
                )
        async with running_copier(
            self._engine, f"{name}-editing", [Mount("volume", name)], writes=True
        ) as copier:
            try:
                return await in_thread(
                    partial(work, partial(copier.examine, 0), partial(copier.exchange, 0)), copier.abort
                )
            except OSError as failure:
                raise unwritable(f"the volume {self._start.volume.name}", failure) from failure


def _with_data(
    edits: Sequence[Edit], source: Path, archive: File
) -> Iterator[tuple[Edit, Iterator[bytes] | None]]:
    """Yield each edit with its data, ``None`` if the archive lacks it; files come last, as they are read."""
    files = {
        one.path: one
        for one in edits
        if one.new and one.new.form is Form.FILE and not is_alike(one.old, one.new)
    }
    yield from ((edit, iter(())) for edit in edits if edit.path not in files)
    for member in members(source, archive) if files else ():
        if member.content and (edit := files.pop(os.fsencode(member.path), None)):
            yield edit, _pieces(member.content)
    yield from ((edit, None) for edit in files.values())


def _pieces(content: Content) -> Iterator[bytes]:
    return iter(partial(content.read, READ_BYTES), b"")


def _entries_of(source: Path, archive: File) -> Entries:
    """Return the entries of a folder that ``32b09f17`` deployed, which made no listings."""
    entries = {b"": Listed(Form.FOLDER)}
    for member in members(source, archive):
        entry = Listed(Form.FOLDER if member.info.isdir() else Form.LINK, os.fsencode(member.info.linkname))
        if member.content:
            digest = sha256()
            for piece in _pieces(member.content):
                digest.update(piece)
            entry = Listed(Form.FILE, digest.digest())
        entries[os.fsencode(member.path)] = entry
    return entries
