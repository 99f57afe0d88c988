"""Decides which workloads get the requests for each domain and path. Pure.

A domain belongs to one application, which is the one that had it first.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.discovery.mdns import LocalName
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_well
from swarmlet.coordinator.state.targets import Backend, Target, TargetKind, serves
from swarmlet.link.network_messages import HTTP_PORT
from swarmlet.model.digest import sha256_hex
from swarmlet.model.network_spec import Domain
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.workload import WorkloadSpec, main_port


class Site(NamedTuple):
    """A domain with its path, and the workloads that share its requests."""

    domain: Domain
    target: Target


def owner_of(spec: WorkloadSpec) -> tuple[str, str]:
    """Return to whom the domains of a workload belong: its application, or else itself."""
    return spec.app, "" if spec.app else spec.name


def place_of(domain: Domain) -> tuple[str, str, bool]:
    """Return what tells the requests of a domain from those of others."""
    return domain.name, domain.path, domain.exact


def are_alike(domain: Domain, other: Domain) -> bool:
    """Return whether two workloads can share the requests of their domains."""
    return replace(domain, port=other.port, implied=other.implied) == other


def sites_of(rows: Iterable[WorkloadRecord]) -> list[Site]:
    """Return the sites of some workloads, which come oldest first."""
    owners: dict[str, tuple[str, str]] = {}
    shared: dict[tuple[str, str, bool], list[tuple[Domain, WorkloadRecord]]] = {}
    for row in filter(serves, rows):
        for domain in row.spec.domains or ():
            if owners.setdefault(domain.name, owner_of(row.spec)) == owner_of(row.spec):
                shared.setdefault(place_of(domain), []).append((domain, row))
    return [_site(shared[place]) for place in sorted(shared)]


def proxy_replica(cluster: ClusterState, proxies: Sequence[WorkloadRecord]) -> AssignmentRecord | None:
    """Return the replica of the proxy that runs, on a node that is heard of."""
    records = (record for row in proxies[:1] for record in cluster.latest(row.workload_id).values())
    return next(
        (one for one in records if is_well(one, proxies[0].spec, cluster.nodes.get(one.node_uid))), None
    )


def local_names(
    cluster: ClusterState, proxies: Sequence[WorkloadRecord], sites: Iterable[Site]
) -> dict[str, LocalName]:
    """Return the domains that end in ``.local``, without that, each with the address of the proxy's node."""
    homes = (uid for row in proxies[:1] for uid in cluster.replicas(row.workload_id).homes)
    member = cluster.groups.find(node_uid := next(homes, ""))
    if member is None:
        return {}
    place = LocalName(HTTP_PORT, "" if member[1].facts.here else cluster.nodes[node_uid].seen)
    names = (site.domain.name for site in sites if not site.domain.name.startswith("*"))
    return {name.removesuffix(".local"): place for name in names if name.endswith(".local")}


def _site(claims: list[tuple[Domain, WorkloadRecord]]) -> Site:
    first = claims[0][0]
    port = _port_of(*claims[0])

    def backends() -> Iterator[Backend]:
        for domain, row in claims:
            if are_alike(domain, first):
                own = _port_of(domain, row)
                yield Backend(row, {port: own} if port and own else {})

    key = sha256_hex(repr(place_of(first)).encode())[:16]
    name = first.name + first.path.rstrip("/")
    return Site(first, Target(TargetKind.DOMAIN, key, (*backends(),), (name,), port=port))


def _port_of(domain: Domain, row: WorkloadRecord) -> int:
    return (row.spec.kind.needs_engine and domain.port) or main_port(row.spec)
