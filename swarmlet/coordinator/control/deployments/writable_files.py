"""Warns of the files that a service may write to from its next version on. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.deployment_view import Change
from swarmlet.model.names import few
from swarmlet.model.paths import from_root
from swarmlet.model.volumes import key_of
from swarmlet.model.warning_classes import Harmless, WarningText


def warn_of_writable_files(cluster: ClusterState, diffs: Iterable[Difference]) -> Iterator[WarningText]:
    """Yield what a service finds in each mounted file that becomes a volume."""
    for change, spec, row, _ in diffs:
        plain = (
            {from_root(file.path) for file in row.spec.files} if row and change is not Change.CREATE else ()
        )
        volumes = [
            one for one in spec.volumes if one.file and not one.read_only and from_root(one.path) in plain
        ]
        earlier = {from_root(one.path) for one in volumes if cluster.homes.copies(key_of(spec, 0, one))}
        if earlier:
            yield Harmless.KEEPS_MORE.note(
                f"{spec.own_name} gets back the data that it wrote to {few(sorted(earlier), 3)} when that"
                " mount was last writable"
            )
        if new := {from_root(one.path) for one in volumes} - earlier:
            yield Harmless.AS_WRITTEN.note(
                f"from this version on, files that {spec.own_name} writes to {few(sorted(new), 3)} are"
                " persistent. The service starts with the deployed content, and files that it has"
                " written so far are not kept"
            )
