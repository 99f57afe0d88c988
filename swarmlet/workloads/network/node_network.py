"""Follows the table and the replicas of this node: opens and shuts addresses, and reports what listens."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import cache
from itertools import islice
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

#: Seconds between two looks at what listens: for so long after a change of a replica, and later.
_EAGER_S: Final = 30.0
_LOOK_S: Final = (0.1, 1.0)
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
    replicas: Mapping[Key, Replica]
    runner: Runner
    drivers: Drivers
    spawn: Spawn
    store: Callable[[bytes], None]
    direct: Callable[[], Direct] | None


class NodeNetwork:
    """The service addresses and published ports of this node; ``stored`` is its table from the journal."""

    def __init__(self, parts: NodeParts, stored: bytes) -> None:
        self._parts = parts
        self.table = Table(stored)
        self._is_due, self._has_news = asyncio.Event(), asyncio.Event()
        self._open_ports = OpenPorts(min(MOST_OPEN, most_connections() // 4))
        self.forwarder = Forwarder(self.table, parts.runner.open_target, parts.spawn)
        self._node_ports = NodePorts(self.forwarder, parts.spawn, self._is_due.set)
        driver = cast("ProcessDriver", parts.drivers[Kind.PROCESS])
        self._processes = ProcessAddresses(self.table, self._open_ports, self.forwarder, driver, parts.spawn)
        self._external = ExternalNames(parts.spawn, self._is_due.set)
        self._containers: ContainerAddresses | None = None
        self._proxies: ProxySockets | None = None
        #: The messages that the coordinator should have, and those that it has, by workload.
        self._news: dict[str, net.ToCoordinator] = {}
        self._sent: dict[str, net.ToCoordinator] = {}
        self._rights: set[object] = set()
        self._now = SystemClock().boot  # which counts a laptop's sleep too
        self._changed_s = self._connected_s = self._began_s = self._now()
        self._recalled = {key for key, member in self.table.members.items() if member.serves}
        parts.drivers.providers.add(self._processes)
        parts.drivers.providers.add(self)
        parts.drivers.create_member = self._create
        parts.drivers.reserved = lambda app: self.table.addresses.get(app, {}).values()
        self._follow_external()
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
        self.table.apply(message)
        self._follow_external()
        self._is_due.set()

    def connected(self, send: Send | None) -> None:
        """Use a new connection to the coordinator, or none."""
        if send or self.forwarder.relayed.send:
            self._connected_s = self._now()
        self.forwarder.relayed.connected(send)
        self._sent = {}
        self._is_due.set()

    def changed(self, workload_id: str) -> None:
        """Look at the replicas of a workload soon."""
        if workload_id in self._news or workload_id in self._recalled:
            self._changed_s = self._now()
            self._is_due.set()

    def clear(self) -> None:
        """Remove all rows of the table."""
        self.handle(net.NetworkRows(dict.fromkeys(self.table.neighbours), anew=True))

    def _follow_external(self) -> None:
        routes = (route for of_app in self.table.routes.values() for route in of_app.values())
        self._external.follow({route.external for route in routes if route.external})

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
        return await self._of_containers().dial(member, assignment.spec, run, target)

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
            own = self.table, self._open_ports, self.forwarder, self._external, parts.spawn, self._is_due.set
            self._containers = ContainerAddresses(Parts(engine, networks, helpers, *own))
            parts.runner.drain = self._containers.drain
        return self._containers

    # ---- looks

    async def _run(self) -> None:
        try:
            while True:
                self._is_due.clear()
                await guarded(self._look())
                pause_s = _LOOK_S[self._now() - self._changed_s > _EAGER_S]
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(
                        pause_s if self.table.members or self.table.node_ports else None
                    ):
                        await self._is_due.wait()
        finally:
            self._processes.close()
            self.forwarder.splices.close()
            for part in (self._containers, self._proxies):
                if part is not None:
                    part.close()

    async def _look(self) -> None:
        table, runs = self.table, self._parts.runner.runs()
        running = [
            (one, runs[key.assignment_id])
            for key, one in self._parts.replicas.items()
            if key.assignment_id in runs
        ]
        self._follow_neighbours()
        self._follow_replicas(running)
        self._follow_rights()
        self._node_ports.follow(table.node_ports if self._parts.settings.opens_ports else table.proxy_ports)
        self._processes.follow()
        proxies = [one.assignment.assignment_id for one, _ in running if one.assignment.spec.proxy]
        if proxies or self._proxies is not None:
            self._of_proxies().follow(proxies)
        containers = [
            (
                member,
                one.assignment,
                run,
                not one.step and (member.serves or not ends_by_itself(one.assignment.spec)),
            )
            for one, run in running
            if (member := table.members.get(one.assignment.workload_id))
            and _has_own_network(one.assignment.spec)
            and not run.ended.done()
        ]
        if containers or table.addresses or self._containers is not None:
            self._of_containers().follow(containers)
        self._parts.store(table.stored())
        hello = net.NetworkHello() if self.forwarder.direct is None else self.forwarder.direct.hello()
        self._news = {"": hello, **{report.workload_id: report for report in self._reports(running)}}
        if self._news != self._sent:
            self._has_news.set()

    def _follow_rights(self) -> None:
        """Stop the reuse of streams when the answer of :meth:`serves` may have changed."""
        both = self.forwarder.ready, self.forwarder.unready
        listening = (
            one for known in both for replicas in known.values() for one in replicas.items() if one[1]
        )
        rights: set[object] = {*self.table.neighbours.values(), *listening}
        if not self._rights <= rights:
            self._parts.runner.revoke_permits()
        self._rights = rights

    def _follow_neighbours(self) -> None:
        forwarder, parts = self.forwarder, self._parts
        is_needed = self.table.neighbours or (parts.settings.direct_port and self.table.members)
        if forwarder.direct is None and parts.direct is not None and is_needed:
            forwarder.direct = parts.direct()
            parts.spawn(forwarder.direct.run())
        if forwarder.direct is not None:
            is_current = forwarder.relayed.send or self._now() - self._connected_s < TRUST_S
            forwarder.direct.follow(self.table.neighbours if is_current else {})

    def _follow_replicas(self, running: list[tuple[Replica, Run]]) -> None:
        """Find the ports of the ready replicas, and with them the service ports that are open."""
        of_device = cache(lambda: self._processes.sockets.listening(on_loopback=True))
        ready, unready = Replicas(), Replicas()
        for replica, run in running:
            assignment, member = replica.assignment, self.table.members.get(replica.assignment.workload_id)
            counts_anyway = member and member.unready and not (replica.step or replica.ending)
            if (is_ready(replica) or counts_anyway) and not run.ended.done():
                ports = self._ports(assignment, run, of_device) if member and member.serves else ()
                of_workload = (ready if is_ready(replica) else unready).setdefault(assignment.workload_id, {})
                of_workload[assignment.assignment_id] = tuple(sorted(ports)[:MOST_PORTS])
        self.forwarder.ready, self.forwarder.unready = ready, unready
        routes = [route for of_app in self.table.routes.values() for route in of_app.values()]
        served = _by_port(routes, self.forwarder.served)
        expected = _by_port(routes, self.forwarder.expected).keys() - served.keys()
        spare = {*expected, *(port for port in served if is_foreign(served[port]))}
        self._open_ports.update([*served, *expected], self._now(), spare)

    def _ports(self, assignment: Assignment, run: Run, of_device: Callable[[], set[int]]) -> Collection[int]:
        """Return the ports at which a replica listens; its declared ones if the kernel does not tell."""
        spec = assignment.spec
        with contextlib.suppress(OSError):
            if not _has_own_network(spec):
                return [main_port(spec)] if run.port in of_device() else []
            view = self._of_containers().view(run)
            if view.sockets is not None:
                return view.sockets.listening(on_loopback=False)
            if not view.trouble:
                return []
        published = (port.port for port in assignment.published or () if not port.is_udp)
        return set(filter(None, (main_port(spec), *published)))

    # ---- reports

    def _reports(self, running: list[tuple[Replica, Run]]) -> Iterator[net.NetworkReport]:
        problems = {
            key: list[str]()
            for key in (*self.table.members, *(row.workload_id for row in self.table.node_ports))
        }
        nameless: dict[str, str] = {}
        for one, run in ((one.assignment, run) for one, run in running if not (one.step or run.ended.done())):
            for text in self._problems(one, run):
                problems.setdefault(one.workload_id, []).append(text)
            if lack := self._lack_of_names(one, run):
                nameless[one.workload_id] = lack
        for key, texts in problems.items():
            distinct = dict.fromkeys(
                text[: net.MOST_TEXT] for text in (*texts, *self._node_ports.problems(key))
            )
            ready, unready = (_listening(one, key) for one in (self.forwarder.ready, self.forwarder.unready))
            member = self.table.members.get(key)
            subnet = self._containers.subnet(member.app) if self._containers and member else ""
            if ready or unready or self._now() - self._began_s > _RECALL_S:
                self._recalled.discard(key)
            if key not in self._recalled:  # else other nodes would shut its addresses
                opened, said = self._node_ports.opened(key), tuple(distinct)[: net.MOST_PROBLEMS]
                yield net.NetworkReport(key, ready, opened, said, unready, subnet, nameless.get(key, ""))

    def _lack_of_names(self, assignment: Assignment, run: Run) -> net.Names | None:
        member = self.table.members.get(assignment.workload_id)
        if member is None or self._containers is None or not _has_own_network(assignment.spec):
            return None
        return self._containers.lack_of_names(member, assignment.spec, run)

    def _problems(self, assignment: Assignment, run: Run) -> Iterator[str]:
        member = self.table.members.get(assignment.workload_id)
        if self._containers is not None and _has_own_network(assignment.spec):
            yield from self._containers.problems(member, run)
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
            send, sent, news = self.forwarder.relayed.send, self._sent, self._news
            if send is None:
                continue
            for key in sent.keys() - news.keys():
                sent.pop(key, None)
                await send(net.NetworkReport(key))
            for key, message in news.items():
                if sent.get(key) != message:
                    sent[key] = message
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
