"""Checks a path that a container mounts in place, before each of its starts."""

from __future__ import annotations

import asyncio
import os
from functools import partial

from swarmlet.model.digest import sha256_hex
from swarmlet.model.folder_listing import Form
from swarmlet.system.in_place_permits import project_of, why_refused
from swarmlet.workloads.containers.engine import Engine


async def why_unmounted(source: str, data_dir: str, engine: Engine, replica: str) -> str:
    """Return why a replica does not get a path of this machine; empty if it does."""
    project = await asyncio.to_thread(project_of, source, data_dir)
    if not project:
        return "no user on this machine has allowed mounting this path"
    if why := await asyncio.to_thread(why_refused, source, project, data_dir):
        return why
    is_plain = await asyncio.to_thread(_is_plain, source, project)
    if is_plain is None:
        is_plain = await _is_plain_in_engine(source, project, engine, replica)
    return "" if is_plain else "the path is missing, or was replaced by a link or a special file"


def _is_plain(source: str, project: str) -> bool | None:
    """Return whether a file or folder is there and behind no link; ``None`` if this agent cannot see it."""
    try:
        is_real = os.path.realpath(source, strict=True) == source
    except OSError as failure:
        is_hidden = isinstance(failure, PermissionError) or not os.path.lexists(project)
        return None if is_hidden and os.path.realpath(source) == source else False
    return is_real and (os.path.isdir(source) or os.path.isfile(source))  # noqa: PTH112, PTH113 - never raise


async def _is_plain_in_engine(source: str, project: str, engine: Engine, replica: str) -> bool:
    """Look from a container: a unit of systemd hides the homes from its agent."""
    # ruff: noqa: PLC0415 - few agents need a copier
    from swarmlet.transfer.engine_volumes import Mount
    from swarmlet.transfer.threads import in_thread
    from swarmlet.workloads.containers.storage.volume_copies import running_copier

    name, path = (
        f"swarmlet-looking-{sha256_hex(replica.encode())[:24]}",
        source.removeprefix(project).lstrip("/"),
    )
    async with running_copier(engine, name, [Mount("bind", project)], writes=False) as copier:
        try:
            entry, _ = await in_thread(partial(copier.examine, 0, os.fsencode(path)), copier.abort)
        except OSError:
            return False
    return entry is not None and entry.form in {Form.FILE, Form.FOLDER}
