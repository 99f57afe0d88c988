"""Checks the domains of a deployment against each other and against those of the cluster. Pure."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.domains import are_alike, owner_of, place_of
from swarmlet.coordinator.state.names import is_over, shown_name
from swarmlet.coordinator.state.targets import serves
from swarmlet.errors import invalid_request
from swarmlet.model.network_spec import Domain
from swarmlet.model.workload import WorkloadSpec


def without_implied(specs: Sequence[WorkloadSpec], why: str) -> tuple[list[WorkloadSpec], list[str]]:
    """Return workloads without the domains of their labels, and a warning for each with the reason."""
    names = sorted({domain.name for spec in specs for domain in spec.domains or () if domain.implied})
    kept = [_with(spec, [one for one in spec.domains or () if not one.implied]) for spec in specs]
    return kept, [f"{name} is left out: {why}" for name in names]


def claimed(
    cluster: ClusterState, specs: Sequence[WorkloadSpec], ending: Collection[str] = ()
) -> tuple[list[WorkloadSpec], list[str]]:
    """Return workloads without the implied domains that others have, and a warning for each of those.

    ``specs`` replace the workloads of their names, and those with a name in ``ending`` end.

    Raises:
        SwarmletError: ``SWL-608``: another application has a domain, or the cluster has a proxy already.
    """
    if not any(spec.domains or spec.proxy for spec in specs):
        return list(specs), []
    replaced = {*ending, *(spec.name for spec in specs)}
    rows = (row for row in cluster.workloads.values() if row.spec.domains or row.spec.proxy)
    others = [
        row.spec
        for row in rows
        if row.spec.name not in replaced and serves(row) and not is_over(cluster, row)
    ]
    proxies = [spec for spec in (*others, *specs) if spec.proxy]
    if any(spec.proxy for spec in specs) and (proxies[1:] or proxies[0].replicas > 1):
        raise invalid_request("a cluster has one proxy for domains", "stratoswarm domains on NODE  moves it")
    claims = _Claims(cluster)
    for spec in others:
        for domain in spec.domains or ():
            claims.add(spec, domain)
    kept, warnings = [], []
    for spec in specs:
        faults = {domain: claims.add(spec, domain) for domain in spec.domains or ()}
        for domain, fault in faults.items():
            if fault and not domain.implied:
                raise invalid_request(
                    fault, "choose another domain or path, or take it from that workload first"
                )
            warnings += [f"{spec.own_name} gets no domain from its labels: {fault}"] if fault else []
        # Without the guarded part of a name, another part of it might let everybody in.
        lost = {domain.name for domain, fault in faults.items() if fault}
        kept.append(_with(spec, [domain for domain in faults if domain.name not in lost]))
    return kept, warnings


class _Claims:
    """The first workload of each name, and of each name with a path."""

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._names: dict[str, WorkloadSpec] = {}
        self._places: dict[object, tuple[WorkloadSpec, Domain]] = {}

    def add(self, spec: WorkloadSpec, domain: Domain) -> str:
        """Give a workload a domain, or return why it does not get it."""
        holder = self._names.setdefault(domain.name, spec)
        if owner_of(holder) != owner_of(spec):
            owner = f"the application {holder.app}" if holder.app else shown_name(self._cluster, holder)
            return f"the domain {domain.name} belongs to {owner}"
        holder, first = self._places.setdefault(place_of(domain), (spec, domain))
        if not are_alike(domain, first):
            return f"{holder.own_name} has {domain.name}{domain.path.rstrip('/')} too, with other settings"
        return ""


def _with(spec: WorkloadSpec, domains: Sequence[Domain]) -> WorkloadSpec:
    return replace(spec, domains=tuple(domains) or UNSET) if spec.domains else spec
