"""Finds the folders of a node that workloads mount, which backups and moves leave out. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from swarmlet.model.names import few
from swarmlet.model.workload import WorkloadFields, WorkloadSpec, host_access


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


def list_foreign_data(workloads: Sequence[WorkloadSpec]) -> list[str]:
    """Return the external volumes, network shares and folders in place that workloads write to.

    Backups cannot have them. Those that the backup settings exclude are left out here.
    """
    volumes = ((spec.app, one) for spec in workloads if (host := host_access(spec)) for one in host.volumes)
    # The engine has a share under the names of its app and of its entry in the file.
    names = {
        one.name.removeprefix(f"{app}_" if one.type else "") for app, one in volumes if not one.read_only
    }
    folders = (one for workload in workloads for one in workload.folders or ())
    names |= {one.source for one in folders if one.source and not one.read_only}
    excluded = {entry.rstrip("/") for one in workloads if one.backup for entry in one.backup.exclude}
    return sorted(names - excluded)


def describe_foreign_data(names: Sequence[str]) -> str:
    """Return that a backup lacks some of :func:`list_foreign_data`, and how to accept that for good."""
    return (
        f"it lacks what the app writes to {few(names, 5)}: external volumes, network shares and folders that"
        f" are mounted in place need another backup tool. To accept that, {_advise_exclusion(names)}"
    )


def advise_other_tool(names: Sequence[str]) -> str:
    """Return the next step for some of :func:`list_foreign_data` in an app with regular backups."""
    return f"back that up with another tool, and {_advise_exclusion(names)}"


def _advise_exclusion(names: Sequence[str]) -> str:
    return f"add  exclude: [{', '.join(names)}]  to  x-backup"
