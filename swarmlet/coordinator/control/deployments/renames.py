"""Finds the services that a deployment renames. Pure.

A new service renames one that has left the file if it writes to one of its volumes, or if it has its image
and the old one has data of its own, such as a volume that the image declares. The old service ends first. The
new one takes its name on nodes, and with that all of its volumes, unless another program would so get data
that is the old one's alone.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from swarmlet.coordinator.apps.definitions import is_everywhere
from swarmlet.coordinator.apps.records import Instance
from swarmlet.coordinator.control.deployments.app_volumes import AppVolume
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_latest, list_members
from swarmlet.coordinator.state.names import has_foreign_data, is_over, may_hold_name
from swarmlet.errors import invalid_request
from swarmlet.model.oci import untagged
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.workload import WorkloadSpec, ends_by_itself


class Renames(NamedTuple):
    """The renames of a deployment.

    Attributes:
        services: The new name of each service that ends.
        names: The names on nodes that new services take over.
    """

    services: Mapping[str, str] = {}
    names: Mapping[str, str] = {}


class _Match(NamedTuple):
    """How much a new service resembles an old one; a later field only decides between equal ones."""

    shares_volume: bool
    has_same_repository: bool
    has_same_paths: bool
    has_same_command: bool


def find_renames(
    cluster: ClusterState,
    request: DeployRequest,
    specs: Mapping[str, WorkloadSpec],
    volumes: Mapping[str, AppVolume],
) -> Renames:
    """Return the renames of a request whose workloads would have the names on nodes in ``specs``.

    Raises:
        SwarmletError: ``SWL-608``: several new services could get the own data of an old one.
    """
    if (instance := cluster.apps.instances.get(cluster.apps.find_instance(request.app))) is None:
        return Renames()
    in_file = {*(spec.name for spec in specs.values()), *(request.omitted or ())}
    present = {row.spec.own_name for row in list_members(cluster.whole, instance.instance_id)}
    new = {
        name: spec for name, spec in specs.items() if spec.name not in present and not ends_by_itself(spec)
    }
    left = (row for row in list_latest(cluster, instance.instance_id) if row.spec.own_name not in in_file)
    finder = _Finder(cluster, instance, volumes)
    olds = [row for row in left if finder.may_be_renamed(row, prune=request.prune)] if new else []
    matches = [(match, row, name) for row in olds for name in new if (match := finder.match(row, new[name]))]
    services, names = dict[str, str](), dict[str, str]()
    # Services that run come first, and among equal matches those with data that only a name can pass on.
    matches.sort(
        key=lambda one: (not one[1].rollout.dropped, one[0], finder.has_own_data(one[1])), reverse=True
    )
    for match, row, name in matches:
        heir, old = new[name].name, row.spec
        if heir in names or old.own_name in services:
            continue
        rivals = [new[other].name for like, same, other in matches if (like, same) == (match, row)]
        if match.has_same_repository:
            finder.refuse_unclear(row, sorted({*rivals} - names.keys()))
        is_free = not cluster.whole.homes.has_any(name) and may_hold_name(
            cluster.whole, old, {row.workload_id}
        )
        if is_free and (match.has_same_repository or not finder.has_own_data(row)):
            names[heir] = old.name
        services[old.own_name] = heir
    writers = {row.spec.own_name: new[name].name for match, row, name in matches[::-1] if match.shares_volume}
    return Renames({old: heir for old, heir in (writers | services).items() if old in present}, names)


class _Finder(NamedTuple):
    cluster: ClusterState
    instance: Instance
    volumes: Mapping[str, AppVolume]

    def may_be_renamed(self, row: WorkloadRecord, *, prune: bool) -> bool:
        """Return whether a workload is a service; as in Kubernetes, a pod runs until it is deleted."""
        if ends_by_itself(row.spec) or row.spec.own_name in self.instance.done:
            return False
        return not row.spec.pod or prune or is_over(self.cluster, row)

    def match(self, row: WorkloadRecord, new: WorkloadSpec) -> _Match | None:
        """Return how much a new service resembles an old one, if it may rename it."""
        old = row.spec
        if is_everywhere(old) is not is_everywhere(new) or old.kind.needs_engine is not new.kind.needs_engine:
            return None
        written = {(one.of or old.name, one.name) for one in old.volumes if not (one.read_only or one.file)}
        shares_volume = any(
            new.name in found.users and (found.stored_under, one.name) in written
            for one in new.volumes
            if not one.read_only and (found := self.volumes.get(one.name))
        )
        is_same_image = bool(old.image and new.image and untagged(old.image) == untagged(new.image))
        if shares_volume:  # Compose files do not mark all jobs, such as one that fills a volume
            is_match = is_same_image or old.restart is new.restart
        else:
            is_compose = bool(old.together) and not old.pod
            is_match = is_same_image and is_compose and not row.rollout.dropped and self.has_own_data(row)
        old_paths, new_paths = ({one.path for one in spec.volumes} for spec in (old, new))
        match = _Match(shares_volume, is_same_image, old_paths == new_paths, old.command == new.command)
        return match if is_match else None

    def has_own_data(self, row: WorkloadRecord) -> bool:
        """Return whether a service has a volume that is not one of the whole app."""
        spec = row.spec
        names = {one.name for one in spec.volumes if not one.of}
        if not has_foreign_data(self.cluster, spec.name, spec.app):
            names.update(key[2] for key in self.cluster.whole.homes.list_keys(spec.name))
        of_app = self.instance.volumes | {name: one.stored_under for name, one in self.volumes.items()}
        return any(of_app.get(name) != spec.name for name in names)

    def refuse_unclear(self, row: WorkloadRecord, heirs: Sequence[str]) -> None:
        """Refuse to choose among several new services for an old one that has data of its own."""
        if heirs[1:] and not row.rollout.dropped and self.has_own_data(row):
            name = row.spec.own_name
            raise invalid_request(
                f"{name} has left the file, and either {' or '.join(heirs[:3])} could get its data",
                f"add only the service that replaces {name} now, and the others with the next deployment. If"
                " none replaces it, deploy without them and with  --prune  first",
            )
