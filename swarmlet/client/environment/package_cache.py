"""Remembers the wheels that pip chose for pinned requirements, so that a second run needs no index.

A choice has names and digests; its files are those that the cluster keeps. The wheels that were packed from
installed files are kept too.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable
from pathlib import Path
from typing import Final

import msgspec

from swarmlet.client.api import Api
from swarmlet.model.digest import sha256_hex
from swarmlet.model.workload_requests import PackagesRequest
from swarmlet.system import portable

#: Entries that stay; those that were used longest ago go.
_MOST: Final = 1000


class Choice(msgspec.Struct, frozen=True):
    """The packages for all nodes, their top-level modules, and why some may differ from those here."""

    bundles: tuple[PackagesRequest, ...]
    modules: frozenset[str]
    doubts: dict[str, str]


def key_of(*inputs: object) -> str:
    """Return the name of the entry for all that the choice depends on."""
    return sha256_hex(msgspec.json.encode(inputs))


def load(api: Api, key: str) -> Choice | None:
    """Return the choice of an entry, if the cluster still has all of its files."""
    try:
        choice = msgspec.json.decode((_folder() / key).read_bytes(), type=Choice)
        os.utime(_folder() / key)
    except (OSError, msgspec.MsgspecError):
        return None
    digests = {file.digest for bundle in choice.bundles for file in bundle.files}
    return choice if all(api.deployments.content(digest).whole for digest in digests) else None


def store(key: str, choice: Choice) -> None:
    """Write an entry, if the disk lets it; one that is cut off counts as missing."""
    with contextlib.suppress(OSError):
        _make_room()
        (_folder() / key).write_bytes(msgspec.json.encode(choice))


def wheel(key: str, name: str, write: Callable[[Path], None]) -> Path | None:
    """Return the wheel of an entry, which ``write`` makes if it is missing; ``None`` if the disk refuses."""
    import tempfile  # noqa: PLC0415 - for packages alone

    path = _folder() / key / name
    try:
        if not path.is_file():
            _make_room()
            with tempfile.TemporaryDirectory(dir=_folder()) as own:
                write(new := Path(own, name))
                with new.open("rb+") as file:
                    os.fsync(file.fileno())
                path.parent.mkdir(exist_ok=True)
                new.replace(path)
        os.utime(path.parent)
    except OSError:
        return None
    return path


def has_wheel(requirement: str) -> bool:
    """Return whether a requirement names a wheel of this cache, whose path stands for its content."""
    return f" @ {_folder().as_uri()}/" in requirement


def _make_room() -> None:
    import shutil  # noqa: PLC0415 - as above

    _folder().mkdir(parents=True, exist_ok=True, mode=0o700)
    entries = [*_folder().iterdir()]
    for entry in sorted(entries, key=os.path.getmtime)[:-_MOST] if len(entries) > _MOST else ():
        if entry.is_dir():
            shutil.rmtree(entry)
        else:
            entry.unlink()


def _folder() -> Path:
    return Path(portable.cache_home(), "stratoswarm", "packages").absolute()
