"""Shows the versions of a workload as ReplicaSets and ControllerRevisions, for ``kubectl rollout``."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from swarmlet.coordinator.kube.owners import Owner
from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.views.controllers import REVISION, spec_of
from swarmlet.coordinator.kube.views.pods import (
    VERSION_LABELS,
    Replica,
    reference,
    replicas_of,
    revision_name,
)
from swarmlet.coordinator.kube.views.values import mapping, new_object, uid_of, with_labels
from swarmlet.manifests.kubernetes.names import LAST_APPLIED, Key

#: The most earlier versions that are shown.
MOST_REVISIONS: Final = 10
_CAUSE: Final = "kubernetes.io/change-cause"


def revision_views(owner: Owner) -> Iterator[Object]:
    """Yield the known versions of an object; of those with equal templates and without pods, the newest."""
    if not owner.rows:
        return
    row, pods = owner.rows[0], [pod for pod in replicas_of(owner) if pod.is_active]
    applied, newest = owner.record.templates if owner.record else {}, row.rollout.newest
    used = {owner.version, *(pod.version for pod in pods)}
    templates: list[Object] = []
    # kubectl goes back to the highest number below, which has to be the version that ran before.
    undone = {version for version in owner.record.undone if version < owner.version} if owner.record else ()
    recent = set(range(max(1, newest - MOST_REVISIONS), newest + 1)).difference(undone)
    for version in sorted(used | recent, reverse=True):
        is_known = version in applied or owner.cluster.version(row.workload_id, version).version == version
        if is_known and (version in used or owner.template(version) not in templates):
            templates.append(owner.template(version))
            yield _revision(owner, version, [pod for pod in pods if pod.version == version])


def _revision(owner: Owner, version: int, pods: list[Replica]) -> Object:
    template, mark = owner.template(version), {VERSION_LABELS[owner.key.kind]: f"v{version}"}
    marked = with_labels(template, mark)
    # ``rollout undo`` gives a Deployment the annotations of the ReplicaSet.
    dropped = {LAST_APPLIED} if version == owner.version else {LAST_APPLIED, _CAUSE}
    annotations = mapping(owner.manifest, "metadata", "annotations")
    metadata = {
        "uid": uid_of(owner.uid, version),
        "labels": marked["metadata"]["labels"],
        "annotations": {name: text for name, text in annotations.items() if name not in dropped},
        "ownerReferences": [reference(owner)],
    }
    assignments = owner.cluster.of_workload(owner.rows[0].workload_id)
    begun = (record.created_ms for record in assignments if record.version == version)
    created_ms = min(begun, default=owner.created_ms)
    key = Key("ControllerRevision", owner.key.namespace, revision_name(owner, version))
    if owner.key.kind != "Deployment":
        data = {"spec": {"template": {**template, "$patch": "replace"}}}
        return new_object(key, created_ms, metadata, revision=version, data=data)
    metadata["annotations"][REVISION] = str(version)
    selector = mapping(spec_of(owner), "selector")
    selector = {**selector, "matchLabels": {**mapping(selector, "matchLabels"), **mark}}
    ready = sum(pod.is_ready for pod in pods)
    return new_object(
        key._replace(kind="ReplicaSet"),
        created_ms,
        metadata,
        spec={"replicas": len(pods), "selector": selector, "template": marked},
        status={"replicas": len(pods), "readyReplicas": ready, "availableReplicas": ready},
    )
