"""Finds the folders that workloads mount in place, and words what follows from them. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from swarmlet.model.names import few
from swarmlet.model.workload import WorkloadFields


def sources_of(workloads: Iterable[WorkloadFields]) -> list[str]:
    """Return the paths of a machine that workloads mount in place."""
    return sorted(
        {folder.source for workload in workloads for folder in workload.folders or () if folder.source}
    )


def why_not_copied(workloads: Iterable[WorkloadFields]) -> str:
    """Return what backups and moves leave out of workloads; empty if they mount nothing in place."""
    sources = few(sources_of(workloads), 3)
    return sources and f"what is mounted in place is in no backup, and does not move: {sources}"
