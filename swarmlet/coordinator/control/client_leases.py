"""Decides which workloads with ``lease_s`` have lost their clients. Pure.

Renewals are not stored: after a start or a change of leader each client has a whole lease to come back.
"""

from __future__ import annotations

from collections.abc import Iterable

from swarmlet.model.records import WorkloadRecord


class ClientLeases:
    """The time of each workload's last renewal, in seconds of a clock that never jumps."""

    def __init__(self) -> None:
        self._renewed: dict[str, float] = {}

    def renew(self, workload_id: str, now: float) -> None:
        """Begin the lease of a workload anew."""
        self._renewed[workload_id] = now

    def lapsed(self, workloads: Iterable[WorkloadRecord], now: float) -> list[str]:
        """Return the ids of the workloads to stop; the lease of one that is new here begins now."""
        seconds = {row.workload_id: row.spec.lease_s for row in workloads if not row.stopping}
        leased = {workload_id: lease_s for workload_id, lease_s in seconds.items() if lease_s}
        self._renewed = {workload_id: self._renewed.get(workload_id, now) for workload_id in leased}
        return [workload_id for workload_id, at in self._renewed.items() if now - at > leased[workload_id]]
