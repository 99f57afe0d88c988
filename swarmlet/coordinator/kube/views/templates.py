"""Describes workloads that no manifest describes as pod templates, as far as Kubernetes has words. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping

from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.manifests.kubernetes.tables import PROCESS
from swarmlet.model.spec import HealthCheck
from swarmlet.model.workload import Resources, WorkloadSpec


def pod_spec(specs: Mapping[str, WorkloadSpec], *, ends: bool) -> Object:
    """Return the ``spec`` of a pod of workloads, by the names of their containers."""
    first = next(iter(specs.values()))
    return {
        "containers": [_container(name, spec) for name, spec in specs.items()],
        "restartPolicy": "Never" if ends else "Always",
        "terminationGracePeriodSeconds": math.ceil(first.stop_grace_s),
        **({} if first.kind.needs_engine else {"runtimeClassName": PROCESS}),
    }


def _container(name: str, spec: WorkloadSpec) -> Object:
    options = spec.container or None
    numbers = ((port.port, "UDP" if port.is_udp else "TCP") for port in spec.ports)
    ports = dict.fromkeys(((spec.port, "TCP"), *numbers))
    fields = {
        "name": name,
        "image": spec.image or spec.kind.value,
        "command": options and list(options.entrypoint),
        "args": list(spec.command),
        "workingDir": options and options.directory,
        "env": [{"name": variable, "value": value} for variable, value in spec.env.items()],
        "ports": [{"containerPort": port, "protocol": protocol} for port, protocol in ports if port],
        "resources": _resources(spec.resources),
    }
    if spec.health is not None:
        fields["readinessProbe" if spec.health.only_tells else "livenessProbe"] = _probe(spec.health, spec)
        if spec.health.ready:
            fields["readinessProbe"] = _probe(spec.health.readiness, spec)
    return {field: value for field, value in fields.items() if value}


def _resources(resources: Resources) -> Object:
    limits = {
        "cpu": resources.cpu and f"{math.ceil(resources.cpu * 1000)}m",
        "memory": resources.memory_mb and f"{resources.memory_mb}M",
        "nvidia.com/gpu": resources.gpus and str(resources.gpus),
    }
    limits = {name: value for name, value in limits.items() if value}
    return {"limits": limits} if limits else {}


def _probe(health: HealthCheck, spec: WorkloadSpec) -> Object:
    port = health.port or spec.port or next((port.port for port in spec.ports if port.port), None)
    if health.command:
        action: Object = {"exec": {"command": list(health.command)}}
    elif port is None:
        return {}  # the node chooses the port
    elif health.http:
        action = {"httpGet": {"path": health.http, "port": port}}
    else:
        action = {"tcpSocket" if health.tcp else "grpc": {"port": port}}
    return {
        **action,
        "periodSeconds": math.ceil(health.every_s),
        "timeoutSeconds": math.ceil(health.timeout_s),
        "failureThreshold": health.retries,
    }
