"""Groups waiting workloads with equal demands, so that each group is judged once. Pure."""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import ItemsView, Iterator, Sequence
from typing import NamedTuple

from swarmlet.coordinator.feasibility.facts import Demand, demand_of
from swarmlet.model.records import WorkloadRecord


class Turn(NamedTuple):
    """A workload's place in the queue: the most urgent comes first, then the oldest."""

    rank: int
    created_ms: int
    workload_id: str


def turn_of(workload: WorkloadRecord) -> Turn:
    """Return a workload's place in the queue."""
    return Turn(-workload.spec.priority, workload.created_ms, workload.workload_id)


class Waiting:
    """The waiting workloads, grouped by demand."""

    def __init__(self) -> None:
        self._demands: dict[Demand, list[Turn]] = {}
        self._entries: dict[str, tuple[Turn, Demand]] = {}

    def __iter__(self) -> Iterator[str]:
        """Yield the ids of the waiting workloads."""
        return iter(self._entries)

    def __contains__(self, workload_id: str) -> bool:
        """Return whether a workload waits."""
        return workload_id in self._entries

    def put(self, workload: WorkloadRecord) -> None:
        """Add a waiting workload."""
        if workload.workload_id in self._entries:
            return
        turn, demand = turn_of(workload), demand_of(workload.spec)
        self._entries[workload.workload_id] = turn, demand
        insort(self._demands.setdefault(demand, []), turn)

    def drop(self, workload_id: str) -> None:
        """Remove a workload, if it waited."""
        entry = self._entries.pop(workload_id, None)
        if entry is None:
            return
        turn, demand = entry
        turns = self._demands[demand]
        del turns[bisect_left(turns, turn)]
        if not turns:
            del self._demands[demand]

    def demands(self) -> ItemsView[Demand, Sequence[Turn]]:
        """Return the waiting workloads by demand, the first in the queue first."""
        return self._demands.items()
