"""Decides how ``swarmlet share`` changes the list of shared folders. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from itertools import count

from swarmlet.config import parse
from swarmlet.errors import usage_error
from swarmlet.model.devices import NAME
from swarmlet.model.folders import MOST, ListedFolder, share_command

_LONGEST = 28


def with_folder(
    kept: Sequence[ListedFolder], fixed: Sequence[ListedFolder], wanted: ListedFolder
) -> list[ListedFolder]:
    """Return the stored folders with one more. Without a name it keeps its own, or gets a free one.

    Args:
        kept: The folders that the command has stored.
        fixed: Those of ``SWARM_FOLDERS``, which the command cannot change.
        wanted: The new one.

    Raises:
        SwarmletError: ``SWL-400``: its name means another folder, it cannot be shared, or there are too many.
    """
    every = {folder.name: folder for folder in (*kept, *fixed)}
    same = (folder.name for folder in (*fixed, *kept) if folder.path == wanted.path)
    wanted = wanted._replace(name=wanted.name or next(same, "") or _free_name(wanted.path, every))
    _check(wanted)
    if (other := every.get(wanted.name, wanted)).path != wanted.path:
        hint = f"to get an unused name automatically, run:  {share_command(wanted.path)}"
        raise usage_error(f"the name {wanted.name} is already used for {other.path}", hint)
    if other != wanted and other in fixed:
        raise usage_error(
            f"SWARM_FOLDERS already contains {other}",
            "remove the folder from SWARM_FOLDERS, and restart the agent",
        )
    if len({*every, wanted.name}) > MOST:
        raise usage_error(f"a node can share at most {MOST} folders", "swarmlet unshare NAME")
    return [*(folder for folder in kept if folder.name != wanted.name), wanted]


def _check(folder: ListedFolder) -> None:
    if "," in folder.path:
        raise usage_error(
            f"the path {folder.path} contains a comma", "rename the folder, or share a symbolic link to it"
        )
    try:
        parse.folders().read(str(folder))
    except parse.NotAcceptedError as fault:
        raise usage_error(fault.hint, "swarmlet share --help") from None


def _free_name(path: str, taken: Collection[str]) -> str:
    """Return ``config`` for ``/srv/tv/config``; if that is taken ``tv-config``, and at last a number too."""
    parts = [
        word for part in path.split("/") if (word := re.sub(r"[^a-z0-9]+", "-", part.lower()).strip("-"))
    ]
    endings = ("-".join(parts[-size:])[-_LONGEST:].strip("-") for size in (1, 2, 3))
    names = [name for name in endings if re.match(NAME, name)] or ["files"]
    numbered = (f"{names[0]}-{number}" for number in count(2))
    return next(name for group in (names, numbered) for name in group if name not in taken)
