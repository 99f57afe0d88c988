"""The law of conservation (N3): each replica that was asked for is counted once, and none is there twice."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.states import TERMINAL, AssignmentState


class Conservation(NamedTuple):
    """Every replica that was asked for, counted once (N3); ``faults`` names what breaks the law."""

    submitted: int
    pending: int
    assigned: int
    running: int
    done: int
    failed: int
    cancelled: int
    faults: tuple[str, ...]

    @property
    def holds(self) -> bool:
        """Whether nothing is lost and nothing is there twice."""
        counted = self.pending + self.assigned + self.running + self.done + self.failed + self.cancelled
        return not self.faults and counted == self.submitted


_COLUMN = {
    AssignmentState.ASSIGNED: "assigned",
    AssignmentState.PREPARING: "assigned",
    AssignmentState.RUNNING: "running",
    AssignmentState.STOPPING: "running",
    AssignmentState.SUCCEEDED: "done",
    AssignmentState.FAILED: "failed",
}


def audit_counts(
    workloads: Iterable[WorkloadRecord], assignments: Iterable[AssignmentRecord]
) -> Conservation:
    """Count every replica that was asked for, and look for what must not be.

    Args:
        workloads: All of them.
        assignments: All of them, ended ones included.
    """
    by_replica: dict[tuple[str, int], list[AssignmentRecord]] = {}
    for record in assignments:
        by_replica.setdefault((record.workload_id, record.replica), []).append(record)
    counts: Counter[str] = Counter()
    submitted = 0
    faults: list[str] = []
    for workload in workloads:
        submitted += len(workload.numbers)
        for replica in workload.numbers:
            history = by_replica.pop((workload.workload_id, replica), [])
            faults += _history_faults(history)
            newest = max(history, key=lambda record: record.epoch, default=None)
            absent = "cancelled" if workload.stopping else "pending"
            counts[absent if newest is None else _COLUMN.get(newest.state, absent)] += 1
    faults += [
        f"{workload_id} has a replica {replica} nobody asked for"
        for (workload_id, replica), history in by_replica.items()
        # One that is not wanted any more ends, and its number is free.
        if any(record.state not in TERMINAL and not record.stop for record in history)
    ]
    return Conservation(
        submitted=submitted,
        pending=counts["pending"],
        assigned=counts["assigned"],
        running=counts["running"],
        done=counts["done"],
        failed=counts["failed"],
        cancelled=counts["cancelled"],
        faults=tuple(faults),
    )


def _history_faults(history: list[AssignmentRecord]) -> list[str]:
    """Say what is wrong with the assignments of one replica."""
    ordered = sorted(history, key=lambda record: record.epoch)
    faults = [
        f"{record.assignment_id} has not ended though epoch {ordered[-1].epoch} exists"
        for record in ordered[:-1]
        if record.state not in TERMINAL
    ]
    epochs = [record.epoch for record in ordered]
    if len(set(epochs)) != len(epochs):
        faults.append(f"{ordered[0].assignment_id} shares its epoch with another of the same replica")
    return faults
