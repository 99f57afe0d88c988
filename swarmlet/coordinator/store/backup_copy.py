"""Copies the database for a backup, and checks the one in a backup."""

from __future__ import annotations

import contextlib
import errno
import os
import sqlite3
from pathlib import Path

from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.store import node_updates, queries
from swarmlet.coordinator.store.connection import is_full, open_reader, translate, translated
from swarmlet.coordinator.store.encryption_migration import open_sealed
from swarmlet.model.offsite import is_offsite
from swarmlet.model.records import ClusterRecord
from swarmlet.model.volumes import Kept
from swarmlet.model.workload import content_of


def copy_database(source: Path, target: Path) -> None:
    """Write a consistent copy of the database to ``target``, also while a coordinator writes to it.

    ``VACUUM INTO`` reads in one transaction, so that no write restarts it; the write-ahead log grows only by
    the writes during the copy.

    Args:
        source: The cluster's database.
        target: The new file, which must not exist; it is not synced.

    Raises:
        SwarmletError: The database cannot be read; see :func:`~.connection.open_reader`.
        OSError: The copy cannot be written.
    """
    os.close(os.open(target, os.O_CREAT | os.O_EXCL | os.O_WRONLY | os.O_CLOEXEC, 0o600))
    with contextlib.closing(open_reader(source)) as db:
        try:
            db.execute("PRAGMA synchronous = OFF")
            db.execute("VACUUM INTO ?", (str(target),))
        except sqlite3.Error as failure:
            if is_full(failure, target):
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(target)) from None
            raise translate(failure, source) from failure


def needed_content(path: Path) -> frozenset[str]:
    """Return the digests of all files that workloads, images and the update of nodes in a copy need."""
    with contextlib.closing(open_reader(path)) as db, translated(path):
        specs = [record.spec for record in queries.workloads(db)] + [
            record.spec for record in queries.versions(db)
        ]
        images = (record.content for record in queries.images(db))
        return frozenset().union(*map(content_of, specs), *images, node_updates.content(db))


def volumes_on(path: Path, node_uid: str) -> list[Kept]:
    """Return the volumes that a node has according to a copy, but for the cache of the off-site copies."""
    with contextlib.closing(open_reader(path)) as db, translated(path):
        caches = {row.spec.name for row in queries.workloads(db) if is_offsite(row.spec)}
        node = queries.node(db, node_uid)
        return [one for one in (node and node.profile.volumes) or () if one.workload not in caches]


def cluster_in(path: Path, keys: DataKeys) -> ClusterRecord | None:
    """Open a copy like at a coordinator's start, and return its cluster.

    Environments that an earlier version stored in plain text are sealed and wiped, whatever its size.

    Raises:
        SwarmletError: ``SWL-602`` for a damaged copy, ``SWL-609`` for one of a newer version, ``SWL-611`` for
            keys of another cluster, ``SWL-301`` or ``SWL-302`` when the disk cannot be written.
    """
    with contextlib.closing(open_sealed(path, keys, most_bytes=None)) as db, translated(path):
        return queries.cluster(db)
