"""The replicas of this node, with the indexes that are read after every change."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from swarmlet.model.spec import Secret
from swarmlet.model.workload import Assignment, content_of
from swarmlet.workloads.lifecycle.replica import Key, Phase, Replica


class Held(dict[Key, Replica]):
    """Every replica in the journal; only :meth:`put` and :meth:`drop` change it."""

    def __init__(self) -> None:
        super().__init__()
        #: The replicas of each workload, by its id.
        self.of_workload: dict[str, dict[Key, None]] = {}
        #: Waiting replicas, in the order in which they began to wait.
        self.waiting: dict[Key, None] = {}
        #: Stopping replicas that wait for their signal.
        self.outlasting: set[Key] = set()
        #: Returns further assignments that may start soon (``workloads/switches.py``).
        self.list_spared: Callable[[], Iterable[Assignment]] = tuple

    def put(self, replica: Replica) -> None:
        """Add or replace a replica."""
        key = replica.key
        if key not in self:
            self.of_workload.setdefault(replica.assignment.workload_id, {})[key] = None
        self[key] = replica
        if replica.phase is Phase.WAITING:
            self.waiting[key] = None
        else:
            self.waiting.pop(key, None)
        if replica.outlasts and replica.phase is Phase.STOPPING:
            self.outlasting.add(key)
        else:
            self.outlasting.discard(key)

    def drop(self, key: Key) -> None:
        """Remove a replica if it is here."""
        if (replica := self.pop(key, None)) is not None:
            del self.of_workload[replica.assignment.workload_id][key]
            if not self.of_workload[replica.assignment.workload_id]:
                del self.of_workload[replica.assignment.workload_id]
        self.outlasting.discard(key)
        self.waiting.pop(key, None)

    def content(self) -> frozenset[str]:
        """Return the digests of all content from the cluster for replicas that will start, or start again."""
        started_phases = {Phase.RUNNING, Phase.STOPPING, Phase.KILLING}
        specs = (
            replica.assignment.spec
            for replica in self.values()
            if not replica.ended
            and (
                replica.phase not in started_phases
                or replica.step
                or replica.assignment.spec.schedule is not None
            )
        )
        return frozenset().union(*map(content_of, (*specs, *(one.spec for one in self.list_spared()))))

    def secrets(self) -> dict[str, tuple[Secret, ...]]:
        """Return the secrets of each assignment that has secrets and has not ended."""
        live = (replica.assignment for replica in self.values() if not replica.ended)
        return {
            one.assignment_id: one.spec.secrets for one in (*live, *self.list_spared()) if one.spec.secrets
        }
