"""Shows a Service with its address, its chosen ports, and whether those lead to pods. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from ipaddress import ip_address

from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.records import Record
from swarmlet.coordinator.kube.views.plain_objects import stored_view
from swarmlet.coordinator.kube.views.values import condition, mapping
from swarmlet.manifests.kubernetes.names import Key, cluster_ip
from swarmlet.manifests.kubernetes.object_reader import Part, part_of
from swarmlet.manifests.kubernetes.services import Service


def service_view(
    key: Key,
    record: Record,
    host: str,
    why_closed: Callable[[Service], str],
    why_unanswered: Callable[[Service], str],
) -> Object:
    """Return a Service; ``host`` is the address at which the cluster publishes ports."""
    spec = {"type": "ClusterIP", **mapping(record.manifest, "spec")}
    service = Service(key, part_of(mapping(record.manifest, "spec")))
    if service.ports:
        spec["ports"] = [_port(service, port) for port in service.ports if port]
    if service.type != "ExternalName":
        chosen = service.spec.at("clusterIP").text()
        address = chosen if service.is_headless else cluster_ip(key.name, key.namespace, chosen)
        spec |= {"clusterIP": address, "clusterIPs": [address]}
    status: Object = {"loadBalancer": {}}
    closed = why_closed(service)
    faults = ("PortsOpen", "PortClosed", closed), ("PodsAnswer", "NoEndpoints", why_unanswered(service))
    if conditions := [
        condition(name, record.created_ms, *why, holds=False) for name, *why in faults if why[1]
    ]:
        status |= {"message": "; ".join(entry["message"] for entry in conditions), "conditions": conditions}
    if host and service.type == "LoadBalancer" and not closed:
        status["loadBalancer"] = load_balancer([host])
    return stored_view(key, record) | {"spec": spec, "status": status}


def load_balancer(hosts: Iterable[str]) -> Object:
    """Return the ``loadBalancer`` of a status with these addresses."""
    entries = [{_field_for(host): host} for host in hosts]
    return {"ingress": entries} if entries else {}


def _port(service: Service, port: Part) -> Object:
    chosen = {"nodePort": service.published(port)} if service.type == "NodePort" else {}
    return {"protocol": "TCP", "targetPort": port.at("port").value, **port.value, **chosen}


def _field_for(host: str) -> str:
    try:
        ip_address(host)
    except ValueError:
        return "hostname"
    return "ip"
