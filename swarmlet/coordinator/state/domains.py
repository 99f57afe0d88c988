"""Decides which workloads get the requests for each domain and path. Pure.

A domain belongs to one application, which is the one that had it first.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.discovery.mdns import LocalName
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_well
from swarmlet.coordinator.state.targets import Backend, Target, TargetKind, serves
from swarmlet.link.network_messages import HTTP_PORT
from swarmlet.model.address import is_ip
from swarmlet.model.digest import sha256_hex
from swarmlet.model.membership import PAST
from swarmlet.model.network_spec import Domain
from swarmlet.model.records import AssignmentRecord, NodeRecord, WorkloadRecord
from swarmlet.model.workload import WorkloadSpec, main_port

#: The most characters before ``.local``: mDNS announces them as one label too.
_MOST_LOCAL: Final = 63


class Site(NamedTuple):
    """A domain with its path, and the workloads that share its requests."""

    domain: Domain
    target: Target


def owner_of(spec: WorkloadSpec) -> tuple[str, str]:
    """Return to whom the domains of a workload belong: its application, or else itself."""
    return spec.app, "" if spec.app else spec.name


def place_of(domain: Domain) -> tuple[str, str, bool]:
    """Return what tells the requests of a domain from those of others; paths count in capitals too."""
    return domain.name, (domain.path if domain.exact else domain.path.rstrip("/")).lower(), domain.exact


def are_alike(domain: Domain, other: Domain) -> bool:
    """Return whether two workloads can share the requests of their domains."""
    return replace(domain, path=other.path, port=other.port, implied=other.implied) == other


def sites_of(rows: Sequence[WorkloadRecord], ended: Collection[str] = ()) -> list[Site]:
    """Return the sites of some workloads, which come oldest first.

    A workload whose id is in ``ended`` keeps its paths while its application serves their name: a guarded
    path must not go to the workload of a shorter one.
    """
    owners: dict[str, tuple[str, str]] = {}
    shared: dict[tuple[str, str, bool], dict[str, tuple[Domain, WorkloadRecord]]] = {}
    claims = [(domain, row) for row in filter(serves, rows) for domain in row.spec.domains or ()]
    for domain, row in (claim for claim in claims if claim[1].workload_id not in ended):
        if owners.setdefault(domain.name, owner_of(row.spec)) == owner_of(row.spec):
            shared.setdefault(place_of(domain), {}).setdefault(row.workload_id, (domain, row))
    newest = {row.spec.name: row for row in rows}
    for domain, row in claims:
        if owners.get(domain.name) == owner_of(row.spec) and newest[row.spec.name] is row:
            shared.setdefault(place_of(domain), {row.workload_id: (domain, row)})
    return [_site([*shared[place].values()]) for place in sorted(shared)]


def with_certificates(domains: Iterable[Domain]) -> dict[str, Domain]:
    """Return the first domain of each name that has a certificate, which counts for all paths of the name."""
    return {domain.name: domain for domain in reversed([*domains]) if domain.certificate}


def proxy_node(cluster: ClusterState, proxies: Sequence[WorkloadRecord]) -> NodeRecord | None:
    """Return the member that runs the proxy, or ran it last."""
    records = (record for row in proxies[:1] for record in cluster.latest(row.workload_id).values())
    nodes = (cluster.nodes.get(record.node_uid) for record in records)
    return next((node for node in nodes if node and node.state not in PAST), None)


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
    node = proxy_node(cluster, proxies)
    member = cluster.groups.find(node.node_uid) if node else None
    if node is None or member is None or not (member[1].facts.here or is_ip(node.seen)):
        return {}
    place = LocalName(HTTP_PORT, "" if member[1].facts.here else node.seen)
    names = (site.domain.name.removesuffix(".local") for site in sites if site.domain.name.endswith(".local"))
    return {name: place for name in names if len(name) <= _MOST_LOCAL and not name.startswith("*")}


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
