"""Reads and writes the small values that all objects have. Pure."""

from __future__ import annotations

import uuid
from datetime import UTC, datetime
from typing import Any, Final

from swarmlet.coordinator.kube.protocol.resources import BY_KIND
from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.manifests.kubernetes.names import Key
from swarmlet.model.digest import sha256_hex

_PROBES: Final = ("livenessProbe", "readinessProbe", "startupProbe")
#: The fields that lead from an object to the probes and ports of its containers.
_TO_DEFAULTS: Final = {
    "spec",
    "data",
    "jobTemplate",
    "template",
    "containers",
    "initContainers",
    *_PROBES,
}


def dig(value: Any, *path: str) -> Any:
    """Return the value at a path of fields; ``None`` if there is none."""
    for field in path:
        value = value.get(field) if isinstance(value, dict) else None
    return value


def mapping(value: Any, *path: str) -> Object:
    """Return the mapping at a path of fields; an empty one in place of anything else."""
    value = dig(value, *path)
    return value if isinstance(value, dict) else {}


def mappings(value: Any, *path: str) -> list[Object]:
    """Return the mappings in the list at a path of fields."""
    value = dig(value, *path)
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []


def stamp(at_ms: int) -> str:
    """Return Unix milliseconds as a time of RFC 3339."""
    return datetime.fromtimestamp(at_ms // 1000, UTC).isoformat().replace("+00:00", "Z")


def uid_of(*parts: object) -> str:
    """Return an id that is the same for the same parts on each coordinator."""
    return str(uuid.UUID(sha256_hex(repr(parts).encode())[:32]))


def new_object(key: Key, created_ms: int, metadata: Object | None = None, /, **fields: Any) -> Object:
    """Return an object with its identity; ``metadata`` may have a ``uid`` of its own."""
    resource = BY_KIND[key.kind]
    own = {"name": key.name, "namespace": key.namespace, **(metadata or {})}
    own["creationTimestamp"] = stamp(created_ms)
    own["uid"] = own.get("uid") or uid_of(*key, created_ms)
    if not resource.is_namespaced:
        del own["namespace"]
    return {**fields, "apiVersion": resource.api_version, "kind": key.kind, "metadata": own}


def condition(name: str, since_ms: int, reason: str = "", message: str = "", *, holds: bool) -> Object:
    """Return a condition of a status."""
    words = {"reason": reason, "message": message}
    return {
        "type": name,
        "status": str(holds),
        "lastTransitionTime": stamp(since_ms),
        **{field: text for field, text in words.items() if text},
    }


def with_labels(template: Object, labels: dict[str, str]) -> Object:
    """Return a pod template with further labels."""
    metadata = mapping(template, "metadata")
    return {**template, "metadata": {**metadata, "labels": {**mapping(metadata, "labels"), **labels}}}


def with_defaults(value: Any) -> Any:
    """Return a value whose ports have a protocol and whose probes by gRPC a service, for ``describe``."""
    if isinstance(value, list):
        return [with_defaults(item) if isinstance(item, dict) else item for item in value]
    if not isinstance(value, dict):
        return value
    if ports := mappings(value, "ports"):
        value = {**value, "ports": [{"protocol": "TCP", **port} for port in ports]}
    if isinstance(probe := value.get("grpc"), dict):
        return {**value, "grpc": {**probe, "service": probe.get("service") or ""}}
    return {field: with_defaults(item) if field in _TO_DEFAULTS else item for field, item in value.items()}


def template_in(manifest: Object) -> Object:
    """Return the pod template of an object that runs something; a Pod is its own."""
    if manifest.get("kind") == "Pod":
        return {"metadata": mapping(manifest, "metadata"), "spec": mapping(manifest, "spec")}
    return mapping(dig(manifest, "spec", "jobTemplate") or manifest, "spec", "template")


def containers_in(template: Object) -> list[Object]:
    """Return the containers of a pod or a template that have a workload each, in their order."""
    first = mappings(template, "spec", "initContainers")
    beside = (container for container in first if container.get("restartPolicy") == "Always")
    return [*mappings(template, "spec", "containers"), *beside]
