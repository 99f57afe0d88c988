"""Follows the table and the replicas of this node: opens and shuts addresses, and reports what listens.

A *look* brings the applications and workloads up to date that were marked since the last one, and no others.
Nothing tells the agent when a program begins to listen, so a *poll* asks for that, and marks what differs.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import cache
from itertools import chain, islice
from typing import TYPE_CHECKING, Any, Final, NamedTuple, cast

from msgspec.structs import replace

from swarmlet.clock import SystemClock
from swarmlet.link import network_messages as net
from swarmlet.link.stream_targets import DatagramsTarget, PortTarget
from swarmlet.model.network_spec import ADMIN_PORT
from swarmlet.model.spec import Network
from swarmlet.model.workload import MOST_PORTS, Assignment, Kind, WorkloadSpec, ends_by_itself, main_port
from swarmlet.system.open_files import most_connections
from swarmlet.workloads.driver_protocol import Job, Run, Settings
from swarmlet.workloads.drivers import Drivers, Spawn
from swarmlet.workloads.lifecycle.order import is_ready
from swarmlet.workloads.lifecycle.replica import Key, Replica
from swarmlet.workloads.lifecycle.replica_index import Held
from swarmlet.workloads.network.addresses import MOST_OPEN, OpenPorts, ServicePort
from swarmlet.workloads.network.external_names import ExternalNames
from swarmlet.workloads.network.forwarder import Forwarder, Replicas
from swarmlet.workloads.network.node_ports import NodePorts
from swarmlet.workloads.network.processes import ProcessAddresses
from swarmlet.workloads.network.remote import Direct, Send
from swarmlet.workloads.network.table import Table, is_foreign
from swarmlet.workloads.resources.grants import Grant
from swarmlet.workloads.runner import Runner
from swarmlet.workloads.tasks import guarded, lasting

if TYPE_CHECKING:
    from swarmlet.workloads.containers.driver import ContainerDriver, Create, Created
    from swarmlet.workloads.network.containers import ContainerAddresses
    from swarmlet.workloads.network.proxy_sockets import ProxySockets
    from swarmlet.workloads.processes.driver import ProcessDriver

logger = logging.getLogger(__name__)

#: Seconds between two polls of a workload: for so long after a change of one of its replicas, and later.
_EAGER_S: Final = 30.0
_EAGER_POLL_S, _POLL_S = 0.1, 1.0
#: The workloads that each poll of all marks in turn: a look also finds problems, and retries what has failed.
_IN_TURN: Final = 16
#: Seconds without a coordinator after which a node ends its direct connections: the others may be removed.
TRUST_S: Final = 24 * 3600.0
#: Most seconds for which a new agent keeps quiet about a workload whose replicas it has not found again.
_RECALL_S: Final = 10.0


class NodeParts(NamedTuple):
    """What the network of a node uses.

    Attributes:
        settings: The node's settings.
        replicas: Its replicas.
        runner: Has their runs.
        drivers: Start them.
        spawn: Starts a task that ends with the supervisor.
        store: Puts the table into the journal.
        direct: Makes the connections to other nodes, where the agent has such.
    """

    settings: Settings
    replicas: Held
    runner: Runner
    drivers: Drivers
    spawn: Spawn
    store: Callable[[bytes], None]
    direct: Callable[[], Direct] | None


class _Running(NamedTuple):
    """A replica at the last look; ``ports`` are those at which it listened, where routes lead to them."""

    key: Key
    replica: Replica
    run: Run
    ports: Collection[int] | None


class NodeNetwork:
    """The service addresses and published ports of this node; ``stored`` is its table from the journal."""

    def __init__(self, parts: NodeParts, stored: bytes) -> None:
        self._parts = parts
        self.table = Table(stored)
        self._is_due, self._has_news = asyncio.Event(), asyncio.Event()
        self._open_ports = OpenPorts(min(MOST_OPEN, most_connections() // 4))
        self.forwarder = Forwarder(self.table, parts.runner.open_target, parts.spawn)
        self._node_ports = NodePorts(self.forwarder, parts.spawn, self._mark_workload)
        driver = cast("ProcessDriver", parts.drivers[Kind.PROCESS])
        self._processes = ProcessAddresses(self.table, self._open_ports, self.forwarder, driver, parts.spawn)
        self._processes.changed = self._mark_app
        self._external = ExternalNames(parts.spawn, self._mark_external)
        self._containers: ContainerAddresses | None = None
        self._proxies: ProxySockets | None = None
        #: The messages that the coordinator should have, and those that it has, by workload.
        self._news: dict[str, net.ToCoordinator] = {}
        self._sent: dict[str, net.ToCoordinator] = {}
        #: The keys at which the two may differ.
        self._unsent: dict[str, None] = {}
        #: What the next look covers.
        self._marked_apps, self._marked_workloads = set[str](), set[str]()
        #: The replicas of the workloads that have rows or problems, in the order of their last looks.
        self._running: dict[str, list[_Running]] = {}
        #: Until when each workload is polled often.
        self._eager_until: dict[str, float] = {}
        #: The neighbours at the last look, and what all routes and reports depended on.
        self._neighbours: Mapping[str, net.Neighbour] = {}
        self._conditions: object = None
        self._now = SystemClock().boot  # which counts a laptop's sleep too
        self._polled_s = self._connected_s = self._began_s = self._now()
        self._recalled = {key for key, member in self.table.members.items() if member.serves}
        parts.drivers.providers.add(self._processes)
        parts.drivers.providers.add(self)
        parts.drivers.create_member = self._create
        parts.drivers.reserved = lambda app: self.table.addresses.get(app, {}).values()
        self._external.follow(self.table.external_hosts.keys())
        parts.spawn(self._run())
        parts.spawn(lasting(self._report))

    # ---- events

    def handle(self, message: net.ToNode) -> None:
        """Take a message of the coordinator."""
        if isinstance(message, net.ConnectRefused):
            self.forwarder.relayed.refused(message)
            return
        # The coordinator drops the report about a workload that has left the node.
        for key in message.rows.keys() & self._sent.keys():
            del self._sent[key]
            self._unsent[key] = None
        changes = self.table.apply(message)
        self._marked_apps |= changes.apps
        self._marked_workloads |= changes.workloads
        self._external.follow(self.table.external_hosts.keys())
        self._is_due.set()

    def connected(self, send: Send | None) -> None:
        """Use a new connection to the coordinator, or none."""
        if send or self.forwarder.relayed.send:
            self._connected_s = self._now()
        self.forwarder.relayed.connected(send)
        self._sent, self._unsent = {}, dict.fromkeys(self._news)
        self._is_due.set()

    def changed(self, workload_id: str) -> None:
        """Look at the replicas of a workload soon."""
        if workload_id in self._running or self._has_rows(workload_id):
            self._eager_until[workload_id] = self._now() + _EAGER_S
            self._mark_workload(workload_id)

    def clear(self) -> None:
        """Remove all rows of the table."""
        self.handle(net.NetworkRows(dict.fromkeys(self.table.neighbours), anew=True))

    def _mark_app(self, app: str) -> None:
        self._marked_apps.add(app)
        self._is_due.set()

    def _mark_workload(self, workload_id: str) -> None:
        self._marked_workloads.add(workload_id)
        self._is_due.set()

    def _mark_external(self) -> None:
        for app in chain.from_iterable(self.table.external_hosts.values()):
            self._mark_app(app)

    def _has_rows(self, workload_id: str) -> bool:
        return workload_id in self.table.members or workload_id in self.table.node_ports

    # ---- the proxy (:class:`~swarmlet.workloads.resources.grants.ResourceProvider`)

    async def grant(self, job: Job) -> Grant:
        """Return the sockets of a proxy."""
        return await self._of_proxies().grant(job) if job.assignment.spec.proxy else Grant()

    async def recall(self, job: Job, labels: Mapping[str, str]) -> None:
        """Do nothing: the folder of a proxy is found by its name."""

    async def take_back(self, assignment_id: str) -> None:
        """Remove the sockets of a proxy."""
        if self._proxies is not None:
            await self._proxies.take_back(assignment_id)

    def _of_proxies(self) -> ProxySockets:
        if self._proxies is None:
            from swarmlet.workloads.network.proxy_sockets import ProxySockets

            self._proxies = ProxySockets(
                self._parts.settings.data_dir,
                self.table,
                self.forwarder,
                self._parts.spawn,
                lambda folder: self._of_containers().engine_path(folder),
            )
        return self._proxies

    # ---- connections

    def serves(self, workloads: Collection[str], target: PortTarget) -> bool:
        """Return whether a target is an open port of a replica of one of these workloads."""
        both = self.forwarder.ready, self.forwarder.unready
        open_ports = (known.get(key, {}).get(target.assignment_id, ()) for key in workloads for known in both)
        return target.by_name and not target.visitor and any(target.port in ports for ports in open_ports)

    async def dial(
        self, assignment: Assignment, run: Run, target: PortTarget | DatagramsTarget
    ) -> socket.socket | None:
        """Return a connection to a replica from within its network, if it has one that a helper reaches."""
        if assignment.spec.proxy and isinstance(
            target, PortTarget
        ):  # no user can ask for its configuration by name
            is_open = target.port != ADMIN_PORT or target.by_name
            return self._of_proxies().dial(assignment.assignment_id, target.port or 0 if is_open else 0)
        if not _has_own_network(assignment.spec):
            return None
        member = self.table.members.get(assignment.workload_id)
        return await self._of_containers().dial(member, assignment, run, target)

    async def _create(self, assignment: Assignment, body: dict[str, Any], create: Create) -> Created | None:
        spec, member = assignment.spec, self.table.members.get(assignment.workload_id)
        if member is None or not _has_own_network(spec):
            return None
        if spec.sidecar_of or (spec.together and spec.together.network_of):
            self._of_containers().add_variables(member, body)
            return None
        return await self._of_containers().create(member, assignment, body, create)

    def _of_containers(self) -> ContainerAddresses:
        if self._containers is None:
            # ruff: noqa: PLC0415 - only for containers
            from swarmlet.workloads.containers.socket_helper import SocketHelpers
            from swarmlet.workloads.network.application import Parts
            from swarmlet.workloads.network.containers import ContainerAddresses

            parts, engine = self._parts, self._parts.drivers.engine()
            networks = cast("ContainerDriver", parts.drivers[Kind.CONTAINER]).networks
            helpers = SocketHelpers(engine, parts.settings.node, parts.settings.data_dir)
            own = self.table, self._open_ports, self.forwarder, self._external, parts.spawn, self._mark_app
            self._containers = ContainerAddresses(Parts(engine, networks, helpers, *own), self._mark_workload)
            parts.runner.drain = self._containers.drain
        return self._containers

    # ---- looks

    async def _run(self) -> None:
        try:
            while True:
                self._is_due.clear()
                await guarded(self._look())
                has_work = self._running or self._marked_apps or self._open_ports.holding
                rest_s = 0.0 if self._eager_until else self._polled_s + _POLL_S - self._now()
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(max(_EAGER_POLL_S, rest_s) if has_work else None):
                        await self._is_due.wait()
        finally:
            self._processes.close()
            self.forwarder.splices.close()
            for part in (self._containers, self._proxies):
                if part is not None:
                    part.close()

    async def _look(self) -> None:
        of_device = cache(lambda: self._processes.sockets.listening(on_loopback=True))
        self._follow_neighbours()
        self._follow_conditions()
        self._poll_replicas(of_device)
        table, apps, workloads = self.table, self._marked_apps, self._marked_workloads
        for workload_id in workloads.union(*map(table.list_members, apps)):
            self._follow_replicas(workload_id, of_device)
        apps.update(table.members[key].app for key in workloads & table.members.keys())
        ports = {key: self._list_node_ports(key) for key in workloads}
        for row in (row for rows in ports.values() for row in rows):
            self._parts.settings.give_up_ports({row.port.publish or 0}, is_sole=row.is_sole)
        self._node_ports.follow(ports)
        self._marked_apps, self._marked_workloads = set(), set()
        hello = net.NetworkHello() if self.forwarder.direct is None else self.forwarder.direct.hello()
        self._put_news("", hello)
        for app in apps:
            try:
                self._follow_app(app)
            except Exception:  # one application must not keep the others from their names
                logger.exception("failed to set up the service names of the app %s", app)
                self._marked_apps.add(app)
        for workload_id in workloads.union(*map(table.list_members, apps)):
            self._follow_report(workload_id)
        self._parts.store(table.stored())
        if self._unsent:
            self._has_news.set()

    def _follow_conditions(self) -> None:
        """Mark everything when something changes that all routes or reports depend on."""
        table, direct = self.table, self.forwarder.direct
        of_direct = direct and ({*filter(direct.reaches, table.neighbours)}, direct.problems())
        conditions = self.forwarder.relayed.send is None, of_direct, self.forwarder.list_full()
        if conditions != self._conditions:
            self._conditions = conditions
            self._marked_apps.update(table.routes, table.addresses)
            self._marked_workloads.update(table.node_ports)

    def _poll_replicas(self, of_device: Callable[[], set[int]]) -> None:
        """Mark the workloads whose replicas differ from the last look, and what time alone changes."""
        now = self._now()
        polled: Iterable[str] = self._eager_until
        if now - self._polled_s >= _POLL_S:
            self._polled_s, polled = now, self._running
            self._eager_until = {key: until for key, until in self._eager_until.items() if until > now}
            self._marked_workloads.update(islice(self._running, _IN_TURN))
            self._marked_apps |= self._open_ports.holding
        if self._recalled and now - self._began_s > _RECALL_S:
            self._marked_workloads |= self._recalled
            self._recalled = set()
        replicas = self._parts.replicas
        for workload_id in polled:
            for key, replica, run, ports in self._running.get(workload_id, ()):
                if replicas.get(key) is not replica or (
                    ports is not None
                    and (run.ended.done() or ports != self._ports(replica.assignment, run, of_device))
                ):
                    self._marked_workloads.add(workload_id)

    def _follow_neighbours(self) -> None:
        """Have direct connections with the neighbours; streams are not reused when one has changed."""
        forwarder, parts = self.forwarder, self._parts
        if not self._neighbours.items() <= self.table.neighbours.items():
            parts.runner.revoke_permits()
        self._neighbours = self.table.neighbours
        is_needed = self.table.neighbours or (parts.settings.direct_port and self.table.members)
        if forwarder.direct is None and parts.direct is not None and is_needed:
            forwarder.direct = parts.direct()
            parts.spawn(forwarder.direct.run())
        if forwarder.direct is not None:
            is_current = forwarder.relayed.send or self._now() - self._connected_s < TRUST_S
            forwarder.direct.follow(self.table.neighbours if is_current else {})

    def _follow_replicas(self, workload_id: str, of_device: Callable[[], set[int]]) -> None:
        """Find the ports of a workload's ready replicas, and mark the applications that this concerns."""
        parts, member = self._parts, self.table.members.get(workload_id)
        running, ready, unready = list[_Running](), dict[str, tuple[int, ...]](), dict[str, tuple[int, ...]]()
        for key in parts.replicas.of_workload.get(workload_id, ()):
            if (run := parts.runner.find_run(key)) is None:
                continue
            replica, ports = parts.replicas[key], None
            counts_anyway = member and member.unready and not (replica.step or replica.ending)
            if (is_ready(replica) or counts_anyway) and not run.ended.done() and self._has_rows(workload_id):
                ports = self._ports(replica.assignment, run, of_device) if member and member.serves else None
                (ready if is_ready(replica) else unready)[key.assignment_id] = (
                    *sorted(ports or ())[:MOST_PORTS],
                )
            running.append(_Running(key, replica, run, ports))
        self._running.pop(workload_id, None)
        self._running[workload_id] = running
        before = self.forwarder.ready.pop(workload_id, {}), self.forwarder.unready.pop(workload_id, {})
        for known, replicas in ((self.forwarder.ready, ready), (self.forwarder.unready, unready)):
            if replicas:
                known[workload_id] = replicas
        if (ready, unready) != before:
            self._marked_apps.update(self.table.list_apps_leading_to(workload_id))
            listening = {one for replicas in before for one in replicas.items() if one[1]}
            if not listening <= {*ready.items(), *unready.items()}:  # the answer of ``serves`` changes
                parts.runner.revoke_permits()

    def _list_node_ports(self, workload_id: str) -> Collection[net.NodePort]:
        """Return the ports that this node opens for a workload; no coordinator opens those of the proxy."""
        may_open = self._parts.settings.opens_ports or workload_id in self.table.list_members(net.PROXY_APP)
        return [row for row in self.table.node_ports.get(workload_id, ()) if may_open or row.is_sole]

    def _follow_app(self, app: str) -> None:
        """Open and shut the service addresses of an application."""
        table, routes = self.table, [*self.table.routes.get(app, {}).values()]
        served = _by_port(routes, self.forwarder.served)
        expected = _by_port(routes, self.forwarder.expected).keys() - served.keys()
        spare = {*expected, *(port for port in served if is_foreign(served[port]))}
        for other in self._open_ports.update(app, [*served, *expected], self._now(), spare):
            self._mark_app(other)
        self._processes.follow(app)
        members = (table.members[key] for key in table.list_members(app))
        running = [
            (member, one.replica, one.run)
            for member in members
            for one in self._running.get(member.workload_id, ())
        ]
        if app == net.PROXY_APP and (running or self._proxies is not None):
            self._of_proxies().follow([one.assignment.assignment_id for _, one, _ in running])
        containers = [
            (
                member,
                one.assignment,
                run,
                not one.step and (member.serves or not ends_by_itself(one.assignment.spec)),
            )
            for member, one, run in running
            if _has_own_network(one.assignment.spec) and not run.ended.done()
        ]
        if containers or app in table.addresses or self._containers is not None:
            self._of_containers().follow(app, containers)

    def _ports(self, assignment: Assignment, run: Run, of_device: Callable[[], set[int]]) -> Collection[int]:
        """Return the ports at which a replica listens; its declared ones if the kernel does not tell."""
        spec = assignment.spec
        try:  # each poll comes here for each replica, and ``suppress`` would double its time
            if not _has_own_network(spec):
                return [main_port(spec)] if run.port in of_device() else []
            view = self._of_containers().view(run, assignment.workload_id)
            if view.sockets is not None:
                return view.sockets.listening(on_loopback=False)
            if not view.trouble:
                return []
        except OSError:
            pass
        published = (port.port for port in assignment.published or () if not port.is_udp)
        return set(filter(None, (main_port(spec), *published)))

    # ---- reports

    def _follow_report(self, workload_id: str) -> None:
        """Make the report about a workload, or forget a workload that has neither rows nor problems."""
        texts, lack = list[str](), ""
        for _, replica, run, _ in self._running.get(workload_id, ()):
            if not (replica.step or run.ended.done()):
                texts += self._problems(replica.assignment, run)
                lack = self._lack_of_names(replica.assignment, run) or lack
        if not (texts or self._has_rows(workload_id)):
            self._running.pop(workload_id, None)
            self._eager_until.pop(workload_id, None)
            self._put_news(workload_id, None)
            return
        texts += self._node_ports.problems(workload_id)
        said = tuple(dict.fromkeys(text[: net.MOST_TEXT] for text in texts))[: net.MOST_PROBLEMS]
        ready, unready = (
            _listening(one, workload_id) for one in (self.forwarder.ready, self.forwarder.unready)
        )
        member = self.table.members.get(workload_id)
        subnet = self._containers.subnet(member.app) if self._containers and member else ""
        if ready or unready:
            self._recalled.discard(workload_id)
        if workload_id not in self._recalled:  # else other nodes would shut its addresses
            opened, closed = self._node_ports.opened(workload_id), self._node_ports.closed(workload_id)
            self._put_news(
                workload_id,
                net.NetworkReport(workload_id, ready, opened, said, unready, subnet, lack, closed),
            )

    def _put_news(self, key: str, message: net.ToCoordinator | None) -> None:
        if message is None:
            self._news.pop(key, None)
        else:
            self._news[key] = message
        if message != self._sent.get(key):
            self._unsent[key] = None

    def _lack_of_names(self, assignment: Assignment, run: Run) -> net.Names | None:
        member = self.table.members.get(assignment.workload_id)
        if member is None or self._containers is None or not _has_own_network(assignment.spec):
            return None
        return self._containers.lack_of_names(member, assignment.spec, run)

    def _problems(self, assignment: Assignment, run: Run) -> Iterator[str]:
        member = self.table.members.get(assignment.workload_id)
        if self._containers is not None and _has_own_network(assignment.spec):
            yield from self._containers.problems(member, assignment.workload_id, run)
        if member is None:
            return
        if not (assignment.spec.kind.needs_engine or assignment.spec.proxy):
            yield from self._processes.problems(member, assignment.assignment_id)
        if member.app in self._open_ports.lacking:
            yield (
                "some ports of other services are unreachable:"
                f" the node forwards at most {self._open_ports.limit} ports"
            )
        for route in self.table.routes_of(member):
            if self.forwarder.is_full(route.service):
                yield (
                    f"{route.names[0]} has reached its connection limit on this node,"
                    " and refuses new connections"
                )
        if self.forwarder.direct is not None:
            yield from self.forwarder.direct.problems()

    async def _report(self) -> None:
        """Send the coordinator what it lacks; a connection without room must not delay the looks."""
        while True:
            await self._has_news.wait()
            self._has_news.clear()
            while self._unsent and (send := self.forwarder.relayed.send):
                del self._unsent[key := next(iter(self._unsent))]
                if (message := self._news.get(key)) is None:
                    if self._sent.pop(key, None):
                        await send(net.NetworkReport(key))
                elif message != self._sent.get(key):
                    self._sent[key] = message
                    await send(message if key else replace(message, neighbours=tuple(self.table.neighbours)))


def _has_own_network(spec: WorkloadSpec) -> bool:
    """Return whether a workload may be in the network of its application; the proxy needs none."""
    return spec.kind.has_own_network and spec.network is Network.DEFAULT and not spec.proxy


def _by_port(
    routes: list[net.Route], ports_of: Callable[[net.Route], set[int]]
) -> dict[ServicePort, net.Route]:
    return {ServicePort(one.app, one.service, port): one for one in routes for port in ports_of(one)}


def _listening(replicas: Replicas, workload_id: str) -> dict[str, tuple[int, ...]]:
    """Return as many replicas of a workload as a report has, of those that listen."""
    return dict(
        islice((item for item in replicas.get(workload_id, {}).items() if item[1]), net.MOST_ENDPOINTS)
    )
