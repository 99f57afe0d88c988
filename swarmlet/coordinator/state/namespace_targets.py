"""Makes the targets of a namespace of Kubernetes: its Services, their replicas, its external names. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Final

from swarmlet.coordinator.state.targets import Backend, Target, TargetKind, serves
from swarmlet.manifests.kubernetes.names import cluster_ip, host_names, namespace_of, service_variables
from swarmlet.model.network_spec import Service
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.workload import OnPartition, replica_hostname

#: The most replicas of a workload that have names of their own.
MOST_NAMED_REPLICAS: Final = 32

_Selected = tuple[WorkloadRecord, Service]


def namespace_targets(app: str, rows: Iterable[WorkloadRecord]) -> list[Target]:
    """Return the targets of the pods among an application's workloads, which come oldest first."""
    namespace, selected = namespace_of(app), defaultdict[str, list[_Selected]](list)
    replicas, external = list[Target](), dict[str, Target]()
    for row in rows:
        if row.stopping or not (pod := row.spec.pod):
            continue
        for service in pod.services:
            selected[service.name].append((row, service))
        replicas += _replicas(namespace, row, pod.services)
        for name, host in pod.external_names.items():
            if serves(row) or name not in external:  # a task keeps what it began with
                names, backends = host_names(name, namespace), (Backend(row),)
                external[name] = Target(TargetKind.EXTERNAL, names[2], backends, names, external=host.lower())
    for name, target in external.items():
        if target.external != name and (target.external in selected or target.external in external):
            external[name] = target._replace(external=host_names(target.external, namespace)[-1])
    services = [_service(namespace, pods) for pods in selected.values()]
    return [*services, *(external[name] for name in external if name not in selected), *replicas]


def from_outside(app: str, target: Target) -> Target:
    """Return a target as other namespaces have it: under its longer names, and at its own ports alone."""
    suffix = host_names("", namespace_of(app))[-1]
    short = {name.removesuffix(suffix) for name in target.names if name.endswith(suffix)}
    return target._replace(
        names=tuple(name for name in target.names if name not in short),
        of_engine=(),
        variables={},
        is_declared_only=bool(target.cluster_ip),
    )


def _service(namespace: str, pods: Sequence[_Selected]) -> Target:
    _, service = max(reversed(pods), key=lambda pod: serves(pod[0]))  # a task keeps what it began with
    names = host_names(service.name, namespace)
    backends = tuple(Backend(row, _moved_ports(own), own.replica, own.unready) for row, own in pods)
    ports = tuple(port.port for port in service.ports)
    is_of_engine = any(names[-1] in _engine_names(row) for row, _ in pods) and (
        service.is_headless or service.udp
    )
    of_engine = names if is_of_engine else ()
    target = Target(TargetKind.SERVICE, names[2], backends, names, of_engine, ports[0] if ports else 0, ports)
    if service.is_headless:
        return target
    variables = service_variables(service.name, ((port.name, port.port) for port in service.ports), "")
    return target._replace(
        cluster_ip=cluster_ip(service.name, namespace, service.cluster_ip), variables=variables
    )


def _moved_ports(service: Service) -> dict[int, int]:
    """Return the ports of a Service with their targets; without an address nothing changes a port."""
    return {} if service.is_headless else {port.port: port.target or 0 for port in service.ports}


def _replicas(namespace: str, row: WorkloadRecord, services: Sequence[Service]) -> Iterator[Target]:
    """Yield the replicas behind a headless Service, and those of a StatefulSet, as ``db-0.SERVICE``."""
    spec = row.spec
    whole = (service for service in services if service.replica is None)
    naming = [one.name for one in whole if one.is_headless or spec.on_partition is OnPartition.STOP]
    is_numbered = bool(spec.container and spec.container.numbered)
    count = 0 if spec.mode is Mode.DAEMON or not naming else MOST_NAMED_REPLICAS if is_numbered else 1
    for number in islice(sorted(row.numbers), count):
        if host := replica_hostname(spec, number):
            each = [host_names(f"{host.lower()}.{name}", namespace) for name in naming]
            of_engine = (
                names
                for name, names in zip(naming, each, strict=True)
                if is_numbered and host_names(name, namespace)[-1] in _engine_names(row)
            )
            backend = Backend(row, replica=number, unready=True)
            key = f"{spec.name}.{number}"
            yield Target(TargetKind.REPLICA, key, (backend,), sum(each, ()), sum(of_engine, ()))


def _engine_names(row: WorkloadRecord) -> tuple[str, ...]:
    return row.spec.together.names if row.spec.together else ()
