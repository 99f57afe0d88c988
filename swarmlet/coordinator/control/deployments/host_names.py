"""Checks the host names of a deployment against each other and against those of the cluster. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_over, shown_name
from swarmlet.coordinator.state.service_directory import ServiceDirectory, shared_names
from swarmlet.coordinator.state.targets import serves
from swarmlet.errors import invalid_request
from swarmlet.model.deployment_view import Change
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import MOST_NAMES, WorkloadSpec


def spread(spec: WorkloadSpec) -> WorkloadSpec:
    """Return a workload that runs on any node, with the names that it had beside the others."""
    further = [name for name in spec.together.names if name != spec.own_name] if spec.together else []
    names = tuple(dict.fromkeys((*further, *(spec.names or ()))))[:MOST_NAMES]
    return replace(spec, together=UNSET, names=spec.names if spec.names == () else names or UNSET)


def refuse_taken(cluster: ClusterState, specs: Collection[WorkloadSpec]) -> None:
    """Refuse a name for all applications that another workload has; ``specs`` replace those of their names.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    if not any(spec.names for spec in specs):
        return
    replaced = {spec.name for spec in specs}
    rows = (row for row in cluster.listed.values() if row.spec.names and row.spec.name not in replaced)
    holders: dict[str, WorkloadSpec] = {}
    for spec in (*(row.spec for row in rows if serves(row) and not is_over(cluster, row)), *specs):
        for name in (name for network, name in shared_names(spec) if not network):
            if holders.setdefault(name, spec) is not spec and spec.name in replaced:
                holder = shown_name(cluster, holders[name])
                raise invalid_request(f"the name /{name} is already used by {holder}", "choose another name")


def doubled(app: str, specs: Collection[WorkloadSpec]) -> Iterator[WarningText]:
    """Yield a warning for each name that two workloads of a deployment have."""
    rows = (WorkloadRecord(spec.name, spec, 0, "", stopping=False, pending_reason="") for spec in specs)
    for row, name, rival in ServiceDirectory(rows).reach_of(app).missed:
        if rival is not None:
            both = f"{rival.spec.own_name} and {row.spec.own_name}"
            yield Harmless.AS_ORIGINAL.note(
                f"{both} both use the name {name}, which resolves to only one of them"
            )


def still_connected(cluster: ClusterState, diffs: Iterable[Difference]) -> Iterator[WarningText]:
    """Yield a warning for each workload that leaves a shared network and is not restarted."""
    for change, spec, row, _ in diffs:
        if row is None or change not in {Change.ADJUST, Change.SCALE} or is_over(cluster, row):
            continue
        before, after = ({network for network, _ in shared_names(one)} for one in (row.spec, spec))
        if before - after or (spec.names == () and row.spec.names != ()):
            yield Harmless.AS_WRITTEN.note(
                f"{spec.own_name} leaves a shared network or name, but connections that are already open"
                f" continue; to close them, run  stratoswarm restart {shown_name(cluster, spec)}"
            )
