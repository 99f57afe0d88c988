"""Shows the domains of a cluster, each with its certificate, and why one is not served. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from http import HTTPStatus
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.domains import Site, place_of, proxy_addresses, proxy_node, proxy_replica
from swarmlet.coordinator.state.lost_volumes import loss_of
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.state.network_state import NetworkState
from swarmlet.coordinator.views.network import reached
from swarmlet.coordinator.views.workloads import current_status
from swarmlet.link.network_messages import HTTP_PORT, HTTPS_PORT
from swarmlet.model.admission import choose_domain_clients
from swarmlet.model.membership import ONLINE
from swarmlet.model.names import few
from swarmlet.model.network_spec import Domain, Proxy
from swarmlet.model.notes import Note
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.states import WorkloadState
from swarmlet.model.views import DomainList, DomainState, DomainView, ProxyView
from swarmlet.model.workload import WorkloadSpec

_LOST: Final = (
    "the proxy has lost its certificates; to get new ones, run  stratoswarm domains on --leave-volumes"
)
_OFF: Final = "domains are off; to start the proxy that serves them, run  stratoswarm domains on"
_SERVICES_SAY: Final = "to see why, run  kubectl get services -o wide"
_NO_POD: Final = f"no pod is behind the domain's Ingress; {_SERVICES_SAY}"
#: Replaces each reason for a limited person, from whom the proxy and its node are hidden.
_HIDDEN: Final = "ask an administrator for the reason"


class _Verdict(NamedTuple):
    state: DomainState
    why: str = ""


_SERVED: Final = _Verdict(DomainState.SERVED)
#: The scheme that each port of the proxy serves.
_SCHEMES: Final = {HTTP_PORT: "http", HTTPS_PORT: "https"}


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
        self._proxy = (self._row and self._row.spec.proxy) or Proxy()
        self._node = proxy_node(self._cluster, network.directory.proxies)
        #: The addresses of the proxy's node, as far as the cluster knows them.
        self.addresses = proxy_addresses(self._cluster, network.directory.proxies, hosts)
        report = (
            network.reports_of(self._row.workload_id).get(self._node.node_uid)
            if self._row and self._node
            else None
        )
        #: The schemes whose ports are open there, and the node's words about the other ports.
        self._schemes = [_SCHEMES[port] for port in _SCHEMES if report and port in report.opened]
        self._problems = report.problems if report and len(self._schemes) < len(_SCHEMES) else ()
        self._of_proxy = self._proxy_verdict()

    def listing(self) -> DomainList:
        """Return the proxy and all domains."""
        row, name = self._row, self._node.name if self._node else ""
        state, root = self._of_proxy, self._status.root
        proxy = ProxyView(row.workload_id, name, self.addresses, *state, root) if row else None
        return DomainList(
            proxy=proxy,
            items=(*map(self._view, self._network.directory.sites), *self._empty()),
            dashboard=self.dashboard(),
        )

    def dashboard(self) -> DomainView | None:
        """Return the domain of the dashboard, if it has one."""
        if not (name := self._cluster.dashboard):
            return None
        certificate = self._status.certificates.get(name)
        issued = (certificate.issuer, certificate.expires_ms) if certificate else ("", None)
        return DomainView(name, "/", f"https://{name}", (), *self._dashboard_verdict(name), *issued)

    def is_private(self, name: str) -> bool:
        """Return whether a domain gets its certificate from the proxy's own authority."""
        return self._proxy.is_private(name)

    def of(self, row: WorkloadRecord) -> Iterator[DomainView]:
        """Yield the domains of a workload."""
        sites = self._network.directory.site_at
        for domain in row.spec.domains or ():
            if (site := sites.get(place_of(domain))) and row.workload_id in site.target.workload_ids:
                view = self._view(site)
                why = view.why and _HIDDEN
                yield replace(view, workloads=(), why=why, networks=()) if self._is_limited else view
            else:
                why = (
                    "another workload uses this domain"
                    if site
                    else "the domain's workload is not running, or another workload uses the domain"
                )
                yield DomainView(domain.name, domain.path, self._url_of(domain), (), DomainState.FAILED, why)

    def has_note_for(self, domain: DomainView) -> bool:
        """Return whether a domain fails for a fault of the proxy, which :meth:`warnings` reports."""
        return self._row is not None and not self._is_limited and domain.why == self._of_proxy.why

    def foreseen(self, spec: WorkloadSpec) -> dict[str, str]:
        """Return the addresses that a workload would get, each with why the proxy would not serve it."""
        verdicts = {self._url_of(domain): self._scheme_verdict(domain) for domain in spec.domains or ()}
        reasons = {url: why if state is DomainState.FAILED else "" for url, (state, why) in verdicts.items()}
        return {url: why and _HIDDEN for url, why in reasons.items()} if self._is_limited else reasons

    def warnings(self) -> Iterator[Note]:
        """Yield what keeps a proxy that is on from serving, and the certificates that do not renew."""
        if self._row is not None and self._of_proxy.state is DomainState.FAILED:
            yield Note("proxy", "no domain is served", self._of_proxy.why)
        elif self._of_proxy.state is DomainState.SERVED and self._of_proxy.why:
            yield Note("proxy-port", f"domains: {self._of_proxy.why}")
        dashboard = self.dashboard()
        if dashboard and dashboard.state is DomainState.FAILED and not self.has_note_for(dashboard):
            yield Note("dashboard", f"the dashboard is not served at {dashboard.url}", dashboard.why)
        if empty := [one.url for one in self._empty()]:
            yield Note("ingress", f"no pod is behind the Ingress of {few(empty, 3)}", step=_SERVICES_SAY)
        if overdue := sorted(
            name for name, one in self._status.certificates.items() if one.is_overdue(self._now_ms)
        ):
            summary = f"the certificate of {few(overdue, 3)} is about to expire"
            yield Note("certificates", summary, step="to see why, run  stratoswarm domains")

    def _empty(self) -> Iterator[DomainView]:
        """Yield the paths of Ingresses that no workload has."""
        claimed = {place_of(domain): domain for domain in self._status.claimed}
        for place in sorted(claimed.keys() - self._network.directory.site_at.keys()):
            domain = claimed[place]
            yield DomainView(domain.name, domain.path, self._url_of(domain), (), DomainState.FAILED, _NO_POD)

    def _view(self, site: Site) -> DomainView:
        domain, ids = site.domain, site.target.workload_ids
        certificate = self._status.certificates.get(domain.name)
        reports = (report for key in ids for report in self._network.reports_of(key).values())
        return DomainView(
            domain.name,
            domain.path,
            self._url_of(domain),
            tuple(shown_name(self._cluster, backend.row.spec) for backend in site.target.backends),
            *self._verdict(site),
            certificate.issuer if certificate else "",
            certificate.expires_ms if certificate else None,
            tuple(sorted({report.subnet for report in reports} - {""})),
            choose_domain_clients(domain, self._proxy, is_guarded=site.is_guarded),
        )

    def _proxy_verdict(self) -> _Verdict:
        row, node = self._row, self._node
        if row is None:
            return _Verdict(DomainState.FAILED, _OFF)
        if node is not None and node.state not in ONLINE:
            return _Verdict(DomainState.FAILED, f"{node.name}, which runs the proxy, is {node.state}")
        if node is None or proxy_replica(self._cluster, [row]) is None:
            if loss_of(self._cluster, row, 0):
                return _Verdict(DomainState.FAILED, _LOST)
            status = current_status(self._cluster, row)
            is_coming = status.state is WorkloadState.STARTING and not status.cause.code
            why = f"the proxy is {status.state}{': ' * bool(status.reason)}{status.reason}"
            return _Verdict(DomainState.WAITING if is_coming else DomainState.FAILED, why)
        verdict, options = self._ports_verdict(node), row.spec.proxy or Proxy()
        if verdict.state is DomainState.SERVED and self._status.options not in {None, options}:
            return _Verdict(DomainState.WAITING, "the proxy has not loaded its new options yet")
        return verdict

    def _ports_verdict(self, node: NodeRecord) -> _Verdict:
        """Return the state of a proxy that runs; with one of its two ports it serves, and says what not."""
        closed = next((f"on {node.name} {text.partition(';')[0]}" for text in self._problems), "")
        faults = (
            "" if "ports" in node.capabilities else _needs_ports(node.name),
            "" if self._schemes else closed,
            self._status.trouble,
        )
        if fault := next(filter(None, faults), ""):
            return _Verdict(DomainState.FAILED, fault)
        if not self._status.root or not (closed or len(self._schemes) == len(_SCHEMES)):
            return _Verdict(DomainState.WAITING, "the proxy is starting")
        return _Verdict(DomainState.SERVED, closed and f"only {self._schemes[0].upper()} works: {closed}")

    def _scheme_verdict(self, domain: Domain) -> _Verdict:
        """Return the state of the proxy for the address of a domain, which needs one of the two ports."""
        is_closed = (
            self._of_proxy.state is DomainState.SERVED and self._scheme_of(domain) not in self._schemes
        )
        return self._of_proxy._replace(state=DomainState.FAILED) if is_closed else self._of_proxy

    def _verdict(self, site: Site) -> _Verdict:
        if site.is_closed:
            return _Verdict(DomainState.FAILED, _why_closed(self._cluster, site))
        if (of_proxy := self._scheme_verdict(site.domain)).state is not DomainState.SERVED:
            return of_proxy
        if site.domain not in self._status.loaded:
            return _Verdict(DomainState.WAITING, "the proxy has not loaded this domain yet")
        of_certificate = self._certificate_verdict(site.domain.name)
        if of_certificate.state is DomainState.SERVED and (
            why := reached(self._cluster, self._network, site.target).why
        ):
            return _Verdict(DomainState.FAILED, f"visitors get error 502: {why}")
        return of_proxy if of_certificate == _SERVED else of_certificate

    def _dashboard_verdict(self, name: str) -> _Verdict:
        status = self._status
        if (of_proxy := self._scheme_verdict(Domain(name))).state is not DomainState.SERVED:
            return of_proxy
        if status.dashboard != name:
            return _Verdict(DomainState.WAITING, "the proxy has not loaded this domain yet")
        of_certificate = self._certificate_verdict(name)
        if of_certificate.state is not DomainState.SERVED or status.dashboard_status == HTTPStatus.OK:
            return of_certificate
        if not status.dashboard_status:
            return _Verdict(DomainState.WAITING, "the dashboard has not answered through the proxy yet")
        why = f"a request for the dashboard through the proxy got error {status.dashboard_status}"
        return _Verdict(DomainState.FAILED, why)

    def _certificate_verdict(self, name: str) -> _Verdict:
        status, brought = self._status, self._network.directory.brought.get(name)
        certificate, failure = status.certificates.get(name), status.failures.get(name)
        if name in status.unusable:
            return _Verdict(DomainState.FAILED, status.unusable[name])
        if certificate and not certificate.is_overdue(self._now_ms):
            return _SERVED
        advice = (
            f"set the secret {brought.certificate} to a new certificate"
            if brought
            else "; ".join(self._causes(name))
        )
        if certificate is None:
            if failure:
                return _Verdict(DomainState.FAILED, f"the domain has no certificate: {advice}")
            return _Verdict(
                DomainState.WAITING, "; ".join(["a certificate has been requested", *self._causes(name)])
            )
        if certificate.expires_ms <= self._now_ms:
            return _Verdict(DomainState.FAILED, f"the certificate has expired: {advice}".removesuffix(": "))
        return _Verdict(
            DomainState.SERVED, f"the certificate is about to expire: {advice}".removesuffix(": ")
        )

    def _causes(self, name: str) -> Iterator[str]:
        """Yield what may keep an authority from issuing a certificate, and what it has said."""
        leads_to, own = self._status.addresses.get(name), few(self.addresses, 2)
        if leads_to == ():
            yield "the domain does not resolve: add a DNS record with the address of your router or server"
        elif leads_to and self._node and {*leads_to}.isdisjoint(self.addresses):
            node = f"{self._node.name} ({own})"
            yield (
                f"the domain resolves to {few(leads_to, 2)}, where ports 80 and 443 must be forwarded to"
                f" {node}"
            )
        if failure := self._status.failures.get(name):
            yield f"the certificate request failed: {failure}"
        if leads_to is not None and not {*leads_to} & {*self.addresses}:
            private = ",".join((*self._proxy.private, name))
            yield (
                "if the domain is behind a tunnel or only for your own network, run  stratoswarm domains on"
                f" --private {private}"
            )

    def _url_of(self, domain: Domain) -> str:
        """Return the address of a domain that a browser opens without a warning."""
        path = domain.path if domain.exact else domain.path.removesuffix("/")
        return f"{self._scheme_of(domain)}://{domain.name}{path}"

    def _scheme_of(self, domain: Domain) -> str:
        is_plain = self.is_private(domain.name) and not domain.certificate
        return "http" if is_plain and domain.name != self._cluster.dashboard else "https"


def _why_closed(cluster: ClusterState, site: Site) -> str:
    """Return why the path of a stopped workload is not served, and what helps."""
    name = shown_name(cluster, site.target.row.spec)
    return (
        f"visitors get error 503: {name} is stopped; deploy it again, or release its path with  deploy"
        " --prune"
    )


def _needs_ports(node: str) -> str:
    """Return why a node does not open the ports of the proxy."""
    return (
        f"{node} is not allowed to open ports; to allow that, run  stratoswarm nodes grant {node} --allow"
        " ports"
    )
