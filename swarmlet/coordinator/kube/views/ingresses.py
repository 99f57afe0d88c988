"""Shows an Ingress with the address of the cluster's proxy. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.records import Record
from swarmlet.coordinator.kube.views.plain_objects import NO_EFFECT, stored_view
from swarmlet.coordinator.kube.views.services import load_balancer
from swarmlet.coordinator.kube.views.values import mapping
from swarmlet.manifests.kubernetes.names import Key


def is_left_out(key: Key, record: Record) -> bool:
    """Return whether an object is an Ingress that was deployed with ``--without Ingress``."""
    return key.kind == "Ingress" and key.kind in record.without


def ingress_view(key: Key, record: Record, hosts: Iterable[str]) -> Object:
    """Return an Ingress; one that ``deploy`` left out has no address, and says so."""
    view = stored_view(key, record)
    if not is_left_out(key, record):
        return view | {"status": {"loadBalancer": load_balancer(hosts)}}
    why = "the Ingress was deployed with  --without Ingress:  deploy it again without that option"
    annotations = {**mapping(view, "metadata", "annotations"), NO_EFFECT: why}
    return view | {
        "metadata": view["metadata"] | {"annotations": annotations},
        "status": {"loadBalancer": {}},
    }
