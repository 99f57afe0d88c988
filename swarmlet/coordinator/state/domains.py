"""Decides which workloads get the requests for each domain and path. Pure.

A domain belongs to one application, which is the one that had it first.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.discovery.mdns import LocalName
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import find_latest
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.replicas import is_well
from swarmlet.coordinator.state.targets import Backend, Target, TargetKind, serves
from swarmlet.link.network_messages import HTTP_PORT, PROXY_APP, Endpoint, Route
from swarmlet.link.network_messages import Backend as RouteBackend
from swarmlet.model.address import is_ip, is_loopback
from swarmlet.model.digest import sha256_hex
from swarmlet.model.membership import PAST
from swarmlet.model.network_spec import Domain
from swarmlet.model.records import AssignmentRecord, NodeRecord, WorkloadRecord
from swarmlet.model.workload import WorkloadSpec, main_port
from swarmlet.tokens.check import portless

#: The most characters before ``.local``: mDNS announces them as one label too.
_MOST_LOCAL: Final = 63

#: The name of the proxy's route to the dashboard. No workload, replica or site can have it.
DASHBOARD: Final = "DASHBOARD"
#: That route. Its one replica is on no node, so an agent asks the coordinator for each connection.
DASHBOARD_ROUTE: Final = Route(
    PROXY_APP, DASHBOARD, (RouteBackend(DASHBOARD, (Endpoint(DASHBOARD, "", (HTTP_PORT,)),)),), ()
)


class Site(NamedTuple):
    """A domain with its path, and the workloads that share its requests."""

    domain: Domain
    target: Target

    @property
    def is_closed(self) -> bool:
        """Whether it only keeps its requests from a shorter path, since no workload is to get them."""
        return all(backend.row.stopping for backend in self.target.backends)

    @property
    def is_guarded(self) -> bool:
        """Whether it has today's default for its clients, which one of its workloads is enough to give it."""
        return any(backend.row.spec.guarded for backend in self.target.backends)


def owner_of(spec: WorkloadSpec) -> tuple[str, str]:
    """Return to whom the domains of a workload belong: its application, or else itself."""
    return spec.app, "" if spec.app else spec.name


def place_of(domain: Domain) -> tuple[str, str, bool]:
    """Return what tells the requests of a domain from those of others; paths count in capitals too."""
    return domain.name, (domain.path if domain.exact else domain.path.rstrip("/")).lower(), domain.exact


def are_alike(domain: Domain, other: Domain) -> bool:
    """Return whether two workloads can share the requests of their domains."""
    return replace(domain, path=other.path, port=other.port, implied=other.implied) == other


def sites_of(
    rows: Sequence[WorkloadRecord], ended: Collection[str] = (), stopped: Iterable[WorkloadRecord] = ()
) -> list[Site]:
    """Return the sites of some workloads, which come oldest first.

    A workload whose id is in ``ended``, and one of ``stopped``, keeps its paths while its application serves
    their name: a guarded path must not go to the workload of a shorter one.
    """
    owners: dict[str, tuple[str, str]] = {}
    shared: dict[tuple[str, str, bool], dict[str, tuple[Domain, WorkloadRecord]]] = {}
    claims = _claims(filter(serves, rows))
    for domain, row in (claim for claim in claims if claim[1].workload_id not in ended):
        if owners.setdefault(domain.name, owner_of(row.spec)) == owner_of(row.spec):
            shared.setdefault(place_of(domain), {}).setdefault(row.workload_id, (domain, row))
    newest = {row.spec.name: row for row in rows}
    for domain, row in claims:
        if owners.get(domain.name) == owner_of(row.spec) and newest[row.spec.name] is row:
            shared.setdefault(place_of(domain), {row.workload_id: (domain, row)})
    for domain, row in _claims(stopped):
        if owners.get(domain.name) == owner_of(row.spec):
            plain = replace(domain, certificate=None, key=None)  # so that its secrets can be removed
            shared.setdefault(place_of(domain), {row.workload_id: (plain, row)})
    return [_site([*shared[place].values()]) for place in sorted(shared)]


def list_vacant(taken: Collection[str], stopped: Iterable[WorkloadRecord]) -> list[Site]:
    """Return a closed site for each domain of a stopped app whose name is not ``taken``, even by a wildcard.

    It only tells visitors that the app does not run: any other app may claim the name. A certificate from a
    secret is left out, so that the secret can be removed.
    """
    vacant: dict[tuple[str, str, bool], Site] = {}
    for domain, row in _claims(row for row in stopped if not row.rollout.dropped):
        names = {domain.name, f"*.{domain.name.partition('.')[2]}"}
        if names.isdisjoint(taken) and not (domain.certificate or domain.name.startswith("*")):
            vacant.setdefault(place_of(domain), _site([(domain, row)]))
    return [*vacant.values()]


def stopped_claimants(cluster: ClusterState, workload_ids: Iterable[str]) -> list[WorkloadRecord]:
    """Return the stopped workloads among some that have domains and no successor, newest first.

    Pods are left out: their paths last as long as their Ingresses (``domains/ingress_paths.py``).
    """

    def has_successor(row: WorkloadRecord) -> bool:
        latest = find_latest(cluster.whole, row.instance, row.spec.own_name)
        return latest is not None and latest.workload_id != row.workload_id

    rows = filter(None, map(cluster.workloads.get, workload_ids))
    stopped = (row for row in rows if row.stopping and row.spec.domains and row.spec.app and not row.spec.pod)
    claimants = (row for row in stopped if not has_successor(row))
    return sorted(claimants, key=lambda row: (row.created_ms, row.workload_id), reverse=True)


def holders_of_paths(cluster: ClusterState) -> set[str]:
    """Return the ids of the workloads that have a site, also of failed and stopped ones."""
    rows = sorted(
        (row for row in cluster.listed.values() if row.spec.domains), key=lambda row: row.created_ms
    )
    ended = {row.workload_id for row in rows if is_over(cluster, row)}
    sites = sites_of(rows, ended, stopped_claimants(cluster, ended))
    return {workload_id for site in sites for workload_id in site.target.workload_ids}


def with_closed(sites: Sequence[Site], claims: Iterable[tuple[str, Domain]]) -> list[Site]:
    """Return sites with a closed one for each further path that the application of a name claims."""
    apps = {site.domain.name: site.target.row.spec.app for site in sites}
    by_place = {place_of(site.domain): site for site in sites}
    for app, domain in claims:
        if apps.get(domain.name) == app:
            by_place.setdefault(place_of(domain), Site(domain, Target(TargetKind.DOMAIN, "", (), ())))
    return [*by_place.values()]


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


def proxy_addresses(
    cluster: ClusterState, proxies: Sequence[WorkloadRecord], hosts: tuple[str, ...]
) -> tuple[str, ...]:
    """Return the addresses of the proxy's node; those are ``hosts`` on the machine of the coordinator."""
    node = proxy_node(cluster, proxies)
    if node is None:
        return ()
    member, seen = cluster.groups.find(node.node_uid), portless(node.seen)
    is_here = is_loopback(seen) or (member is not None and member[1].facts.here)
    return hosts if is_here and hosts else tuple(filter(None, [seen]))


def local_names(
    cluster: ClusterState, proxies: Sequence[WorkloadRecord], sites: Iterable[Site]
) -> dict[str, LocalName]:
    """Return the domains that end in ``.local``, without that, each with the address of the proxy's node."""
    addresses = proxy_addresses(cluster, proxies, ("",))  # without an address mDNS announces this machine
    if not addresses or (addresses[0] and not is_ip(addresses[0])):
        return {}
    place = LocalName(HTTP_PORT, addresses[0])
    domains = (cluster.dashboard, *(site.domain.name for site in sites))
    names = (name.removesuffix(".local") for name in domains if name.endswith(".local"))
    return {name: place for name in names if len(name) <= _MOST_LOCAL and not name.startswith("*")}


def _claims(rows: Iterable[WorkloadRecord]) -> list[tuple[Domain, WorkloadRecord]]:
    return [(domain, row) for row in rows for domain in row.spec.domains or ()]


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
