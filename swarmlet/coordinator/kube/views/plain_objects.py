"""Shows applied objects that run nothing, with what the cluster adds to them. Pure."""

from __future__ import annotations

from ipaddress import ip_address
from typing import Final

from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.records import Record
from swarmlet.coordinator.kube.views.values import mapping, mappings, new_object
from swarmlet.manifests.kubernetes.names import Key

#: The field by which a Secret with other values differs for watches; no answer has it.
CHANGES: Final = "changes"


def stored_view(key: Key, record: Record, host: str) -> Object:
    """Return an applied object; ``host`` is the address at which the cluster publishes ports."""
    manifest = record.manifest
    metadata = {**mapping(manifest, "metadata"), "uid": None}
    view = new_object(key, record.created_ms, metadata, **manifest)
    spec = mapping(manifest, "spec")
    match key.kind:
        case "Service":
            view |= _service(spec, host)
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


def _service(spec: Object, host: str) -> Object:
    ports = [{"protocol": "TCP", "targetPort": port.get("port"), **port} for port in mappings(spec, "ports")]
    is_published = bool(host) and spec.get("type") == "LoadBalancer"
    # A name leads straight to pods, as that of a headless Service; ``helm --wait`` waits for any address.
    address = {} if spec.get("clusterIP") or spec.get("type") == "ExternalName" else {"clusterIP": "None"}
    return {
        "spec": {"type": "ClusterIP", **spec, **address, **({"ports": ports} if ports else {})},
        "status": {"loadBalancer": {"ingress": [{_field_for(host): host}]} if is_published else {}},
    }


def _field_for(host: str) -> str:
    try:
        ip_address(host)
    except ValueError:
        return "hostname"
    return "ip"
