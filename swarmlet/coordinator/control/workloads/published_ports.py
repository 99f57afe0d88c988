"""Adds to a workload its published ports and its names, and which of them do not lead to it."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.control.domains import domains_of
from swarmlet.coordinator.port_proxy import forwarded_ports, place_of
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.workload_status import WorkloadStatus
from swarmlet.coordinator.views.conditions import with_condition
from swarmlet.coordinator.views.links import port_links
from swarmlet.coordinator.views.network import misleading_services, network_view, why_names_fail
from swarmlet.coordinator.views.workloads import current_status
from swarmlet.link.network_messages import Names
from swarmlet.model.address import is_loopback
from swarmlet.model.admission import choose_port_clients
from swarmlet.model.brief_views import Link
from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.spec import Port
from swarmlet.model.states import WorkloadState
from swarmlet.model.unserved_ports import reached_at, unserved_ports
from swarmlet.model.views import DomainState, NetworkView, WorkloadView


def status_of(services: Services, row: WorkloadRecord) -> WorkloadStatus:
    """Return the status of a workload; while it runs, the reason has ports and names that do not work."""
    cluster = services.cluster
    status = with_condition(cluster, row, current_status(cluster, row), services.clock.wall_ms())
    if status.state is WorkloadState.RUNNING and not (
        status.condition or status.cause.kind not in {"", CauseKind.OLD_DNS} or status.cause.code
    ):
        why = why_names_fail(cluster, services.network, row, Names.FAILED)
        reason = "; ".join(filter(None, (why, status.reason)))
        status = status.because(reason, Cause(CauseKind.NO_NAMES)) if why else status
    unserved = services.publishing.unserved(row) if row.spec.ports else {}
    if not unserved or status.state is not WorkloadState.RUNNING:
        return status
    return status._replace(reason="; ".join(filter(None, (status.reason, unserved_ports(unserved)))))


def why_unreachable(services: Services, row: WorkloadRecord) -> Iterator[tuple[str, str]]:
    """Yield the published ports, domains and Services that do not lead to a workload, each with why."""
    if row.spec.ports and (unserved := services.publishing.unserved(row)):
        yield "ports", unserved_ports(unserved)
    if row.spec.domains:
        domains = domains_of(services)
        failed = [one for one in domains.of(row) if one.state is DomainState.FAILED]
        # While the proxy is broken, its own note is the one problem.
        yield from ((one.name, one.why) for one in failed if not domains.has_note_for(one))
        if failed:
            return
    if row.spec.pod:
        yield from misleading_services(services.cluster, services.network, row).items()


def links_of(services: Services, row: WorkloadRecord) -> tuple[Link, ...]:
    """Return the domains and the published ports that lead to a workload."""
    if not (row.spec.domains or row.spec.ports) or row.fleet_role or is_over(services.cluster, row):
        return ()
    domains = domains_of(services).of(row) if row.spec.domains else ()
    return (
        *(Link(one.url) for one in domains if one.state is DomainState.SERVED and "*" not in one.name),
        *port_links(row.spec, services.publishing.unserved(row), services.hosts()),
    )


def with_ports(services: Services, row: WorkloadRecord, view: WorkloadView) -> WorkloadView:
    """Return a view with the addresses of its published ports, and the ports that are not served."""
    group, hosts, unserved = services.group, services.hosts(), services.publishing.unserved(row)

    def remark(port: Port) -> str:
        if group is None or not group.others():
            return ""
        is_forwarded = any(one.port == place_of(port) for one in forwarded_ports([row]))
        return (
            "also at the other coordinators"
            if is_forwarded
            else f"only while {group.own_name()} is the leader"
        )

    is_open = hosts and not is_over(services.cluster, row)
    reached = reached_at(row.spec.ports, unserved, hosts, remark) if is_open else ""
    moved_to = services.publishing.agent_moved_to(row)
    runs_here = bool(reached) and services.publishing.runs_here(row.workload_id)
    admits = {
        port.format_number(port.publish): choose_port_clients(
            port, is_guarded=bool(row.spec.guarded), runs_here=runs_here
        )
        for port in row.spec.ports
        if reached and port.publish and not is_loopback(port.address or "")
    }
    return replace(
        view,
        unserved=unserved,
        reached=reached or UNSET,
        admits=admits or UNSET,
        agent_moved_to=moved_to or UNSET,
    )


def with_network(services: Services, row: WorkloadRecord, view: WorkloadView) -> WorkloadView:
    """Return a view with the names of its workload and its ports on nodes, if there is anything to tell."""
    network = network_view(services.cluster, services.network, row)
    of_ports = (*services.publishing.refused(row), *services.publishing.full(row))
    network = replace(network, problems=(*of_ports, *network.problems))
    if row.spec.domains:
        network = replace(network, domains=(*domains_of(services).of(row),))
    return view if network == NetworkView() else replace(view, network=network)
