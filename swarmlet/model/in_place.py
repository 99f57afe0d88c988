"""Finds the folders of a node that workloads mount, which backups and moves leave out. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from swarmlet.model.names import few
from swarmlet.model.workload import WorkloadFields, host_access


def sources_of(workloads: Iterable[WorkloadFields]) -> list[str]:
    """Return the paths of a machine that workloads mount in place."""
    return sorted(
        {folder.source for workload in workloads for folder in workload.folders or () if folder.source}
    )


def why_not_copied(workloads: Iterable[WorkloadFields]) -> str:
    """Return what backups and moves leave out of workloads; empty if they mount nothing in place."""
    sources = few(sources_of(workloads), 3)
    return (
        sources
        and f"folders mounted with --in-place are not backed up, and cannot move to another node: {sources}"
    )


def why_not_backed_up(workloads: Iterable[WorkloadFields]) -> str:
    """Return a warning that backups lack the foreign volumes that workloads write to; empty without any."""
    foreign = (one for host in filter(None, map(host_access, workloads)) for one in host.volumes)
    paths = few(sorted({one.title for one in foreign if not one.read_only}), 5)
    return paths and (
        f"data that the app writes to {paths} is not in its backups. Back up and restore external volumes"
        " and network shares with another tool"
    )
