"""Shows the volumes of StatefulSets as claims ``VOLUME-NAME-NUMBER``, while their data stays. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator
from typing import Final

from swarmlet.coordinator.kube.owners import Owner, Owners
from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.views.values import dig, mapping, mappings, new_object
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.volume_locations import volumes_of
from swarmlet.manifests.kubernetes.names import Key, kind_of, namespace_of, pod_of, volume_name
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.spec import Volume

#: The annotation that has the command which destroys the data of a claim.
DESTROY: Final = "swarmlet/destroy-with"
_KIND: Final = "PersistentVolumeClaim"


def claim_views(cluster: ClusterState, owners: Owners, applied: Collection[Key]) -> Iterator[Object]:
    """Yield a claim for each volume of a replica, unless it is that of an ``applied`` claim."""
    stored: defaultdict[tuple[str, str], set[int]] = defaultdict(set)
    for kept in (kept for node in cluster.nodes.values() for kept in volumes_of(node)):
        stored[kept.workload, kept.name].add(kept.replica)
    claimed = {(key.namespace, volume_name(key.name)) for key in applied if key.kind == _KIND}
    by_id = {row.workload_id: owner for owner in owners.by_key.values() for row in owner.rows}
    rows = sorted((row for row in cluster.listed.values() if row.spec.volumes), key=_age)
    for row in {row.spec.name: row for row in rows}.values():
        owner = by_id.get(row.workload_id)
        if (owner.key.kind if owner else kind_of(row.spec)) != "StatefulSet":
            continue
        for volume in row.spec.volumes:
            is_own = not volume.of or volume.of == row.spec.name
            if not is_own or (namespace_of(row.spec.app), volume.name) in claimed:
                continue
            bound = stored[row.spec.name, volume.name]
            for number in bound.union(() if row.stopping else row.numbers):
                yield _claim(row, owner, volume, number, is_bound=number in bound)


def _age(row: WorkloadRecord) -> tuple[bool, int]:
    return not row.stopping, row.created_ms


def _claim(
    row: WorkloadRecord, owner: Owner | None, volume: Volume, number: int, *, is_bound: bool
) -> Object:
    templates = mappings(owner.manifest, "spec", "volumeClaimTemplates") if owner else ()
    template = next((item for item in templates if dig(item, "metadata", "name") == volume.name), {})
    limit = {"storage": f"{volume.size_mb}M"} if volume.size_mb else {}
    size = mapping(template, "spec", "resources", "requests") or limit
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": size}, "volumeMode": "Filesystem"}
    name = owner.key.name if owner else pod_of(row.spec)[0]
    path = "/".join(filter(None, (row.spec.app, row.spec.own_name, volume.name)))
    spec |= {"volumeName": path} if is_bound else {}
    metadata = {
        "labels": mapping(owner.template(), "metadata", "labels") if owner else {"app": name},
        "annotations": {DESTROY: f"stratoswarm volume rm {path} --replica {number}"},
    }
    bound = {"phase": "Bound", "accessModes": spec["accessModes"], "capacity": size}
    key = Key(_KIND, namespace_of(row.spec.app), f"{volume.name}-{name}-{number}")
    return new_object(
        key, row.created_ms, metadata, spec=spec, status=bound if is_bound else {"phase": "Pending"}
    )
