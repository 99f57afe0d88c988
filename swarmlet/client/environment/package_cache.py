"""Remembers the wheels that pip chose for pinned requirements, so that a second run needs no index.

The cache has names and digests; the files are those that the cluster keeps.
"""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import Final

import msgspec

from swarmlet.client.api import Api
from swarmlet.model.digest import sha256_hex
from swarmlet.model.workload_requests import PackagesRequest
from swarmlet.system import portable

#: Entries that stay; the oldest ones go.
_MOST: Final = 200

Bundles = tuple[PackagesRequest, ...]


def key_of(*inputs: object) -> str:
    """Return the name of the entry for all that the choice depends on."""
    return sha256_hex(msgspec.json.encode(inputs))


def load(api: Api, key: str) -> Bundles | None:
    """Return the packages of an entry, if the cluster still has all of their files."""
    try:
        bundles = msgspec.json.decode((_folder() / key).read_bytes(), type=Bundles)
    except (OSError, msgspec.MsgspecError):
        return None
    digests = {file.digest for bundle in bundles for file in bundle.files}
    return bundles if all(api.deployments.content(digest).whole for digest in digests) else None


def store(key: str, bundles: Bundles) -> None:
    """Write an entry, if the disk lets it; one that is cut off counts as missing."""
    with contextlib.suppress(OSError):
        _folder().mkdir(parents=True, exist_ok=True, mode=0o700)
        (_folder() / key).write_bytes(msgspec.json.encode(bundles))
        for entry in sorted(_folder().iterdir(), key=os.path.getmtime)[:-_MOST]:
            entry.unlink()


def _folder() -> Path:
    return Path(portable.cache_home(), "stratoswarm", "packages")
