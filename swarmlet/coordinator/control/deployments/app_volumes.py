"""Gives each volume of a whole app the key that it has had since its first deployment. Pure.

In Compose a named volume belongs to the project. Nodes store it under the name on nodes of the first service
that mounted it. The instance records that name, and every later user gets it as ``Volume.of``.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.apps.records import DefinitionKey, Instance
from swarmlet.coordinator.apps.targets import list_needed
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_history
from swarmlet.coordinator.state.names import has_foreign_data, is_taken
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import Volume
from swarmlet.model.volumes import Key, key_of
from swarmlet.model.workload import WorkloadSpec


class AppVolume(NamedTuple):
    """The services that mount a volume of an app, and the name on nodes that it has; a new one has none."""

    users: frozenset[str]
    stored_under: str = ""


def list_app_volumes(
    cluster: ClusterState, request: DeployRequest, specs: Sequence[WorkloadSpec]
) -> dict[str, AppVolume]:
    """Return the volumes of a request that belong to its whole app, by their names.

    A request that the cluster has made from stored workloads, or from an old backup, does not name them. It
    means each recorded volume whose name it uses for one volume only.
    """
    instance = cluster.apps.instances.get(cluster.apps.find_instance(request.app))
    by_owner = defaultdict[str, dict[str, set[str]]](dict)
    for spec in specs:
        for volume in spec.volumes:
            by_owner[volume.name].setdefault(volume.of or spec.name, set()).add(spec.name)
    owners = request.volume_owners or {}
    names = {*(request.app_volumes or ()), *(instance.volumes if instance and not request.compose else ())}
    volumes = {}
    for name in sorted(names & by_owner.keys()):
        groups = by_owner[name]
        if users := groups.get(owners.get(name, "") if len(groups) > 1 else min(groups)):
            others = set[str]().union(*groups.values()) - users
            stored_under = _find_stored(cluster.whole, instance, name, others) if instance else ""
            volumes[name] = AppVolume(frozenset(users), stored_under)
    return volumes


def _find_stored(cluster: ClusterState, instance: Instance, volume: str, others: set[str]) -> str:
    """Return the name under which a volume is stored; ``others`` have volumes of their own with its name."""
    if not (name := instance.volumes.get(volume)):
        return "" if instance.volumes else _adopt_volume(cluster, instance, volume, others)
    key, holder = (name, 0, volume), cluster.apps.find_holder(name)
    app = cluster.apps.apps[instance.app_id].name
    if holder and holder.app != app:
        return ""
    # A name is kept for an app only once it has data; until then another workload may take it.
    if has_foreign_data(cluster, name, app) or (
        is_taken(cluster, name, app) and not cluster.homes.copies(key)
    ):
        return ""
    is_needed = cluster.homes.copies(key) or any(
        key in _list_keys(one) for one in _list_users(cluster, instance)
    )
    return name if is_needed else ""


def _list_users(cluster: ClusterState, instance: Instance) -> Iterator[WorkloadSpec]:
    """Yield the workloads of an instance that have replicas, and the definitions that it can go back to."""
    yield from _list_in_use(cluster, instance)
    keys: set[DefinitionKey] = list_needed(cluster.apps.apps[instance.app_id], [instance])
    specs = (one.record.spec for one in filter(None, map(cluster.apps.definitions.get, keys)))
    yield from (spec for spec in specs if not spec.pod or spec.own_name in instance.target.services)


def _list_in_use(cluster: ClusterState, instance: Instance) -> Iterator[WorkloadSpec]:
    """Yield the workloads with replicas: their nodes may not have reported their volumes yet."""
    rows = list_history(cluster, instance.instance_id)
    return (row.spec for row in rows if any(map(is_live, cluster.of_workload(row.workload_id))))


def _list_keys(spec: WorkloadSpec) -> set[Key]:
    return {key_of(spec, 0, volume) for volume in spec.volumes}


def _adopt_volume(cluster: ClusterState, instance: Instance, volume: str, others: set[str]) -> str:
    """Return the name under which a volume was used last, for an app that 0.4.0 has deployed."""
    specs = [row.spec for row in list_history(cluster, instance.instance_id)]
    taken = {key for spec in specs if spec.own_name in others for key in _list_keys(spec)}
    keys = {key for spec in specs for key in _list_keys(spec) if key[2] == volume} - taken
    in_use = {key for spec in _list_in_use(cluster, instance) for key in _list_keys(spec)}
    uses = [(math.inf, key[0]) for key in keys & in_use]
    uses += ((copy.used_ms, key[0]) for key in keys for copy in cluster.homes.copies(key).values())
    name = max(uses)[1] if uses else ""
    holder = cluster.apps.find_holder(name)
    return name if not holder or holder.app == cluster.apps.apps[instance.app_id].name else ""


def mount_stored(specs: Sequence[WorkloadSpec], volumes: Mapping[str, AppVolume]) -> list[WorkloadSpec]:
    """Return workloads, which have their names on nodes, with the stored volumes of their app."""

    def mount(spec: WorkloadSpec, volume: Volume) -> Volume:
        users, name = volumes.get(volume.name) or AppVolume(frozenset())
        is_other = spec.own_name in users and name not in {"", volume.of or spec.name}
        return replace(volume, of=name) if is_other else volume

    return [replace(spec, volumes=tuple(mount(spec, one) for one in spec.volumes)) for spec in specs]


def list_unrecorded(
    instance: Instance | None, specs: Sequence[WorkloadSpec], volumes: Mapping[str, AppVolume]
) -> dict[str, str]:
    """Return the names under which volumes of an app are stored, as far as its instance has others."""
    names = {
        volume.name: volume.of or spec.name
        for spec in specs
        for volume in spec.volumes
        if volume.name in volumes and spec.own_name in volumes[volume.name].users
    }
    return dict(sorted(names.items() - (instance.volumes.items() if instance else set())))
