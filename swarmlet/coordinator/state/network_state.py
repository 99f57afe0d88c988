"""Keeps what nodes report of their names and ports, and makes the table of each node from it. Pure.

Nothing of it is stored: nodes report it again to each coordinator. A table has one section for each
application on its node, and a change outdates only the sections of the applications that it concerns.
"""

from __future__ import annotations

import zlib
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from ipaddress import ip_address
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.daemon_homes import belongs_on
from swarmlet.coordinator.state.domains import DASHBOARD, DASHBOARD_ROUTE, stopped_claimants
from swarmlet.coordinator.state.names import has_failed, is_over
from swarmlet.coordinator.state.proxy_status import ProxyStatus
from swarmlet.coordinator.state.service_directory import ServiceDirectory, acting_scopes, app_of
from swarmlet.coordinator.state.stand_ins import StandIns, is_of_one_node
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
#: The section of a table with the neighbours; no application has this name.
_NEIGHBOURS: Final = "/"


class TableChanges(NamedTuple):
    """The new rows of some sections of a node's table; with ``is_whole`` the table has no other sections."""

    sections: Mapping[str, Mapping[str, net.Row]]
    is_whole: bool = False


def opens_ports(cluster: ClusterState, node_uid: str) -> bool:
    """Return whether a node's owner allows published ports there, and the node has said hello."""
    node = cluster.nodes.get(node_uid)
    return node is not None and "ports" in node.capabilities and cluster.has_said_hello(node_uid)


class _Places:
    """Which applications run on which nodes, and where their sections are outdated.

    Workloads that have ports and no names count as the application ``""``.
    """

    def __init__(self) -> None:
        self._of_workload: dict[str, tuple[str, frozenset[str]]] = {}
        self._nodes_of_app: dict[str, set[str]] = {}
        #: The ids of the workloads on each node, by their applications.
        self._on_node: dict[str, dict[str, set[str]]] = {}
        #: The outdated applications of each node whose table is followed.
        self._outdated: dict[str, set[str]] = {}

    @property
    def nodes(self) -> Collection[str]:
        """The nodes that have a workload."""
        return self._on_node.keys()

    def list_apps(self, node_uid: str) -> Mapping[str, Collection[str]]:
        """Return the applications on a node, each with the ids of its workloads there."""
        return self._on_node.get(node_uid, {})

    def put_workload(self, workload_id: str, app: str, nodes: frozenset[str]) -> frozenset[str]:
        """Set the app and the nodes of a workload, or forget one without any; return its old nodes."""
        earlier_app, earlier = self._of_workload.pop(workload_id, (app, frozenset()))
        staying = earlier & nodes if app == earlier_app else frozenset()
        for node_uid in earlier - staying:
            self._remove_workload(workload_id, earlier_app, node_uid)
            self.outdate_on(node_uid, (earlier_app,))
        for node_uid in nodes - staying:
            self._on_node.setdefault(node_uid, {}).setdefault(app, set()).add(workload_id)
            self._nodes_of_app.setdefault(app, set()).add(node_uid)
        if nodes:
            self._of_workload[workload_id] = app, nodes
        return earlier

    def _remove_workload(self, workload_id: str, app: str, node_uid: str) -> None:
        apps = self._on_node[node_uid]
        apps[app].remove(workload_id)
        if not apps[app]:
            del apps[app]
            self._nodes_of_app[app].remove(node_uid)
        if not self._nodes_of_app[app]:
            del self._nodes_of_app[app]
        if not apps:
            del self._on_node[node_uid]

    def outdate_app(self, app: str) -> None:
        """Mark an application as outdated on all of its nodes."""
        for node_uid in self._outdated.keys() & self._nodes_of_app.get(app, ()):
            self._outdated[node_uid].add(app)

    def outdate_on(self, node_uid: str, apps: Iterable[str]) -> None:
        """Mark applications as outdated on one node."""
        if node_uid in self._outdated:
            self._outdated[node_uid].update(apps)

    def take_outdated(self, node_uid: str) -> set[str] | None:
        """Return the applications of a node that were marked since the last call; ``None`` at the first."""
        outdated = self._outdated.get(node_uid)
        self._outdated[node_uid] = set()
        return outdated

    def unfollow_node(self, node_uid: str) -> None:
        """Mark nothing for a node until the next :meth:`take_outdated`, which counts as the first."""
        self._outdated.pop(node_uid, None)


class NetworkState:
    """The names and ports of a cluster; ``version`` grows whenever the table of a node may have changed."""

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self.version = 0
        #: The nodes whose tables alone may have changed, as after an event on one device of a fleet.
        self.touched: set[str] = set()
        self.proxy = ProxyStatus()
        #: The workloads that have names or ports, until their last replica has stopped.
        self._workloads: dict[str, WorkloadRecord] = {}
        #: Those among them that have failed: ``why`` still explains their names.
        self._ended: set[str] = set()
        #: The stopped workloads that may keep a path of a domain.
        self._stopped = stopped_claimants(cluster, cluster.workloads)
        self._places = _Places()
        #: The workloads whose replicas or reports have changed since the sections were last outdated.
        self._changed: set[str] = set()
        #: What the sections of each node were made for: the node itself, and the ports that replicas have.
        self._made_for: dict[str, tuple[object, frozenset[int]]] = {}
        self._offline = {uid for uid, node in cluster.nodes.items() if node.state not in ONLINE}
        self._endpoints: dict[str, dict[tuple[int | None, bool], list[net.Endpoint]]] = {}
        #: The ids of the workloads that each application finds from each node.
        self._found: dict[str, dict[str, set[str]]] = {}
        self._reports: dict[str, dict[str, net.NetworkReport]] = {}
        self._addresses: dict[str, tuple[str, ...]] = {}
        self._neighbours: dict[str, set[str]] = {}
        self._stand_ins = StandIns()
        #: Who reaches whom.
        self.directory = self._make_directory()
        for workload_id in cluster.workloads:
            self._put_workload(workload_id)

    def _make_directory(self) -> ServiceDirectory:
        scopes, dashboard = acting_scopes(self._cluster.people.everybody()), self._cluster.dashboard
        rows = [*(row for row in self._workloads.values() if not is_of_one_node(row)), *self._stand_ins.rows]
        return ServiceDirectory(rows, scopes, self._ended, self._stopped, dashboard)

    # ---- changes

    def follow(self, result: Result) -> bool:
        """Apply the changes of a command; return whether they may concern a table."""
        cluster, directory = self._cluster, self.directory
        has_other_scopes = result.people and directory.scopes != acting_scopes(cluster.people.everybody())
        if is_news := has_other_scopes or directory.dashboard != cluster.dashboard:
            self.directory = self._make_directory()
        records = filter(None, map(cluster.assignments.get, result.assignments))
        changed = {*result.workloads, *result.gone_workloads, *(record.workload_id for record in records)}
        version = self.version
        concerned = [workload_id for workload_id in changed if self._put_workload(workload_id)]
        if result.workloads or result.gone_workloads:
            self._follow_stopped(result.workloads)
        for node_uid in (*result.nodes, *result.gone_nodes):
            self._follow_node(node_uid)
        for node_uid in (uid for uid in result.nodes if uid in self._addresses or uid in self._places.nodes):
            self._touch_node(node_uid)
        if is_news or concerned or (result.people and self._workloads):
            self.version += 1
        return self.version != version or bool(self.touched)

    def _touch_node(self, node_uid: str) -> None:
        """Note a change of a node; no other table depends on one that only has fleets, and no neighbours."""
        ids = (key for keys in self._places.list_apps(node_uid).values() for key in keys)
        if self._neighbours.get(node_uid) or not all(is_of_one_node(self._workloads[key]) for key in ids):
            self.version += 1
        else:
            self.touched.add(node_uid)

    def _follow_stopped(self, changed: Sequence[str]) -> None:
        """Update the stopped workloads that keep paths; no table has those."""
        stopped = stopped_claimants(self._cluster, {*changed, *(row.workload_id for row in self._stopped)})
        if stopped != self._stopped:
            self._stopped = stopped
            self.directory.put_stopped(stopped)

    def _follow_node(self, node_uid: str) -> None:
        """Mark the workloads of a node as changed when it goes offline or returns."""
        node = self._cluster.nodes.get(node_uid)
        if (node is not None and node.state not in ONLINE) != (node_uid in self._offline):
            self._offline ^= {node_uid}
            self._changed.update(*self._places.list_apps(node_uid).values())

    def _put_workload(self, workload_id: str) -> bool:
        """Follow a workload; return whether it has names or ports that others may use, or had them."""
        before, row = self._workloads.pop(workload_id, None), self._cluster.workloads.get(workload_id)
        if (known := row or before) and (known.fleet_role or is_of_one_node(known)):
            return self._put_on_device(workload_id, row)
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
                    self.directory.put_workload(row, has_ended=has_ended)
                self._places.put_workload(workload_id, app_of(row.spec), self._list_hosts(row))
                self._changed.add(workload_id)
                return True
        if before is not None:
            self.directory.drop_workload(workload_id)
            self._places.put_workload(workload_id, "", frozenset())
            self._changed.add(workload_id)
            del self._reports[workload_id]
        return before is not None

    def _put_on_device(self, workload_id: str, row: WorkloadRecord | None) -> bool:
        """Follow a workload of a fleet, or a task on one node; return whether its app reaches others now."""
        hosts = frozenset(self._cluster.replicas(workload_id).homes if row else ())
        earlier = self._places.put_workload(workload_id, app_of(row.spec) if row else "", hosts)
        self.touched.update(earlier, hosts)
        if row and hosts:
            self._workloads[workload_id] = row
            self._reports.setdefault(workload_id, {})
            self._changed.add(workload_id)
        else:
            self._reports.pop(workload_id, None)
        return self._stand_ins.put(self.directory, workload_id, row if hosts else None)

    def put_report(self, node_uid: str, report: net.NetworkReport) -> None:
        """Keep a node's report within its limits, if the node has that workload."""
        row = self._workloads.get(report.workload_id)
        if row is None or node_uid not in self._nodes_of(row):
            return
        if row.is_on_device:
            self._cluster.standings.touch_node(node_uid)
        problems = tuple(printable(text, net.MOST_TEXT) for text in report.problems[: net.MOST_PROBLEMS])
        self._reports[row.workload_id][node_uid] = net.NetworkReport(
            row.workload_id,
            _limited(report.ready),
            _ports(report.opened),
            problems,
            _limited(report.unready),
            printable(report.subnet, len("255.255.255.255/32")),
            printable(report.names, net.MOST_TEXT),
            {port: printable(report.closed[port], net.MOST_TEXT) for port in _ports(tuple(report.closed))},
        )
        self._changed.add(row.workload_id)
        if is_of_one_node(row):
            self.touched.add(node_uid)
        else:
            self.version += 1

    def put_hello(self, node_uid: str, hello: net.NetworkHello) -> None:
        """Keep where a node listens for others, and whom it knows."""
        # A node must not make others dial their own machine, or a service of their link.
        told = filter(_is_remote, hello.hosts[: net.MOST_ADDRESSES - 1])
        hosts = (*told, self._cluster.nodes[node_uid].seen)
        usable = dict.fromkeys(filter(is_ip, hosts)) if hello.port in _PORTS else ()
        self._addresses[node_uid] = tuple(str(Address(host, hello.port)) for host in usable)
        self._touch_node(node_uid)
        self._neighbours[node_uid] = {*hello.neighbours[: net.MOST_NEIGHBOURS]}
        self._touch_node(node_uid)

    def introduce(self, one: str, other: str) -> bool:
        """Let two nodes connect directly, if one listens for that; return whether that is news."""
        if not (self._addresses.get(one) or self._addresses.get(other)):
            return False
        of_one, of_other = (self._neighbours.setdefault(uid, set()) for uid in (one, other))
        if (other in of_one and one in of_other) or max(len(of_one), len(of_other)) >= net.MOST_NEIGHBOURS:
            return False
        of_one.add(other)
        of_other.add(one)
        self.version += 1
        return True

    def _outdate_sections(self) -> None:
        """Mark the sections that the last changes concern, and forget what was worked out for them."""
        apps, callers = self.directory.take_changed_apps(), self.directory.callers
        while self._changed:
            workload_id = self._changed.pop()
            self._endpoints.pop(workload_id, None)
            apps.update(callers.get(workload_id, ()))
            if (row := self._workloads.get(workload_id)) and is_of_one_node(row):
                for node_uid in self._cluster.replicas(workload_id).homes:
                    self._places.outdate_on(node_uid, (app_of(row.spec),))
                    self._found.get(app_of(row.spec), {}).pop(node_uid, None)
            elif row:
                apps.add(app_of(row.spec))
        for app in apps:
            self._places.outdate_app(app)
            self._found.pop(app, None)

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
        callers = self._list_running(node_uid, app)
        is_found = any(record.workload_id in self.directory.reached_by(row) for row in callers)
        return is_found and record.node_uid != node_uid

    def serves_dashboard(self, node_uid: str) -> bool:
        """Return whether the dashboard has a domain, and a node runs the proxy."""
        return bool(self._cluster.dashboard) and net.PROXY_APP in self._places.list_apps(node_uid)

    def nodes(self) -> Collection[str]:
        """Return the nodes that may need a table."""
        return self._places.nodes

    def _nodes_of(self, row: WorkloadRecord) -> set[str]:
        return {*self._cluster.replicas(row.workload_id).homes, *row.rollout.reserved.values()}

    def _list_hosts(self, row: WorkloadRecord) -> frozenset[str]:
        """Return the nodes that run a workload, also between two copies of a replica."""
        is_rolling = row.workload_id in self._cluster.rolling
        return frozenset(self._nodes_of(row) if is_rolling else self._cluster.replicas(row.workload_id).homes)

    def _list_running(self, node_uid: str, app: str) -> list[WorkloadRecord]:
        """Return the workloads of an application on a node."""
        return [self._workloads[key] for key in sorted(self._places.list_apps(node_uid).get(app, ()))]

    # ---- tables

    def take_changes(self, node_uid: str) -> TableChanges:
        """Return the sections of a node's table that may have changed since the last call; all at the first.

        The node loses the neighbours with which it has nothing to do now.
        """
        self._outdate_sections()
        self._outdate_for_node(node_uid)
        outdated = self._places.take_outdated(node_uid)
        apps = self._places.list_apps(node_uid) if outdated is None else outdated
        backends: dict[str, tuple[net.Backend, ...]] = {}  # all namespaces have the same for a Service
        sections = {app: self._make_section(node_uid, app, backends) for app in apps}
        return TableChanges(sections | {_NEIGHBOURS: self._list_neighbours(node_uid)}, outdated is None)

    def unfollow_node(self, node_uid: str) -> None:
        """Collect no more changes for a node; the next :meth:`take_changes` returns its whole table."""
        self._places.unfollow_node(node_uid)
        self._made_for.pop(node_uid, None)

    def _outdate_for_node(self, node_uid: str) -> None:
        """Mark the sections that depend on what has changed of their node, which no command need tell."""
        cluster, apps = self._cluster, self._places.list_apps(node_uid)
        node, member = cluster.nodes.get(node_uid), cluster.groups.find(node_uid)
        traits = (
            node and replace(node, profile=replace(node.profile, volumes=())),
            member and member[1].facts,
            cluster.agents.get(node_uid),
            self._find_proxy(node_uid) is None,
        )
        ports = cluster.usage(node_uid).ports
        earlier_traits, earlier_ports = self._made_for.get(node_uid, (traits, ports))
        self._made_for[node_uid] = traits, ports
        if traits != earlier_traits:
            self._places.outdate_on(node_uid, apps)
        elif moved := ports ^ earlier_ports:
            specs = ((app, self._workloads[key].spec) for app, ids in apps.items() for key in ids)
            publishing = (app for app, spec in specs for port in spec.ports if port.publish in moved)
            self._places.outdate_on(node_uid, publishing)

    def _make_section(
        self, node_uid: str, app: str, backends: dict[str, tuple[net.Backend, ...]]
    ) -> dict[str, net.Row]:
        """Return the rows of one application on a node, by key; ``backends`` keeps those of each service."""
        table: dict[str, net.Row] = {}
        running = self._list_running(node_uid, app)
        for row in filter(self.directory.is_member, running):
            table[row.workload_id] = net.Member(
                row.workload_id,
                app,
                row.workload_id in self.directory.callers,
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
        if app == net.PROXY_APP and self.serves_dashboard(node_uid):
            table[f"{net.PROXY_APP}/{DASHBOARD}"] = DASHBOARD_ROUTE
        if running and opens_ports(self._cluster, node_uid):
            for one in self._node_ports(node_uid, running):
                table[f"{one.workload_id}:{one.port.publish}{'/udp' * one.port.is_udp}"] = one
        return table

    def _list_neighbours(self, node_uid: str) -> dict[str, net.Row]:
        """Return the rows of a node's neighbours, and forget those with which it has nothing to do now."""
        table: dict[str, net.Row] = {}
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
        known = self._endpoints.setdefault(backend.row.workload_id, {})
        if (key := (backend.replica, backend.unready)) not in known:
            every = (
                net.Endpoint(one.assignment_id, one.node_uid, self.ports_of(one, unready=backend.unready))
                for one in self.replicas_of(backend)
            )
            known[key] = [endpoint for endpoint in every if endpoint.ports != ()]
        return known[key]

    def _find_proxy(self, node_uid: str) -> WorkloadRecord | None:
        """Return the proxy for which a node opens the ports of the web."""
        return next((row for row in self._list_running(node_uid, net.PROXY_APP) if not row.stopping), None)

    def _node_ports(self, node_uid: str, running: Sequence[WorkloadRecord]) -> Iterator[net.NodePort]:
        """Yield the ports that a node opens: those of the proxy, and published ones that nobody has there."""
        needed = self._cluster.usage(node_uid).ports
        if proxy := self._find_proxy(node_uid):
            needed |= {net.HTTP_PORT, net.HTTPS_PORT}
            for number in (net.HTTP_PORT, net.HTTPS_PORT) if proxy in running else ():
                yield net.NodePort(proxy.workload_id, Port(number, number, proxy_protocol=True))
        member = self._cluster.groups.find(node_uid)
        if member is None:
            return
        # An outdated agent would open a port to anyone, whatever its list of clients says.
        is_outdated = bool(self._cluster.agents[node_uid].update_step)
        for row in running:
            # The coordinator opens the ports of its own machine, but none of a fleet.
            is_closed = row.stopping or (member[1].facts.here and not row.is_on_device)
            for port in () if is_closed else row.spec.ports:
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
                    opened = replace(port, port=target, mdns="", host=None)
                    yield net.NodePort(row.workload_id, opened, is_sole=row.is_on_device)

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
        here, reached = self._places.list_apps(node_uid), set[str]()
        for app in self._places.list_apps(caller_uid):
            known = self._found.setdefault(app, {})
            if caller_uid not in known:
                callers = self._list_running(caller_uid, app)
                known[caller_uid] = set[str]().union(*map(self.directory.reached_by, callers))
            reached |= known[caller_uid]
        return tuple(sorted(reached & set[str]().union(*here.values()))[:_MOST_REACHED])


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
