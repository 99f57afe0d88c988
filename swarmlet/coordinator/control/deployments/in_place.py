"""Guards the data of an application that changes between volumes and folders in place. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_over, oldest_first
from swarmlet.errors import invalid_request
from swarmlet.model.in_place import sources_of, why_not_copied
from swarmlet.model.paths import from_root
from swarmlet.model.workload import WorkloadSpec


def in_place_warnings(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]) -> Iterator[str]:
    """Yield where data stays behind, and what backups lack from this deployment on.

    Raises:
        SwarmletError: ``SWL-608``: a service that runs would go on with other data than it has written.
    """
    rows = {row.spec.name: row for row in oldest_first(cluster, app)} if app else {}
    is_first = sources_of(specs) != sources_of(row.spec for row in rows.values())
    if (is_first or any(spec.backup for spec in specs)) and (warning := why_not_copied(specs)):
        yield warning
    for spec in (spec for spec in specs if spec.name in rows):
        row = rows[spec.name]
        for change, way in _changes(row.spec, spec):
            if not (row.stopping or is_over(cluster, row)):
                raise invalid_request(change, f"{way}  stratoswarm stop --app {app}  and deploy again")
            yield change


def _changes(before: WorkloadSpec, after: WorkloadSpec) -> Iterator[tuple[str, str]]:
    """Yield each path that gets other data than a workload has written there, and the way to go on."""
    name = after.own_name
    for path, source, volume in _pairs(before, after):
        change = (
            f"{name} had {source} in place, and without --in-place {path} is the volume {volume}:"
            " a copy of it, or the volume of an earlier deployment"
        )
        yield change, "add --in-place. To go on with the volume:"
    for _, source, volume in _pairs(after, before):
        way = (
            "leave --in-place out. Or bring the files into the project, from the tar file of"
            f"  stratoswarm volume backup {after.app} , then"
        )
        yield f"what was written to the volume {volume} stays there, and is not in {source}", way


def _pairs(mounting: WorkloadSpec, copying: WorkloadSpec) -> Iterator[tuple[str, str, str]]:
    """Yield each path that is in place in one workload and a volume in the other, with both of these."""
    volumes = {from_root(volume.path): volume.name for volume in copying.volumes if not volume.read_only}
    for folder in mounting.folders or ():
        if folder.source and (volume := volumes.get(from_root(folder.path))):
            yield folder.path, folder.source, volume
