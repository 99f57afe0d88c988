"""Explains a failed update in words that are still true. Pure."""

from __future__ import annotations

from typing import Final

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.state.workload_status import has_failed_update
from swarmlet.model.causes import cause_of
from swarmlet.model.names import few
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.workload import ends_by_itself

_NAMED: Final = 8


def explain_failed_update(cluster: ClusterState, row: WorkloadRecord) -> str:
    """Return why the last update of a workload failed.

    The stored reason also says which other services kept their new versions. Once one of those has changed,
    the failure is taken from the app's revision, and the services that still have that revision are named.
    """
    reason, instance = row.rollout.reason, cluster.apps.instances.get(row.instance)
    if instance is None or not has_failed_update(row):
        return reason
    prefix = "" if cause_of(row.rollout).other else f"{row.spec.own_name} failed: "
    revisions = (one for one in cluster.apps.apps[instance.app_id].revisions[::-1] if one.failure)
    revision = next((one for one in revisions if f"{prefix}{reason}".startswith(one.failure)), None)
    if revision is None:
        return reason
    number = revision.target.revision
    changed = [
        other
        for other in list_members(cluster, row.instance)
        if revision.target.services.get(other.spec.own_name) == number and not ends_by_itself(other.spec)
    ]
    kept = [other for other in changed if instance.target.services.get(other.spec.own_name) == number]
    # Those that went back with the deployment have a failed update, or did so without one.
    if not any(
        other not in kept and other.rollout.since_ms > revision.failed_ms and not has_failed_update(other)
        for other in changed
    ):
        return reason
    names = few(sorted(other.spec.full_name for other in kept), _NAMED)
    return revision.failure.removeprefix(prefix) + (f"; {names} kept the new version" if kept else "")
