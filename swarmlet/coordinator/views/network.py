"""Shows whom a workload reaches by name, who reaches it, and why not. Pure."""

from __future__ import annotations

import enum
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from itertools import islice
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_latest
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.state.network_state import NetworkState
from swarmlet.coordinator.state.replicas import is_well
from swarmlet.coordinator.state.service_directory import (
    MOST_TARGETS,
    Missed,
    Reach,
    app_of,
    finds_names,
    needs,
    shares_network,
)
from swarmlet.coordinator.state.targets import Target, TargetKind, serves
from swarmlet.link.network_messages import Names, NetworkReport, route_ports
from swarmlet.model.membership import ONLINE
from swarmlet.model.names import few
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.views import NetworkView, ReachView
from swarmlet.model.workload import ends_by_itself

#: The most entries of each list.
_MOST: Final = 100
_BORDER: Final = "a restricted user has access to one of the two workloads, but not to the other"
_SURPLUS: Final = f"an app can have at most {MOST_TARGETS} service addresses"


def network_view(cluster: ClusterState, network: NetworkState, row: WorkloadRecord) -> NetworkView:
    """Return the names and ports of a workload, without the workloads and nodes that ``cluster`` hides."""
    directory, app = network.directory, app_of(row.spec)
    reach = directory.reach_of(app if finds_names(row.spec) and not row.spec.proxy else "")
    barred = directory.barred(row)
    targets = (
        one for one in reach.targets.values() if one.kind is not TargetKind.REPLICA and needs(row, one)
    )
    reaches = [
        ReachView(_title(cluster, target), target.names[:1], why=_why_barred(row, target))
        if target.service in barred
        else reached(cluster, network, target)
        for target in islice((target for target in targets if _is_visible(cluster, target)), _MOST)
    ]
    if why := why_names_fail(cluster, network, row, *Names):
        reaches = [replace(one, ports=(), why=why) for one in reaches]
    surplus = islice((target for target in reach.surplus if _is_visible(cluster, target)), _MOST)
    reaches += (ReachView(_title(cluster, target), target.names[:1], why=_SURPLUS) for target in surplus)
    visible = [missed for missed in reach.missed if missed.row.workload_id in cluster.workloads][:_MOST]
    own = [missed for missed in visible if missed.row.workload_id == row.workload_id]
    reaches += (_missed(cluster, missed) for missed in visible if missed.row.workload_id != row.workload_id)
    reaches += islice(_ended(cluster, row), _MOST) if finds_names(row.spec) else ()
    lost = (
        f"other services cannot reach it as {missed.name}: {_missed(cluster, missed).why}" for missed in own
    )
    callers = [one for one in sorted(directory.callers.get(row.workload_id, ())) if cluster.names.of_app(one)]
    reports = _current_reports(cluster, network, row)
    opened = ((cluster.called(uid), report.opened) for uid, report in reports.items() if report.opened)
    return NetworkView(
        tuple(reaches),
        {caller: _names_of(row, directory.reach_of(caller)) for caller in callers[:_MOST]},
        dict(sorted(opened)[:_MOST]),
        (
            *lost,
            *misleading_services(cluster, network, row).values(),
            *islice(_problems(cluster, network, row, reports), _MOST),
        ),
    )


def _why_barred(row: WorkloadRecord, target: Target) -> str:
    return _BORDER if shares_network(row.spec, target) else "the two have no network in common"


def why_names_fail(cluster: ClusterState, network: NetworkState, row: WorkloadRecord, *causes: Names) -> str:
    """Return on which nodes a workload does not find other services by name for one of some causes."""
    reports = _current_reports(cluster, network, row).items()
    nodes = sorted(cluster.called(uid) for uid, report in reports if report.names in causes)
    return f"service names do not work on {few(nodes, 3)}" if nodes else ""


def _ended(cluster: ClusterState, row: WorkloadRecord) -> Iterator[ReachView]:
    """Yield the stopped workloads of a running one's application that have no successor."""
    if not row.spec.app or row.spec.pod or row.stopping:
        return
    others = list_latest(cluster, row.instance)
    stopped = {one.spec.own_name: one for one in others if one.stopping and not ends_by_itself(one.spec)}
    for name in sorted(stopped):
        yield ReachView(shown_name(cluster, stopped[name].spec), (name,), why="that workload is stopped")


def _current_reports(
    cluster: ClusterState, network: NetworkState, row: WorkloadRecord
) -> dict[str, NetworkReport]:
    """Return the reports about a workload from the nodes that are neither hidden nor away."""
    reports, nodes = network.reports_of(row.workload_id).items(), cluster.nodes
    return {uid: report for uid, report in reports if uid in nodes and nodes[uid].state in ONLINE}


def _is_visible(cluster: ClusterState, target: Target) -> bool:
    return all(backend.row.workload_id in cluster.workloads for backend in target.backends)


def _title(cluster: ClusterState, target: Target) -> str:
    return shown_name(cluster, target.row.spec) if target.kind is TargetKind.WORKLOAD else target.names[0]


def _shown_names(target: Target) -> tuple[str, ...]:
    """Return the names of a target; those of a Service are forms of its first one."""
    return target.names if target.kind is TargetKind.WORKLOAD else target.names[:1]


def _names_of(row: WorkloadRecord, reach: Reach) -> tuple[str, ...]:
    targets = (target for target in reach.targets.values() if row.workload_id in target.workload_ids)
    return tuple(islice((name for target in targets for name in _shown_names(target)), _MOST))


class _Outcome(enum.Enum):
    OTHER = enum.auto()
    NOT_READY = enum.auto()
    WRONG_PORT = enum.auto()


def reached(cluster: ClusterState, network: NetworkState, target: Target) -> ReachView:
    """Return the ports at which a target answers, and why it does not at all, or at some of a Service."""
    return _reached(cluster, network, target)[0]


def _reached(cluster: ClusterState, network: NetworkState, target: Target) -> tuple[ReachView, _Outcome]:
    view = partial(ReachView, _title(cluster, target), _shown_names(target))
    if target.external:
        why = f"the name points to {target.external}, which has no pod behind it or forms a loop"
        return view(why=why if target.leads_inward else "", external=target.external), _Outcome.OTHER
    whole, ports, listening, well = cluster.whole, set[int](), set[int](), list[AssignmentRecord]()
    for backend in target.backends:
        for record in network.replicas_of(backend):
            own = network.ports_of(record, unready=backend.unready) or ()
            listening.update(own)
            ports |= route_ports(own, backend.ports)
            if is_well(record, backend.row.spec, whole.nodes.get(record.node_uid)):
                well.append(record)
    if target.cluster_ip or (target.kind is TargetKind.DOMAIN and target.port):
        ports &= {*target.declared, target.port}
    closed = {*target.declared} - ports if target.cluster_ip or not ports else set()
    outcome = _Outcome.OTHER
    if (ports and not closed) or not well:
        why, outcome = ("", outcome) if ports else ("no replica is ready", _Outcome.NOT_READY)
    elif listening:
        asked = closed if ports else {*closed, target.port}
        wanted = {one.ports.get(port, port) for one in target.backends for port in asked}
        why = (
            f"that workload listens on port {_listed(listening)}, not on"
            f" {_listed(wanted - {0}) or 'its  targetPort'}"
        )
        outcome = _Outcome.WRONG_PORT
    elif target.row.spec.kind.needs_engine:
        why = "that workload listens on no TCP port, or only on 127.0.0.1"
    else:
        why = "that workload does not listen on $SWARM_PORT"
    return view(tuple(sorted(ports)), why), outcome


def why_refused(cluster: ClusterState, network: NetworkState, target: Target) -> str:
    """Return why the ready pods of a Service refuse one of its ports; a headless one promises no port."""
    if not (target.cluster_ip and target.declared):
        return ""
    view, outcome = _reached(cluster, network, target)
    return "" if outcome is _Outcome.NOT_READY else view.why


def misleading_services(cluster: ClusterState, network: NetworkState, row: WorkloadRecord) -> dict[str, str]:
    """Return why Services lead past the ports of a pod, by name; a pod without ports may be starting."""
    found = {}
    for target in network.directory.services_of(row) if serves(row) else ():
        if target.cluster_ip and target.declared and _is_visible(cluster, target):
            view, outcome = _reached(cluster, network, target)
            if outcome is _Outcome.WRONG_PORT:
                name = target.names[0]
                found[name] = f"the Service {name} currently refuses connections: {view.why}"
    return found


def _listed(ports: Iterable[int]) -> str:
    return few([*map(str, sorted(ports))], 5)


def _missed(cluster: ClusterState, missed: Missed) -> ReachView:
    why, rival = _BORDER, missed.rival
    if rival is not None:
        holder = (
            shown_name(cluster, rival.spec) if rival.workload_id in cluster.workloads else "another workload"
        )
        why = f"that name resolves to {holder}"
    return ReachView(shown_name(cluster, missed.row.spec), (missed.name,), why=why)


def _problems(
    cluster: ClusterState, network: NetworkState, row: WorkloadRecord, reports: Mapping[str, NetworkReport]
) -> Iterator[str]:
    """Yield what the nodes of a workload report, each sentence once; none that names a hidden workload."""
    targets = network.directory.reach_of(app_of(row.spec)).targets.values()
    others = [target for target in targets if not _is_visible(cluster, target)]
    hidden = {_letters(name) for target in others for name in (target.service, *target.names)}
    nodes = defaultdict[str, list[str]](list)
    for node_uid in cluster.replicas(row.workload_id).homes.keys() & cluster.nodes.keys():
        texts = reports[node_uid].problems if node_uid in reports else ()
        for text in texts:
            nodes[text].append(cluster.called(node_uid))
    for text, names in sorted(nodes.items()):
        words = _letters(text)
        if not any(name in words for name in hidden):
            yield f"on {few(sorted(names), 4)}: {text}"


def _letters(text: str) -> str:
    """Return the words of a text in one spelling, so that a name is found in its variable too."""
    return f" {re.sub('[^a-z0-9]+', ' ', text.lower())} "
