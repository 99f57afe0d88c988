"""What a name leads to: a workload, a Service of Kubernetes, one replica, or a domain. Values only."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from types import MappingProxyType
from typing import NamedTuple

from swarmlet.model.records import WorkloadRecord
from swarmlet.model.workload import keeps_running, main_port


class TargetKind(enum.Enum):
    """The kind of thing that has a name."""

    WORKLOAD = enum.auto()
    SERVICE = enum.auto()
    REPLICA = enum.auto()
    EXTERNAL = enum.auto()
    DOMAIN = enum.auto()


class Backend(NamedTuple):
    """A workload behind a name; the fields mean what they do in the message ``Backend``."""

    row: WorkloadRecord
    ports: Mapping[int, int] = MappingProxyType({})
    replica: int | None = None
    unready: bool = False


class Target(NamedTuple):
    """Some host names and their workloads; further fields mean what they do in the message ``Route``."""

    kind: TargetKind
    service: str
    backends: tuple[Backend, ...]
    names: tuple[str, ...]
    of_engine: tuple[str, ...] = ()
    port: int = 0
    declared: tuple[int, ...] = ()
    is_declared_only: bool = False
    cluster_ip: str = ""
    variables: Mapping[str, str] = MappingProxyType({})
    external: str = ""

    @property
    def row(self) -> WorkloadRecord:
        """The oldest of its workloads."""
        return self.backends[0].row

    @property
    def spellings(self) -> tuple[str, ...]:
        """Those of its names that have capitals in the specification, as they are written there."""
        spec = self.row.spec
        written = (*(spec.names or ()), *(spec.together.names if spec.together else ()))
        hosts = dict.fromkeys(name.rpartition("/")[2] for name in written if name != name.lower())
        return tuple(host for host in hosts if host != host.lower() and host.lower() in self.names)

    @property
    def leads_inward(self) -> bool:
        """Whether it is an external name for a Service of the cluster, and so none for a host."""
        return self.external.endswith((".svc", ".svc.cluster.local"))

    @property
    def workload_ids(self) -> tuple[str, ...]:
        """The workloads that get its connections; an external name only belongs to its workload."""
        return () if self.external else tuple(backend.row.workload_id for backend in self.backends)


def workload_target(row: WorkloadRecord, of_engine: tuple[str, ...]) -> Target:
    """Return a workload as a target, without its names."""
    spec = row.spec
    declared = filter(None, {spec.port, *(port.port for port in spec.ports if not port.is_udp)})
    return Target(
        TargetKind.WORKLOAD, spec.name, (Backend(row),), (), of_engine, main_port(spec), (*sorted(declared),)
    )


def serves(row: WorkloadRecord) -> bool:
    """Return whether a workload is one that others connect to: it runs until it is stopped."""
    return keeps_running(row.spec) and not row.stopping
