"""Lists the workloads whose ports or private names admit anyone, although today's default would not. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import is_over
from swarmlet.model.address import is_loopback
from swarmlet.model.admission import PRIVATE, choose_domain_clients, choose_port_clients
from swarmlet.model.names import few
from swarmlet.model.network_spec import Proxy
from swarmlet.model.notes import Note
from swarmlet.model.workload import WorkloadSpec

_STEP = (
    "deploy it again to admit only private networks, which restarts nothing; to keep it open, first add"
    "  x-public: true  or  from: anyone"
)


def list_unguarded(
    cluster: ClusterState, proxy: Proxy | None, bind: str, is_only_here: Callable[[str], bool]
) -> Iterator[Note]:
    """Yield a note for each running workload that was deployed before ``guarded`` and is open because of it.

    Args:
        cluster: The cluster.
        proxy: The options of the proxy, if domains are on.
        bind: The address of the published ports that name none.
        is_only_here: Says whether only the coordinator's machine runs and publishes the workload with an id.
    """
    for row in cluster.listed.values():
        spec = row.spec
        if spec.guarded or not (spec.ports or spec.domains) or row.stopping or is_over(cluster, row):
            continue
        ports = _list_ports(spec, bind, runs_here=is_only_here(row.workload_id))
        if opened := [*ports, *(_list_names(spec, proxy) if proxy else ())]:
            summary = f"{spec.full_name} admits clients from the internet at {few(opened, 5)}"
            yield Note(f"unguarded:{spec.name}", summary, step=_STEP)


def _list_ports(spec: WorkloadSpec, bind: str, *, runs_here: bool) -> Iterator[str]:
    for port in spec.ports:
        is_reachable = port.publish and not is_loopback(port.address or bind)
        if is_reachable and choose_port_clients(port, is_guarded=True, runs_here=runs_here) == PRIVATE:
            yield f"port {port.format_number(port.publish or 0)}"


def _list_names(spec: WorkloadSpec, proxy: Proxy) -> Iterator[str]:
    for domain in spec.domains or ():
        if choose_domain_clients(domain, proxy, is_guarded=True) == PRIVATE:
            yield domain.name + domain.path.rstrip("/")
