"""Keeps the volumes of a Compose project when its services are renamed or removed. Pure.

In Compose a named volume belongs to the project. Nodes find it by the unique name of one workload, its owner.
When the owner leaves the file, a service that mounts the volume takes over the owner's unique name, and so
its volumes and its node. A deployment in which none can do that is refused.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.errors import invalid_request
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.volumes import key_of
from swarmlet.model.workload import WorkloadSpec


class _Orphan(NamedTuple):
    """A volume whose data no workload would find: its owner, and those that would mount another instead."""

    volume: str
    owner: WorkloadSpec
    users: tuple[WorkloadSpec, ...]


def heirs(cluster: ClusterState, specs: Sequence[WorkloadSpec], volumes: Collection[str]) -> dict[str, str]:
    """Return the unique names that workloads take over from owners that are gone, by their own names.

    Args:
        cluster: The cluster.
        specs: The workloads of one application, with the unique names that they would have otherwise.
        volumes: The names of the volumes that belong to the whole application.
    """
    names: dict[str, str] = {}
    taken = {spec.name for spec in specs}
    for _, owner, users in _orphans(cluster, specs, volumes):
        # One with volumes under its present name would lose those.
        able = [user for user in users if user.own_name not in names and not _owns_any(cluster, user.name)]
        if able and owner.name not in taken:
            # A service that is new in the file is the likeliest to be the renamed owner.
            heir = min(
                able, key=lambda user: (any(_running(cluster, user.name)), any(_named(cluster, user.name)))
            )
            names[heir.own_name] = owner.name
            taken.add(owner.name)
    return names


def refuse_orphans(cluster: ClusterState, specs: Sequence[WorkloadSpec], volumes: Collection[str]) -> None:
    """Refuse workloads that would begin with an empty volume in place of one of their application."""
    for volume, owner, users in _orphans(cluster, specs, volumes):
        raise invalid_request(
            f"{users[0].own_name} would not find the data of the volume {volume}, which is stored under the"
            f" service {owner.own_name}",
            f"let {owner.own_name} mount {volume} in the file as before. To start empty, give the volume"
            " another name",
        )


def refuse_running(cluster: ClusterState, present: Mapping[str, str], taken: Mapping[str, str]) -> None:
    """Refuse a change of owners before both have ended: two databases must never write to one volume.

    Args:
        cluster: The cluster.
        present: The unique names that workloads have so far, by their own names.
        taken: The unique names that some of them take over.
    """
    names = (name for heir, owner in taken.items() for name in (owner, present[heir]))
    specs = (row.spec for name in names for row in _running(cluster, name))
    if running := " ".join(dict.fromkeys(f"{spec.app}/{spec.own_name}" for spec in specs)):
        raise invalid_request(
            f"the volumes for {' and '.join(taken)} are still in use by {running}, which the Compose file no"
            " longer contains",
            f"stratoswarm stop {running}  and deploy again: the data is kept",
        )


def _orphans(
    cluster: ClusterState, specs: Sequence[WorkloadSpec], volumes: Collection[str]
) -> Iterator[_Orphan]:
    """Yield the volumes whose newest data is under an owner that none of the workloads names."""
    owners = list(_owners(cluster, specs[0].app)) if specs and volumes else []
    for name in volumes:
        mounts = [(spec, volume) for spec in specs for volume in spec.volumes if volume.name == name]
        named = {key_of(spec, 0, volume)[0] for spec, volume in mounts}
        uses = [(_used_ms(cluster, owner.name, name), owner.name in named, owner) for owner in owners]
        if mounts and uses:
            used_ms, is_named, owner = max(uses, key=lambda use: use[:2])
            if used_ms >= 0 and not is_named:
                yield _Orphan(name, owner, tuple(spec for spec, _ in mounts))


def _owners(cluster: ClusterState, app: str) -> Iterator[WorkloadSpec]:
    """Yield the last workload with volumes under each unique name, if it belongs to the application."""
    for name in sorted({cluster.workloads[item].spec.name for item in cluster.names.of_app(app)}):
        rows = (row for row in _named(cluster, name) if row.spec.keeps_volumes)
        last = max(rows, key=lambda row: (not row.stopping, row.created_ms), default=None)
        if last is not None and last.spec.app == app:
            yield last.spec


def _used_ms(cluster: ClusterState, owner: str, name: str) -> float:
    """Return the last use of a volume: endless while its owner has it, negative if there is none."""
    key = owner, 0, name
    for row in _named(cluster, owner):
        if _has_replicas(cluster, row) and any(key_of(row.spec, 0, one) == key for one in row.spec.volumes):
            return math.inf  # its node may not have reported it yet
    return max((copy.used_ms for copy in cluster.homes.copies(key).values()), default=-1)


def _owns_any(cluster: ClusterState, name: str) -> bool:
    """Return whether there are volumes under a unique name, reported or in use."""
    specs = (row.spec for row in _running(cluster, name))
    in_use = any(key_of(spec, 0, volume)[0] == name for spec in specs for volume in spec.volumes)
    return in_use or cluster.homes.has_any(name)


def _running(cluster: ClusterState, name: str) -> Iterator[WorkloadRecord]:
    return (row for row in _named(cluster, name) if not is_over(cluster, row) or _has_replicas(cluster, row))


def _has_replicas(cluster: ClusterState, workload: WorkloadRecord) -> bool:
    return any(map(is_live, cluster.of_workload(workload.workload_id)))


def _named(cluster: ClusterState, name: str) -> Iterator[WorkloadRecord]:
    return map(cluster.workloads.__getitem__, cluster.names.named(name))
