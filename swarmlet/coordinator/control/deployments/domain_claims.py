"""Checks the domains of a deployment against each other and against those of the cluster. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.domains import Site, are_alike, owner_of, place_of, stopped_claimants
from swarmlet.coordinator.state.names import is_over, shown_name
from swarmlet.coordinator.state.targets import serves
from swarmlet.coordinator.store.work_commands import Adjust
from swarmlet.errors import invalid_request
from swarmlet.manifests.domains import meant_local_name
from swarmlet.model.names import few
from swarmlet.model.network_spec import Domain
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.rollout import Phase
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import WorkloadSpec

#: The reason why a limited person gets no domain.
NOT_LIMITED: Final = "restricted users cannot assign domains"


def without_implied(specs: Sequence[WorkloadSpec]) -> tuple[list[WorkloadSpec], list[WarningText]]:
    """Return workloads without the domains of their labels, and a warning for each with the reason."""
    names = sorted({domain.name for spec in specs for domain in spec.domains or () if domain.implied})
    kept = [_with(spec, [one for one in spec.domains or () if not one.implied]) for spec in specs]
    return kept, [Harmless.FAILS_OPENLY.note(f"{name} is ignored: {NOT_LIMITED}") for name in names]


def claimed(
    cluster: ClusterState, specs: Sequence[WorkloadSpec], ending: Collection[str] = ()
) -> tuple[list[WorkloadSpec], list[WarningText]]:
    """Return workloads without the implied domains that others have, and a warning for each of those.

    ``specs`` replace the workloads of their names, and those with a name in ``ending`` end.

    Raises:
        SwarmletError: ``SWL-608``: another application has a domain, or the cluster has a proxy already.
    """
    if not any(spec.domains or spec.proxy for spec in specs):
        return list(specs), []
    replaced = {*ending, *(spec.name for spec in specs)}
    rows = [row for row in cluster.listed.values() if row.spec.name not in replaced and serves(row)]
    others = [row.spec for row in rows if (row.spec.domains or row.spec.proxy) and not is_over(cluster, row)]
    if any(spec.proxy for spec in specs):
        _refuse_proxies(sum(spec.replicas for spec in (*others, *specs) if spec.proxy))
    claims = _Claims(cluster)
    for spec in others:
        for domain in spec.domains or ():
            claims.add(spec, domain)
    for spec in (spec for row in rows for spec in _possible_versions(cluster, row)):
        claims.reserve(spec)
    kept, warnings = [], []
    for spec in specs:
        faults = {domain: claims.add(spec, domain) for domain in spec.domains or ()}
        for domain, fault in faults.items():
            if fault and not domain.implied:
                hint = "choose another domain or path, or first remove the domain from that workload"
                raise invalid_request(
                    fault, "choose another domain" if domain.name == cluster.dashboard else hint
                )
            warnings += (
                [Harmless.FAILS_OPENLY.note(f"{spec.own_name} gets no domain from its labels: {fault}")]
                if fault
                else []
            )
        # A path above a lost guard might let everybody in. The others stay, or a shorter one gets them.
        guards = [domain for domain, fault in faults.items() if fault and domain.visitors]
        granted = (domain for domain, fault in faults.items() if not fault)
        kept.append(_with(spec, [one for one in granted if not any(_covers(one, guard) for guard in guards)]))
    return kept, warnings


def holder_of(cluster: ClusterState, name: str) -> str:
    """Return the words for the application that has a domain, or may get it back; else nothing."""
    rows = (row for row in cluster.listed.values() if serves(row) and not is_over(cluster, row))
    specs = (spec for row in rows for spec in (row.spec, *_possible_versions(cluster, row)))
    holders = (spec for spec in specs if any(domain.name == name for domain in spec.domains or ()))
    return next((_owner_in_words(cluster, spec) for spec in holders), "")


def refuse_dashboards(cluster: ClusterState, spec: WorkloadSpec) -> None:
    """Refuse to start a stored workload whose domain went to the dashboard.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    if any(domain.name == cluster.dashboard for domain in spec.domains or ()):
        detail = f"the domain {cluster.dashboard} belongs to the dashboard now"
        raise invalid_request(detail, f"deploy {spec.own_name} with another domain")


def _owner_in_words(cluster: ClusterState, spec: WorkloadSpec) -> str:
    return f"the app {spec.app}" if spec.app else shown_name(cluster, spec)


def released(cluster: ClusterState, request: DeployRequest) -> tuple[Adjust, ...]:
    """Return the changes by which ``prune`` takes the domains from the workloads that a request lacks."""
    names = {workload.name for workload in request.workloads}
    ids = sorted(cluster.names.of_app(request.app)) if request.prune and request.app else ()
    rows = map(cluster.whole.workloads.__getitem__, ids)
    return tuple(
        Adjust(row.workload_id, row.version, replace(row.spec, domains=UNSET, replicas=row.wanted))
        for row in rows
        if row.spec.domains and not row.spec.pod and row.spec.own_name not in names
    )


def closed_paths(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]) -> Iterator[WarningText]:
    """Yield a warning for each path of a deployment's domains that a stopped workload keeps."""
    places = {place_of(domain) for spec in specs for domain in spec.domains or ()}
    hosts, names = {name for name, _, _ in places}, {spec.own_name for spec in specs}
    for row in stopped_claimants(cluster, cluster.names.of_app(app) if places else ()):
        for domain in row.spec.domains or ():
            if row.spec.own_name not in names and domain.name in hosts and place_of(domain) not in places:
                yield Harmless.FAILS_OPENLY.note(
                    f"{domain.name}{domain.path.rstrip('/')} returns error 503, because it is routed to"
                    f" {row.spec.own_name}, which is stopped; to release the path, deploy with --prune"
                )


def misspelt_endings(specs: Iterable[WorkloadSpec]) -> Iterator[WarningText]:
    """Yield a warning for each domain whose ending is nearly one for the own network."""
    for name in sorted({domain.name for spec in specs for domain in spec.domains or ()}):
        if meant := meant_local_name(name):
            yield Harmless.ADVICE.note(
                f"{name} is treated as a public domain, which needs a DNS record: did you mean {meant}?"
            )


def refuse_taken(sites: Iterable[Site], spec: WorkloadSpec, replicas: int = 1) -> None:
    """Refuse to start a stored workload whose domain went to another application, or a second proxy.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    if spec.proxy:
        _refuse_proxies(replicas)
    names = {domain.name for domain in spec.domains or ()}
    for site in sites if names else ():
        if site.domain.name in names and owner_of(site.target.row.spec) != owner_of(spec):
            detail = f"the domain {site.domain.name} belongs to another app now"
            raise invalid_request(detail, f"deploy {spec.own_name} with another domain")


def refuse_regained(
    cluster: ClusterState, sites: Iterable[Site], row: WorkloadRecord, spec: WorkloadSpec
) -> None:
    """Refuse to run a version for a limited person if its workload would get a domain back by that.

    Raises:
        SwarmletError: ``SWL-608``: the workload has lost the domain, or another workload has its path.
    """
    if cluster is cluster.whole or not spec.domains:
        return
    taken = {place_of(site.domain) for site in sites if row.workload_id not in site.target.workload_ids}
    for domain in spec.domains:
        if domain not in (row.spec.domains or ()) or place_of(domain) in taken:
            detail = f"{spec.own_name} would reclaim the domain {domain.name}, and {NOT_LIMITED}"
            raise invalid_request(detail, "ask an administrator to do it")


def _refuse_proxies(count: int) -> None:
    if count > 1:
        raise invalid_request(
            "a cluster can have only one proxy for domains",
            "to move the proxy, run  stratoswarm domains on NODE",
        )


def _possible_versions(cluster: ClusterState, row: WorkloadRecord) -> list[WorkloadSpec]:
    """Return the versions that a workload may get without a request: after a failure, and in its window."""
    rollout = row.rollout
    numbers = (None if rollout.phase is Phase.SETTLED else rollout.good, rollout.next)
    return [cluster.version(row.workload_id, number).spec for number in numbers if number is not None]


class _Claims:
    """The first workload of each name, and of each name with a path."""

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._names: dict[str, WorkloadSpec] = {}
        self._places: dict[object, tuple[WorkloadSpec, Domain]] = {}
        self._brought: dict[str, Domain] = {}

    def reserve(self, spec: WorkloadSpec) -> None:
        """Keep the names of a workload's domains for its application, unless another one has them."""
        for domain in spec.domains or ():
            self._names.setdefault(domain.name, spec)

    def add(self, spec: WorkloadSpec, domain: Domain) -> str:
        """Give a workload a domain, or return why it does not get it."""
        if domain.name == self._cluster.dashboard:
            return f"the domain {domain.name} belongs to the dashboard"
        holder = self._names.setdefault(domain.name, spec)
        if owner_of(holder) != owner_of(spec):
            return f"the domain {domain.name} belongs to {_owner_in_words(self._cluster, holder)}"
        holder, first = self._places.setdefault(place_of(domain), (spec, domain))
        if not are_alike(domain, first):
            return (
                f"{holder.own_name} also uses {domain.name}{domain.path.rstrip('/')}, with different settings"
            )
        brought = self._brought.setdefault(domain.name, domain) if domain.certificate else domain
        if (brought.certificate, brought.key) != (domain.certificate, domain.key):
            return (
                f"{domain.name} already uses the certificate {brought.certificate}, which applies to all its"
                " paths"
            )
        return ""


def _covers(domain: Domain, other: Domain) -> bool:
    """Return whether a domain would get the requests of another one that is left out."""
    (name, path, exact), (other_name, other_path, _) = place_of(domain), place_of(other)
    return name == other_name and not exact and f"{other_path}/".startswith(f"{path}/")


def _with(spec: WorkloadSpec, domains: Sequence[Domain]) -> WorkloadSpec:
    return replace(spec, domains=tuple(domains) or UNSET) if spec.domains else spec


def replaced_labels(versions: Iterable[tuple[WorkloadSpec, WorkloadSpec]]) -> Iterator[WarningText]:
    """Yield a warning for each workload whose new ``x-domain`` takes away domains that its labels gave it."""
    for old, new in versions:
        kept = {(domain.name, domain.path) for domain in new.domains or ()}
        lost = {one.name for one in old.domains or () if one.implied and (one.name, one.path) not in kept}
        if lost and any(not domain.implied for domain in new.domains or ()):
            yield Harmless.AS_WRITTEN.note(
                f"{new.own_name} loses {few(sorted(lost), 5)}, because  x-domain  replaces the domains"
                " from proxy labels and VIRTUAL_HOST. To keep them, list them in  x-domain  too"
            )
