"""Shows the domains of a cluster, each with its certificate, and why one is not served. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.domains import Site, place_of, proxy_addresses, proxy_node, proxy_replica
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.state.network_state import NetworkState
from swarmlet.coordinator.state.replicas import HEARD_OF
from swarmlet.coordinator.views.network import reached
from swarmlet.coordinator.views.workloads import current_status
from swarmlet.link.network_messages import HTTP_PORT, HTTPS_PORT
from swarmlet.model.names import few
from swarmlet.model.network_spec import Domain, is_private
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.states import WorkloadState
from swarmlet.model.views import DomainList, DomainState, DomainView, ProxyView

_OFF: Final = "domains are off:  stratoswarm domains on  starts the proxy that serves them"


class _Verdict(NamedTuple):
    state: DomainState
    why: str = ""


_SERVED: Final = _Verdict(DomainState.SERVED)


class Domains:
    """The domains of the whole cluster at ``now_ms``; ``hosts`` are the addresses of the coordinator."""

    def __init__(
        self, cluster: ClusterState, network: NetworkState, now_ms: int, hosts: tuple[str, ...]
    ) -> None:
        self._cluster, self._network, self._status, self._now_ms = (
            cluster.whole,
            network,
            network.proxy,
            now_ms,
        )
        self._is_limited = cluster is not cluster.whole
        self._row = next(iter(network.directory.proxies), None)
        self._node = proxy_node(self._cluster, network.directory.proxies)
        #: The addresses of the proxy's node, as far as the cluster knows them.
        self.addresses = proxy_addresses(self._cluster, network.directory.proxies, hosts)
        self._of_proxy = self._proxy_verdict()

    def listing(self) -> DomainList:
        """Return the proxy and all domains."""
        row, name = self._row, self._node.name if self._node else ""
        state, root = self._of_proxy, self._status.root
        proxy = ProxyView(row.workload_id, name, self.addresses, *state, root) if row else None
        return DomainList(proxy=proxy, items=tuple(map(self._view, self._network.directory.sites)))

    def of(self, row: WorkloadRecord) -> Iterator[DomainView]:
        """Yield the domains of a workload."""
        sites = self._network.directory.site_at
        for domain in row.spec.domains or ():
            if (site := sites.get(place_of(domain))) and row.workload_id in site.target.workload_ids:
                view = self._view(site)
                # The proxy and its node are hidden from a limited person.
                why = view.why and "an administrator sees why"
                yield replace(view, workloads=(), why=why, networks=()) if self._is_limited else view
            else:
                why = (
                    "another workload has it"
                    if site
                    else "its workload does not run, or another one has the name"
                )
                yield DomainView(domain.name, domain.path, url_of(domain), (), DomainState.FAILED, why)

    def warnings(self) -> Iterator[str]:
        """Yield what keeps a proxy that is on from serving, and the certificates that do not renew."""
        if self._row is not None and self._of_proxy.state is DomainState.FAILED:
            yield f"no domain is served: {self._of_proxy.why}"
        if overdue := sorted(
            name for name, one in self._status.certificates.items() if one.is_overdue(self._now_ms)
        ):
            yield f"the certificate of {few(overdue, 3)} runs out:  stratoswarm domains  says why"

    def _view(self, site: Site) -> DomainView:
        domain, ids = site.domain, site.target.workload_ids
        certificate = self._status.certificates.get(domain.name)
        reports = (report for key in ids for report in self._network.reports_of(key).values())
        return DomainView(
            domain.name,
            domain.path,
            url_of(domain),
            tuple(shown_name(self._cluster, backend.row.spec) for backend in site.target.backends),
            *self._verdict(site),
            certificate.issuer if certificate else "",
            certificate.expires_ms if certificate else None,
            tuple(sorted({report.subnet for report in reports} - {""})),
        )

    def _proxy_verdict(self) -> _Verdict:
        row, node = self._row, self._node
        if row is None:
            return _Verdict(DomainState.FAILED, _OFF)
        if node is not None and node.state not in HEARD_OF:
            return _Verdict(DomainState.FAILED, f"{node.name}, the node of the proxy, is {node.state}")
        if node is None or proxy_replica(self._cluster, [row]) is None:
            status = current_status(self._cluster, row)
            is_coming = status.state is WorkloadState.STARTING and "SWL-" not in status.reason
            why = f"the proxy is {status.state}{': ' * bool(status.reason)}{status.reason}"
            return _Verdict(DomainState.WAITING if is_coming else DomainState.FAILED, why)
        report = self._network.reports_of(row.workload_id).get(node.node_uid)
        is_open = report is not None and {HTTP_PORT, HTTPS_PORT} <= {*report.opened}
        closed = () if report is None or is_open else (text.partition(";")[0] for text in report.problems)
        faults = (
            "" if "ports" in node.capabilities else _needs_ports(node.name),
            *(f"on {node.name} {text}" for text in closed),
            self._status.trouble,
        )
        if fault := next(filter(None, faults), ""):
            return _Verdict(DomainState.FAILED, fault)
        return _SERVED if is_open and self._status.root else _Verdict(DomainState.WAITING, "the proxy starts")

    def _verdict(self, site: Site) -> _Verdict:
        if site.is_closed:
            return _Verdict(DomainState.FAILED, why_closed(self._cluster, site))
        if self._of_proxy != _SERVED:
            return self._of_proxy
        if site.domain not in self._status.loaded:
            return _Verdict(DomainState.WAITING, "the proxy does not have it yet")
        of_certificate = self._certificate_verdict(site.domain.name)
        if of_certificate.state is DomainState.SERVED and (
            why := reached(self._cluster, self._network, site.target).why
        ):
            return _Verdict(DomainState.FAILED, f"visitors get the error 502: {why}")
        return of_certificate

    def _certificate_verdict(self, name: str) -> _Verdict:
        status, brought = self._status, self._network.directory.brought.get(name)
        certificate, failure = status.certificates.get(name), status.failures.get(name)
        if name in status.unusable:
            return _Verdict(DomainState.FAILED, status.unusable[name])
        if certificate and not certificate.is_overdue(self._now_ms):
            return _SERVED
        advice = f"set the secret {brought.certificate} anew" if brought else "; ".join(self._causes(name))
        if certificate is None:
            if failure:
                return _Verdict(DomainState.FAILED, f"it has no certificate: {advice}")
            return _Verdict(
                DomainState.WAITING, "; ".join(["its certificate is ordered", *self._causes(name)])
            )
        if certificate.expires_ms <= self._now_ms:
            return _Verdict(DomainState.FAILED, f"its certificate has run out: {advice}".removesuffix(": "))
        return _Verdict(DomainState.SERVED, f"its certificate runs out: {advice}".removesuffix(": "))

    def _causes(self, name: str) -> Iterator[str]:
        """Yield what may keep an authority from issuing a certificate, and what it has said."""
        leads_to, own = self._status.addresses.get(name), few(self.addresses, 2)
        if leads_to == ():
            yield "the name leads nowhere: give it the address of your router or server in DNS"
        elif leads_to and self._node and {*leads_to}.isdisjoint(self.addresses):
            node = f"{self._node.name} ({own})"
            yield f"the name leads to {few(leads_to, 2)}, whose ports 80 and 443 have to lead to {node}"
        if failure := self._status.failures.get(name):
            yield f"the order failed with: {failure}"


def url_of(domain: Domain) -> str:
    """Return the address of a domain that a browser opens without a warning."""
    scheme = "http" if is_private(domain.name) and not domain.certificate else "https"
    return f"{scheme}://{domain.name}{domain.path.removesuffix('/') if not domain.exact else domain.path}"


def why_closed(cluster: ClusterState, site: Site) -> str:
    """Return why the path of a stopped workload is not served, and what helps."""
    name = shown_name(cluster, site.target.row.spec)
    return f"visitors get the error 503: {name} is stopped; deploy it, or give its path up by  deploy --prune"


def _needs_ports(node: str) -> str:
    """Return why a node does not open the ports of the proxy."""
    return f"{node} may not open ports:  stratoswarm nodes grant {node} --allow ports"
