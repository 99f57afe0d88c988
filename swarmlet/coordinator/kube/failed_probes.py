"""Remembers the last failed health check of replicas, which their nodes report only until the restart."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from swarmlet.coordinator.kube.views.pods import Replica
from swarmlet.model.causes import CauseKind, cause_of
from swarmlet.model.records import AssignmentRecord

_MOST: Final = 1000


class FailedProbes:
    """The newest reports of failed checks, in memory."""

    def __init__(self) -> None:
        self._reports: dict[tuple[str, int], AssignmentRecord] = {}

    def note(self, changed: Iterable[AssignmentRecord]) -> None:
        """Keep those of some assignments whose check has failed."""
        for record in (record for record in changed if cause_of(record).kind == CauseKind.CHECK_FAILED):
            self._reports.pop((record.assignment_id, record.epoch), None)
            self._reports[record.assignment_id, record.epoch] = record
            if len(self._reports) > _MOST:
                del self._reports[next(iter(self._reports))]

    def of(self, replica: Replica) -> Iterator[tuple[str, AssignmentRecord]]:
        """Yield the containers of a pod whose check has failed, each with its assignment at that time."""
        for name, row in replica.owner.containers.items():
            record = replica.assignment_of(row)
            if record and (failed := self._reports.get((record.assignment_id, record.epoch))):
                yield name, failed
