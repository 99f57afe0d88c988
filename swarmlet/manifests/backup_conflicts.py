"""Finds the backup settings in which the workloads of one app contradict each other. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from swarmlet.model.spec import BackupPolicy
from swarmlet.model.workload import WorkloadFields


def list_backup_conflicts(workloads: Iterable[WorkloadFields]) -> Iterator[tuple[str, str, str]]:
    """Yield the workload, field and fault where the backup of one application has two schedules or places."""
    first: tuple[str, BackupPolicy] | None = None
    for workload in workloads:
        if not workload.backup or not workload.backup.schedule:
            continue
        name, policy = first = first or (workload.name, workload.backup)
        for field in ("schedule", "timezone", "folder", "node"):
            own, other = getattr(workload.backup, field), getattr(policy, field)
            if own != other:
                detail = f"backup.{field} is {own!r} here, but for {name} it is {other!r}"
                yield (
                    workload.name,
                    field,
                    f"{detail}: all workloads of an app must have the same backup settings",
                )
