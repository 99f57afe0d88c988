"""Shows applied objects that run nothing, with what the cluster adds to them. Pure."""

from __future__ import annotations

from typing import Final

from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.records import Record
from swarmlet.coordinator.kube.views.values import mapping, new_object
from swarmlet.manifests.kubernetes.names import Key
from swarmlet.manifests.kubernetes.object_reader import Effect
from swarmlet.manifests.kubernetes.objects import row_of

#: The field by which a Secret with other values differs for watches; no answer has it.
CHANGES: Final = "changes"
NO_EFFECT: Final = "swarmlet/has-no-effect"


def stored_view(key: Key, record: Record) -> Object:
    """Return an applied object; one of a kind without effect says so in an annotation."""
    manifest = record.manifest
    metadata = {**mapping(manifest, "metadata"), "uid": None}
    if (row := row_of(manifest)).effect is not Effect.KEPT:
        metadata["annotations"] = {**mapping(metadata, "annotations"), NO_EFFECT: row.text}
    view = new_object(key, record.created_ms, metadata, **manifest)
    spec = mapping(manifest, "spec")
    match key.kind:
        case "Secret":
            view.setdefault("type", "Opaque")
            view[CHANGES] = record.revision
        case "Namespace":
            view["status"] = {"phase": "Active"}
        case "PersistentVolumeClaim":
            size = mapping(spec, "resources", "requests")
            view["spec"] = {"volumeName": key.name, **spec}  # without it, describe shows no capacity
            view["status"] = {"phase": "Bound", "accessModes": spec.get("accessModes"), "capacity": size}
    return view


def implied_namespace(name: str, created_ms: int) -> Object:
    """Return a namespace that nobody applied, and that exists since something is in it."""
    return new_object(Key("Namespace", name, name), created_ms, status={"phase": "Active"})
