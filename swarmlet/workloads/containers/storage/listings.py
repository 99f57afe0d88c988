"""Unpacks files and folders into a new volume, with the owners and modes that they have on their disk."""

from __future__ import annotations

import asyncio
import os
import posixpath
from collections.abc import Collection, Mapping

import msgspec

from swarmlet.model.folder_listing import MOST_ENTRIES, ROOT, Entries, Form, Listed
from swarmlet.model.spec import Access, File
from swarmlet.workloads.archives import refused
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.file_archive import archive_of_listed
from swarmlet.workloads.containers.storage.volumes import INSIDE, ask_engine, filling
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.resources.folder_merge import Use, for_users


async def listed_for(engine: Engine, contents: Contents, file: File, uses: Collection[Use]) -> Entries:
    """Return the entries of a file or folder, with owners and modes for its users.

    Raises:
        SwarmletError: ``SWL-523``: its listing is none; and as :meth:`Contents.get`.
    """
    access = file.access or Access()
    entries = {ROOT: Listed(Form.FILE, b"", (access.mode, access.uid, access.gid))}
    if file.listing:
        source = await contents.get(file.listing.digest, file.listing.size)
        try:
            entries = msgspec.msgpack.decode(await asyncio.to_thread(source.read_bytes), type=Entries)
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
            entries = {}
        if entries.get(ROOT, Listed(Form.OTHER)).form is not Form.FOLDER or len(entries) > MOST_ENTRIES + 1:
            raise refused(file, "the folder's file list is damaged")
    return await asyncio.to_thread(for_users, entries, uses, maps_root=(await engine.connect()).maps_root)


async def unpack_listed(  # noqa: PLR0913 - two tools, and what goes where
    engine: Engine,
    contents: Contents,
    volume: str,
    image: str,
    files: Mapping[File, Entries],
    *,
    empty: Mapping[str, bool] | None = None,
) -> None:
    """Unpack files at their paths in a volume, through a container of any ``image`` that never runs.

    ``empty`` has the paths of further entries without content, each with whether it is a folder.
    """
    sources = {file: await contents.get(file.digest, file.size) for file in files}
    rights = {
        posixpath.normpath(posixpath.join(file.path, os.fsdecode(path))): entry.rights
        for file, entries in files.items()
        for path, entry in entries.items()
        if entry.rights
    }
    _, uid, gid = rights.get(".", (0, 0, 0))
    # Docker skips the entry of the folder that it unpacks into; Podman reaches a volume by its own path only.
    target, below = (INSIDE, "") if engine.podman else ("/", INSIDE.strip("/"))
    feed = await archive_of_listed(sources, rights, empty or {}, below)
    async with filling(engine, volume, image, f"{uid}:{gid}") as helper:
        request = f"/containers/{helper}/archive?path={target}&copyUIDGID=false"
        await ask_engine(engine, "PUT", request, feed=feed)
        if engine.podman and (uid or gid):  # it gives a volume to root after the first archive
            await ask_engine(
                engine, "PUT", request, feed=await archive_of_listed({}, rights, {".": True}, below)
            )
