"""Keeps what nodes report of their names and ports, and makes the table of each node from it. Pure.

Nothing of it is stored: nodes report it again to each coordinator.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from ipaddress import ip_address
from itertools import islice
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.daemon_homes import belongs_on
from swarmlet.coordinator.state.domains import DASHBOARD, DASHBOARD_ROUTE, stopped_claimants
from swarmlet.coordinator.state.names import has_failed, is_over
from swarmlet.coordinator.state.proxy_status import ProxyStatus
from swarmlet.coordinator.state.service_directory import ServiceDirectory, acting_scopes, app_of
from swarmlet.coordinator.state.targets import Backend, Target, TargetKind, serves
from swarmlet.coordinator.store.results import Result
from swarmlet.link import network_messages as net
from swarmlet.model.address import ANY_IPV4, Address, is_ip, is_loopback
from swarmlet.model.membership import ONLINE, PAST
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.spec import Mode, Port
from swarmlet.model.states import AssignmentState
from swarmlet.model.text import printable
from swarmlet.model.workload import MOST_PORTS

_PORTS: Final = range(1, 65536)
#: The most workloads in the row of a neighbour, which has to fit a message.
_MOST_REACHED: Final = 2000


def opens_ports(cluster: ClusterState, node_uid: str) -> bool:
    """Return whether a node's owner allows published ports there, and the node has said hello."""
    node = cluster.nodes.get(node_uid)
    return node is not None and "ports" in node.capabilities and cluster.has_said_hello(node_uid)


class NetworkState:
    """The names and ports of a cluster; ``version`` grows whenever the table of a node may have changed."""

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self.version = 0
        self.proxy = ProxyStatus()
        #: The workloads that have names or ports, until their last replica has stopped.
        self._workloads: dict[str, WorkloadRecord] = {}
        #: Those among them that have failed: ``why`` still explains their names.
        self._ended: set[str] = set()
        #: The stopped workloads that may keep a path of a domain.
        self._stopped = stopped_claimants(cluster, cluster.workloads)
        self._dashboard = cluster.dashboard
        self._directory: ServiceDirectory | None = None
        self._endpoints: dict[tuple[str, int | None, bool], list[net.Endpoint]] = {}
        self._reports: dict[str, dict[str, net.NetworkReport]] = {}
        self._addresses: dict[str, tuple[str, ...]] = {}
        self._neighbours: dict[str, set[str]] = {}
        for workload_id in cluster.workloads:
            self._put_workload(workload_id)

    @property
    def directory(self) -> ServiceDirectory:
        """Who reaches whom."""
        if self._directory is None:
            scopes = acting_scopes(self._cluster.people.everybody())
            self._directory = ServiceDirectory(
                self._workloads.values(), scopes, self._ended, self._stopped, self._dashboard
            )
        return self._directory

    # ---- changes

    def follow(self, result: Result) -> bool:
        """Apply the changes of a command; return whether they may concern a table."""
        if self._dashboard != self._cluster.dashboard:  # its command changes nothing else
            self._dashboard, self._directory = self._cluster.dashboard, None
            self._outdate()
            return True
        if not (self._workloads or result.workloads):
            return False
        records = filter(None, map(self._cluster.assignments.get, result.assignments))
        changed = {*result.workloads, *result.gone_workloads, *(record.workload_id for record in records)}
        concerned = [workload_id for workload_id in changed if self._put_workload(workload_id)]
        if result.people:
            self._directory = None
        if result.workloads or result.gone_workloads:
            self._follow_stopped(result.workloads)
        has_node = any(uid in self._addresses or self._running_on(uid) for uid in result.nodes)
        if is_news := bool(concerned or result.people or has_node):
            self._outdate()
        return is_news

    def _follow_stopped(self, changed: Sequence[str]) -> None:
        """Update the stopped workloads that keep paths; no table has those."""
        stopped = stopped_claimants(self._cluster, {*changed, *(row.workload_id for row in self._stopped)})
        if stopped != self._stopped:
            self._stopped, self._directory = stopped, None

    def _put_workload(self, workload_id: str) -> bool:
        """Follow a workload; return whether it has names or ports, or had them."""
        before, row = self._workloads.pop(workload_id, None), self._cluster.workloads.get(workload_id)
        had_ended = workload_id in self._ended
        self._ended.discard(workload_id)
        if row is not None and (row.spec.ports or app_of(row.spec)):
            has_ended = not self._cluster.replicas(workload_id).homes and is_over(self._cluster, row)
            if not has_ended or serves(row) or has_failed(self._cluster, row):
                self._workloads[workload_id] = row
                if has_ended:
                    self._ended.add(workload_id)
                reports = self._reports.setdefault(workload_id, {})
                for node_uid in reports.keys() - self._nodes_of(row):
                    del reports[node_uid]
                is_same = before and _named_by(before) == _named_by(row)
                if not is_same or has_ended != had_ended:
                    self._directory = None
                return True
        if before is not None:
            self._directory = None
            del self._reports[workload_id]
        return before is not None

    def put_report(self, node_uid: str, report: net.NetworkReport) -> None:
        """Keep a node's report within its limits, if the node has that workload."""
        row = self._workloads.get(report.workload_id)
        if row is None or node_uid not in self._nodes_of(row):
            return
        problems = tuple(printable(text, net.MOST_TEXT) for text in report.problems[: net.MOST_PROBLEMS])
        self._reports[row.workload_id][node_uid] = net.NetworkReport(
            row.workload_id,
            _limited(report.ready),
            _ports(report.opened),
            problems,
            _limited(report.unready),
            printable(report.subnet, len("255.255.255.255/32")),
            printable(report.names, net.MOST_TEXT),
        )
        self._outdate()

    def put_hello(self, node_uid: str, hello: net.NetworkHello) -> None:
        """Keep where a node listens for others, and whom it knows."""
        # A node must not make others dial their own machine, or a service of their link.
        told = filter(_is_remote, hello.hosts[: net.MOST_ADDRESSES - 1])
        hosts = (*told, self._cluster.nodes[node_uid].seen)
        usable = dict.fromkeys(filter(is_ip, hosts)) if hello.port in _PORTS else ()
        self._addresses[node_uid] = tuple(str(Address(host, hello.port)) for host in usable)
        self._neighbours.setdefault(node_uid, set()).clear()
        self._neighbours[node_uid].update(hello.neighbours[: net.MOST_NEIGHBOURS])
        self._outdate()

    def introduce(self, one: str, other: str) -> bool:
        """Let two nodes connect directly, if one listens for that; return whether that is news."""
        if not (self._addresses.get(one) or self._addresses.get(other)):
            return False
        of_one, of_other = (self._neighbours.setdefault(uid, set()) for uid in (one, other))
        if (other in of_one and one in of_other) or max(len(of_one), len(of_other)) >= net.MOST_NEIGHBOURS:
            return False
        of_one.add(other)
        of_other.add(one)
        self._outdate()
        return True

    def _outdate(self) -> None:
        self.version += 1
        self._endpoints.clear()

    # ---- questions

    def reports_of(self, workload_id: str) -> Mapping[str, net.NetworkReport]:
        """Return the reports about a workload, by the uids of its nodes."""
        return self._reports.get(workload_id, {})

    def replicas_of(self, backend: Backend) -> list[AssignmentRecord]:
        """Return the replicas of a workload that count for a target."""
        latest = self._cluster.latest(backend.row.workload_id)
        return [record for number, record in latest.items() if backend.replica in {None, number}]

    def ports_of(self, record: AssignmentRecord, *, unready: bool = False) -> tuple[int, ...] | None:
        """Return the ports at which a replica takes connections; ``None`` until its node has reported."""
        node = self._cluster.nodes.get(record.node_uid)
        if record.stop or record.state is not AssignmentState.RUNNING or not node or node.state not in ONLINE:
            return ()
        report = self.reports_of(record.workload_id).get(record.node_uid)
        if report is None:
            return None
        name = record.assignment_id
        return report.ready.get(name) or (report.unready.get(name, ()) if unready else ())

    def may_connect(self, node_uid: str, app: str, record: AssignmentRecord) -> bool:
        """Return whether a node runs a workload of an application that finds this replica."""
        callers = (row for row in self._running_on(node_uid) if app_of(row.spec) == app)
        is_found = any(record.workload_id in self.directory.reached_by(row) for row in callers)
        return is_found and record.node_uid != node_uid

    def serves_dashboard(self, node_uid: str) -> bool:
        """Return whether the dashboard has a domain, and a node runs the proxy."""
        return bool(self._dashboard) and any(row.spec.proxy for row in self._running_on(node_uid))

    def nodes(self) -> set[str]:
        """Return the nodes that may need a table."""
        return set[str]().union(*map(self._nodes_of, self._workloads.values()))

    def _nodes_of(self, row: WorkloadRecord) -> set[str]:
        return {*self._cluster.replicas(row.workload_id).homes, *row.rollout.reserved.values()}

    def _running_on(self, node_uid: str) -> list[WorkloadRecord]:
        """Return the workloads with names or ports on a node, also between two copies of a replica."""
        if not self._workloads:
            return []
        cluster = self._cluster
        ids = {record.workload_id for record in cluster.live_on(node_uid)}
        ids |= {
            key for key in cluster.rolling if node_uid in cluster.workloads[key].rollout.reserved.values()
        }
        return [self._workloads[key] for key in sorted(ids) if key in self._workloads]

    # ---- tables

    def table_of(self, node_uid: str) -> dict[str, net.Row]:
        """Return the rows for a node, by key; forget its neighbours with which it has nothing to do now."""
        table: dict[str, net.Row] = {}
        running = self._running_on(node_uid)
        backends: dict[str, tuple[net.Backend, ...]] = {}  # all namespaces have the same for a Service
        for row in filter(self.directory.is_member, running):
            app, is_found = app_of(row.spec), row.workload_id in self.directory.callers
            table[row.workload_id] = net.Member(
                row.workload_id,
                app,
                is_found,
                (*self.directory.barred(row),),
                row.workload_id in self.directory.with_unready,
                bool(row.spec.pod and row.spec.pod.service_links),
            )
            for target in self.directory.found_by(row).values():
                if (key := f"{app}/{target.service}") not in table:
                    if target.service not in backends:
                        backends[target.service] = self._backends(target, node_uid)
                    table[key] = _route(app, target, backends[target.service])
        table |= self._list_local_routes(node_uid, running)
        if self.serves_dashboard(node_uid):
            table[f"{net.PROXY_APP}/{DASHBOARD}"] = DASHBOARD_ROUTE
        if running and opens_ports(self._cluster, node_uid):
            for one in self._node_ports(node_uid, running):
                table[f"{one.workload_id}:{one.port.publish}{'/udp' * one.port.is_udp}"] = one
        for other in list(self._neighbours.get(node_uid, ())):
            if neighbour := self._neighbour(node_uid, other):
                table[other] = neighbour
            else:
                self._neighbours[node_uid].remove(other)
        return table

    def _list_local_routes(self, node_uid: str, running: Iterable[WorkloadRecord]) -> dict[str, net.Route]:
        """Return the routes that never leave a node, by key: those between the daemons of one app."""
        routes = (
            _route(row.spec.app, target, (net.Backend(target.row.workload_id),))
            for row in running
            if row.spec.mode is Mode.DAEMON and not row.spec.pod
            for target in self.directory.found_by(row).values()
            if self._is_local_sibling(row, target, node_uid)
        )
        return {f"{route.app}/{route.service}": route for route in routes}

    def _is_local_sibling(self, caller: WorkloadRecord, target: Target, node_uid: str) -> bool:
        """Return whether a target is another daemon of a caller's app, and belongs on the caller's node."""
        is_sibling = target.kind is TargetKind.WORKLOAD and target.row.spec.app == caller.spec.app
        if not is_sibling or target.row.workload_id == caller.workload_id:
            return False
        # The directory keeps a record for as long as its names are the same, also with other replicas.
        return belongs_on(self._cluster, self._cluster.workloads[target.row.workload_id], node_uid)

    def _backends(self, target: Target, node_uid: str) -> tuple[net.Backend, ...]:
        def is_elsewhere(backend: Backend) -> bool:
            return node_uid not in self._cluster.replicas(backend.row.workload_id).homes

        chosen = () if target.external else target.backends
        if chosen[net.MOST_BACKENDS :]:
            chosen = (*sorted(chosen, key=is_elsewhere)[: net.MOST_BACKENDS],)
        shares = _shares([self._endpoints_of(backend) for backend in chosen], node_uid)
        return tuple(
            net.Backend(one.row.workload_id, share, (*one.ports.items(),), one.replica, one.unready)
            for one, share in zip(chosen, shares, strict=True)
        )

    def _endpoints_of(self, backend: Backend) -> list[net.Endpoint]:
        key = backend.row.workload_id, backend.replica, backend.unready
        if key not in self._endpoints:
            every = (
                net.Endpoint(one.assignment_id, one.node_uid, self.ports_of(one, unready=backend.unready))
                for one in self.replicas_of(backend)
            )
            self._endpoints[key] = [endpoint for endpoint in every if endpoint.ports != ()]
        return self._endpoints[key]

    def _node_ports(self, node_uid: str, running: Sequence[WorkloadRecord]) -> Iterator[net.NodePort]:
        """Yield the ports that a node opens: those of the proxy, and published ones that nobody has there."""
        needed = set(self._cluster.usage(node_uid).ports)
        for row in [row for row in running if row.spec.proxy and not row.stopping][:1]:
            for number in (net.HTTP_PORT, net.HTTPS_PORT):
                needed.add(number)
                yield net.NodePort(row.workload_id, Port(number, number, proxy_protocol=True))
        member = self._cluster.groups.find(node_uid)
        if member is None or member[1].facts.here:
            return
        # An outdated agent would open a port to anyone, whatever its list of clients says.
        is_outdated = bool(self._cluster.agents[node_uid].update_step)
        for row in running:
            for port in () if row.stopping else row.spec.ports:
                is_anywhere = (
                    not port.address or port.address in {ANY_IPV4, "::"} or is_loopback(port.address)
                )
                if (
                    port.publish
                    and port.publish not in needed
                    and is_anywhere
                    and not (is_outdated and port.visitors)
                ):
                    target = port.port if row.spec.kind.has_own_network else None
                    yield net.NodePort(row.workload_id, replace(port, port=target, mdns="", host=None))

    def _neighbour(self, node_uid: str, other: str) -> net.Neighbour | None:
        node = self._cluster.nodes.get(other)
        if node is None or node.state in PAST or other == node_uid:
            return None
        reached = self._reached(other, node_uid)
        if not (reached or self._reached(node_uid, other)):
            return None
        serials = tuple(serial.lower().lstrip("0") for serial in (node.serial, node.next_serial) if serial)
        return net.Neighbour(other, serials, self._addresses.get(other, ()), reached)

    def _reached(self, caller_uid: str, node_uid: str) -> tuple[str, ...]:
        """Return the workloads on a node that those of another node find, as many as a message holds."""
        found = set[str]().union(*map(self.directory.reached_by, self._running_on(caller_uid)))
        ids = (row.workload_id for row in self._running_on(node_uid))
        return tuple(islice((key for key in ids if key in found), _MOST_REACHED))


def _route(app: str, target: Target, backends: tuple[net.Backend, ...]) -> net.Route:
    return net.Route(
        app, target.service, backends, target.names, target.of_engine, target.port, target.declared,
        target.is_declared_only, target.cluster_ip, {**target.variables}, target.external, target.spellings,
    )  # fmt: skip


def _shares(of_backends: Sequence[Sequence[net.Endpoint]], node_uid: str) -> list[tuple[net.Endpoint, ...]]:
    """Return the replicas elsewhere that a node uses of each workload; of many, each node gets other ones."""
    first, total = zlib.crc32(node_uid.encode()), sum(map(len, of_backends))
    shares, room = [], net.MOST_ENDPOINTS
    for endpoints in of_backends:
        count = len(endpoints)
        turned = (endpoints[(first + step) % count] for step in range(count))
        most = min(room, max(1, count * net.MOST_ENDPOINTS // max(total, 1)))
        shares.append(tuple(islice((one for one in turned if one.node_uid != node_uid), most)))
        room -= len(shares[-1])
    return shares


def _named_by(row: WorkloadRecord) -> object:
    """Return all of a workload on which its names depend."""
    return row.spec, row.stopping, row.spec.pod and row.spec.pod.services and [*row.numbers]


def _limited(replicas: Mapping[str, tuple[int, ...]]) -> dict[str, tuple[int, ...]]:
    return {name: _ports(ports) for name, ports in islice(replicas.items(), net.MOST_ENDPOINTS)}


def _is_remote(host: str) -> bool:
    if "%" in host or not is_ip(host):
        return False
    address = ip_address(host)
    address = getattr(address, "ipv4_mapped", None) or address
    return not (address.is_loopback or address.is_link_local or address.is_unspecified)


def _ports(numbers: tuple[int, ...]) -> tuple[int, ...]:
    return tuple(number for number in numbers[:MOST_PORTS] if number in _PORTS)
