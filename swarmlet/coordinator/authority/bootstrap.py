"""Founds a cluster: its certificate authority, its keys, its database. Has no rules of its own.

The first command of the database is written last. Until it is on disk there is no cluster, and founding can
be repeated: the remains of an interrupted attempt are used or replaced.
"""

from __future__ import annotations

import asyncio
import secrets
from pathlib import Path

from swarmlet._native import NativeError, SigningKey
from swarmlet.clock import Clock
from swarmlet.coordinator.authority.ca import Authority
from swarmlet.coordinator.authority.files import AuthorityFiles
from swarmlet.coordinator.host import lock
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import InitCluster
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.errors import Code, error, from_native, usage_error
from swarmlet.model import coordinator_paths
from swarmlet.model.records import ClusterRecord
from swarmlet.system import directories, permissions
from swarmlet.tokens.durations import instant

#: The longest cluster name, in characters; a token carries it.
MOST_NAME = 63
#: Earliest valid founding time: 2020, in Unix milliseconds.
_EARLIEST_MS = 1_577_836_800_000


def init_cluster(directory: Path, name: str, clock: Clock) -> ClusterRecord:
    """Found a cluster in ``directory``, which is created if it is missing.

    Args:
        directory: The coordinator's directory for all data; only its owner may enter it.
        name: The name shown to users: 1 to 63 bytes of printable text, as tokens carry it.
        clock: The coordinator's clock.

    Raises:
        SwarmletError: ``SWL-600`` when there is a cluster, ``SWL-400`` for an invalid name, ``SWL-614`` for a
            clock that was never set, ``SWL-315`` when keys cannot be stored there, ``SWL-301`` or ``SWL-302``
            when the disk cannot be written, ``SWL-306`` when a coordinator runs there.
    """
    if not (name and name.isprintable() and len(name.encode()) <= MOST_NAME and name == name.strip()):
        detail = f"{name[:80]!r} is not a valid cluster name"
        raise usage_error(detail, f"--name of 1 to {MOST_NAME} bytes of printable text")
    if clock.wall_ms() < _EARLIEST_MS:
        raise error(Code.CLOCK_UNSET, at=instant(clock.wall_ms() // 1000))
    directories.make(str(directory))
    directories.check_writable(str(directory))
    with lock.locked(directory):
        return asyncio.run(_found(directory, name, clock))


async def _found(directory: Path, name: str, clock: Clock) -> ClusterRecord:
    async with await Store.open(directory / coordinator_paths.DATABASE, clock) as store:
        if await store.read(queries.cluster) is not None:
            raise error(Code.CLUSTER_EXISTS, path=str(directory))
        now_ms = clock.wall_ms()
        files = authority_files(directory)
        authority = _open_or_found(files, now_ms)
        files.data_keys(make=True)
        key = signing_key(directory)
        await store.apply(
            InitCluster(
                at_ms=now_ms,
                actor="coordinator",
                cluster_id=authority.cluster_id,
                name=name,
                root=authority.root,
                intermediate=authority.intermediate,
                token_kid=key.kid,
                token_key=key.public_key,
                keeps_apps=True,
            )
        )
        founded = await store.read(queries.cluster)
    if founded is None:
        raise error(Code.INTERNAL, detail="the newly created cluster is missing from the database")
    return founded


def authority_files(directory: Path) -> AuthorityFiles:
    """Return the files of the authority of the cluster in ``directory``."""
    return AuthorityFiles(directory / "ca", directory / "secrets" / "kek")


def _open_or_found(files: AuthorityFiles, now_ms: int) -> Authority:
    return files.open() if files.exists() else files.found(secrets.token_hex(16), now_ms)


def signing_key(directory: Path) -> SigningKey:
    """Return the key that signs tokens; create it if it is missing.

    Raises:
        SwarmletError: ``SWL-610``, ``SWL-611`` or ``SWL-612`` if the key cannot be used.
    """
    path = str(directory / coordinator_paths.TOKEN_KEY)
    try:
        return SigningKey.load_or_create(path)
    except NativeError as failure:
        kind, detail = failure.args
        refusal = from_native(kind, detail, path=path)
        raise (
            refusal.code == Code.KEY_PERMISSIONS and permissions.unfit(str(directory))
        ) or refusal from None
