"""Works out the apps of a store that has only workloads, from their names and times. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from swarmlet.coordinator.apps.registry import Registry
from swarmlet.model.records import WorkloadRecord


def adopt_apps(workloads: Iterable[WorkloadRecord]) -> Registry:
    """Return the records that some workloads would have left, stopped and removed ones too."""
    registry = Registry()
    for row in sorted(workloads, key=lambda row: (row.created_ms, not row.stopping, row.workload_id)):
        if row.spec.app:
            registry.enter(row.instance, row.workload_id, row.spec)
    return registry
