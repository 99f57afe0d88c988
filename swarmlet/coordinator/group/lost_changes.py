"""Makes a database safe to use although it may lack the cluster's last changes."""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

from swarmlet.clock import Clock
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.authority.restores import read_restores
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import MarkRestored
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.model import coordinator_paths


class Withdrawn(NamedTuple):
    """The number of join tokens that were revoked, and the names of the users that are suspended."""

    revoked: int = 0
    suspended: tuple[str, ...] = ()


async def mark_restored(directory: Path, clock: Clock, *, keep_access: bool) -> Withdrawn:
    """Record in a stopped coordinator's database that later versions and revocations may be missing."""
    own, keys = read_restores(directory).own, Keys.open(directory).data
    async with await Store.open(directory / coordinator_paths.DATABASE, clock, keys) as store:
        # The time stays that of the data: the next start judges this machine's clock by the last record.
        at_ms, number = await store.read(queries.recorded_ms), own.number if own else 0
        result = await store.apply(
            MarkRestored(at_ms=at_ms, actor=ACTOR, number=number, keep_access=keep_access)
        )
        people = await store.read(queries.people)
    return Withdrawn(len(result.tokens), tuple(person.name for person in people if person.suspended))
