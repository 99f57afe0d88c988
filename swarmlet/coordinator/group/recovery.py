"""Lets a coordinator continue alone after most of the others are lost for good, or after it was outranked."""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.clock import Clock
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.authority.restores import raise_number, read_restores
from swarmlet.coordinator.group.group_store import open_group
from swarmlet.coordinator.group.identity import be_alone, machine_name, read_own
from swarmlet.coordinator.group.leadership import Leadership
from swarmlet.coordinator.group.lost_changes import Withdrawn, mark_restored
from swarmlet.coordinator.host import lock
from swarmlet.coordinator.host.exit_reason import forget_end
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.applied_entry import last_applied, write_applied
from swarmlet.coordinator.store.connection import open_reader, open_writer, translated
from swarmlet.errors import Code, error
from swarmlet.model import coordinator_paths
from swarmlet.model.restores import Restore

#: Seconds in which a group of one applies its log, unless the log's last entries name other members.
_PATIENCE_S: Final = 10.0


class Left(NamedTuple):
    """The data of a coordinator: its newest record, the time of that record, and the other coordinators.

    ``outranked_by`` is the restore elsewhere that has ended this coordinator, if there is one.
    """

    cluster: str
    record: int
    recorded_ms: int
    others: tuple[str, ...]
    outranked_by: Restore | None


def summary_of(directory: Path) -> Left:
    """Return a summary of the coordinator's data in ``directory``.

    Raises:
        SwarmletError: ``SWL-601`` if there is no cluster, ``SWL-725`` if there never were other coordinators.
    """
    path = directory / coordinator_paths.DATABASE
    if not path.exists():
        raise error(Code.CLUSTER_MISSING, path=str(directory))
    identity, outranked_by = read_own(directory), read_restores(directory).outranked_by
    if identity is None and outranked_by is None:
        raise error(Code.NO_OTHER_COORDINATORS)
    with contextlib.closing(open_reader(path)) as db, translated(path):
        snapshot = queries.snapshot(db)
        record = queries.head(db).seq
        other_names = tuple(
            coordinator.name
            for coordinator in queries.coordinators(db)
            if identity is not None and coordinator.number != identity.number
        )
    name = "" if snapshot.cluster is None else snapshot.cluster.name
    return Left(name, record, snapshot.recorded_ms, other_names, outranked_by)


def go_on_alone(directory: Path, clock: Clock, copied_node: str, *, keep_access: bool) -> Withdrawn:
    """Make the coordinator in ``directory`` the only one, with all entries that it ever received.

    It outranks all others from then on. After an interruption it is either in its group as before, or alone.
    ``copied_node`` is the uid of this machine's node if that has a copy elsewhere, which then must end.
    The others may have had later changes, so access is withdrawn as in a restore, unless ``keep_access``.

    Raises:
        SwarmletError: ``SWL-306`` if the coordinator runs; other errors if its files cannot be used.
    """
    with lock.locked(directory):
        identity = read_own(directory)
        if identity is not None:
            path = directory / coordinator_paths.DATABASE
            with contextlib.closing(open_writer(path)) as db, translated(path):
                applied = last_applied(db)
                if applied is not None:
                    write_applied(db, applied._replace(voters=(identity.number,), standbys=()))
            asyncio.run(_apply_all(directory, clock))
        raise_number(directory, clock.wall_ms(), machine_name(), copied_node)
        withdrawn = asyncio.run(mark_restored(directory, clock, keep_access=keep_access))
        be_alone(directory)
        forget_end(directory)
    return withdrawn


async def _apply_all(directory: Path, clock: Clock) -> None:
    """Apply all entries of the log: the others may have confirmed them, and cannot be asked any more."""
    leadership = Leadership()
    store, _, _ = await open_group(directory, clock, Keys.open(directory).data, leadership.listener())
    async with store:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_PATIENCE_S):
                await leadership.until(lambda role: role.serves)
