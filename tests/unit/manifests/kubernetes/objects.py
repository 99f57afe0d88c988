"""Objects of Kubernetes for tests, written as short YAML."""

from __future__ import annotations

from typing import Any

import yaml

from swarmlet.manifests.kubernetes.convert import Converted, Options, convert
from swarmlet.manifests.kubernetes.names import key_of

Object = dict[str, Any]


def made(kind: str, name: str, rest: str = "", namespace: str = "shop") -> Object:
    """Return an object with the fields ``rest``."""
    fields = yaml.safe_load(f"{{{rest}}}")
    metadata = {"name": name, "namespace": namespace, **fields.pop("metadata", {})}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields}


def workload(
    name: str = "web", container: str = "", pod: str = "", spec: str = "", kind: str = "Deployment"
) -> Object:
    """Return an object with a pod template, whose label ``app`` is its name."""
    containers = f"containers: [{{name: main, image: 'shop:1', {container}}}]"
    template = f"template: {{metadata: {{labels: {{app: {name}}}}}, spec: {{{containers}, {pod}}}}}"
    return made(kind, name, f"spec: {{{template}, {spec}}}")


def service(name: str, ports: str = "{port: 80}", spec: str = "", selects: str = "") -> Object:
    """Return a Service for the workload of its name."""
    return made("Service", name, f"spec: {{selector: {{app: {selects or name}}}, ports: [{ports}], {spec}}}")


def converted(first: Object, *others: Object, **options: Any) -> Converted:
    """Return the result for the first object among the others."""
    return convert(key_of(first), {key_of(item): item for item in (first, *others)}, Options(**options))
