"""Listens on published ports, and forwards each connection to the next healthy replica.

The bytes use the node's existing connection, so this works behind any router and opens no port on a node.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import logging
import os
import socket
from collections.abc import Callable, Coroutine, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain
from typing import Any, NamedTuple

from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.feasibility.filters import barred
from swarmlet.coordinator.host.local_agent import LocalAgent
from swarmlet.coordinator.nodes.port_connections import Backend, PortConnections
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.domains import proxy_node
from swarmlet.coordinator.state.names import is_over, shown_name
from swarmlet.coordinator.state.replicas import is_well
from swarmlet.coordinator.state.unguarded import list_unguarded
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.link.engine import MOST_CONNECTIONS
from swarmlet.link.happy_eyeballs import PAUSE_S, TRIES
from swarmlet.link.network_messages import HTTP_PORT, HTTPS_PORT
from swarmlet.link.port_gate import Gate
from swarmlet.link.port_shares import PortShares, ShareKey
from swarmlet.link.proxy_protocol import plain_host, visitor_of
from swarmlet.link.published_sockets import Acceptor, open_port
from swarmlet.link.stream_targets import DatagramsTarget, PortTarget
from swarmlet.model.address import ANY_IPV4
from swarmlet.model.admission import PRIVATE, STAND_IN, Clients, choose_port_clients
from swarmlet.model.health import Health
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.notes import Note
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.spec import Port
from swarmlet.model.workload import NO_PORTS, WorkloadSpec, own_ports
from swarmlet.system.open_files import most_connections
from swarmlet.system.port_holders import Use, holder_of, mark

logger = logging.getLogger("swarmlet.coordinator.publishing")

#: Seconds until a port that could not be opened is tried again.
_RETRY_S = 5.0
_MORE_ROOM = "give the machine more memory or a higher hard limit on open files"

#: The best state that a node may reach again.
_AT_BEST: dict[str, Any] = {
    "state": NodeState.READY,
    "availability": Availability.ACTIVE,
    "health": Health.OK,
    "overdue": False,
}

#: Seconds between two looks whether the replica that gets a port's datagrams is still well.
_CHECK_S = 1.0


class PublishedPort(NamedTuple):
    """A port of the coordinator; a number can be two ports."""

    number: int
    is_udp: bool = False


class Wanted(NamedTuple):
    """The target of a published port.

    Attributes:
        workload_id: The workload.
        target: The port of its replicas, or ``None`` for their own.
        address: The only address to listen on, or an empty text for that of the coordinator.
        proxy_protocol: Whether each connection begins with a header of that protocol.
        clients: The clients that reach replicas on other machines.
        clients_here: The clients that reach replicas on this machine.
    """

    workload_id: str
    target: int | None
    address: str = ""
    proxy_protocol: bool = False
    clients: Clients = PRIVATE
    clients_here: Clients = PRIVATE


class RelayedPort(NamedTuple):
    """A published port on which a follower listens, at ``address`` or else everywhere, for ``clients``."""

    port: PublishedPort
    address: str
    clients: Clients


class PortProxy:
    """Serves the published ports of a cluster.

    Args:
        cluster: The cluster state.
        connections: Carries connections to nodes.
        bind: The address to listen on.
        tasks: The group that owns the tasks for connections.
        agent: The agent that may hold a port on this machine, and gives it up.
    """

    def __init__(
        self,
        cluster: ClusterState,
        connections: PortConnections,
        bind: str,
        tasks: asyncio.TaskGroup,
        agent: LocalAgent | None = None,
    ) -> None:
        self._cluster = cluster
        self._bind = bind
        self._tasks = tasks
        self._agent = agent
        self._wanted: dict[PublishedPort, Wanted] = {}
        self._servers: dict[PublishedPort, asyncio.Task[None]] = {}
        self._next_replica: dict[PublishedPort, int] = {}
        self.acceptor = Acceptor(most_connections(), logger)
        self.connections = connections
        self._forwarding: set[asyncio.Task[None]] = set()
        #: The reasons why ports are not served now.
        self.troubles: dict[PublishedPort, str] = {}
        #: For a port that the agent gave up: the workload and its version then, and the agent's new port.
        self._given_up: dict[PublishedPort, tuple[tuple[str, int], int]] = {}
        #: Whether no port is opened: a trial of a backup must not take those of the living cluster.
        self.is_off = False
        #: Returns the workload that serves domains, if there is one.
        self.proxies: Callable[[], Sequence[WorkloadRecord]] = tuple
        #: Returns the addresses from which the other coordinators connect.
        self.relays: Callable[[], Clients] = tuple

    @property
    def bind(self) -> str:
        """The address of the ports that name none."""
        return self._bind

    def begin(self) -> None:
        """Serve the ports that were published before the start."""
        for workload_id in self._cluster.listed:
            self._update_ports(workload_id, take=True)

    def changed(self, _command: AnyCommand, result: Result) -> None:
        """Update the ports after a command."""
        # Close old ports first: another workload of the same command may need them.
        for take in (False, True):
            for workload_id in (*result.workloads, *result.gone_workloads):
                self._update_ports(workload_id, take=take)

    def names(self) -> dict[str, int]:
        """Return the mDNS names of published ports, each with its port."""
        workloads = {
            entry.workload_id: self._cluster.workloads.get(entry.workload_id)
            for entry in self._wanted.values()
        }
        ports = (
            port for workload in workloads.values() if workload is not None for port in workload.spec.ports
        )
        return {
            entry.mdns: entry.publish
            for entry in ports
            if entry.mdns and entry.publish and place_of(entry) in self._wanted
        }

    def notes(self) -> list[Note]:
        """Return the notes of workloads that are open unasked, and of machines that are nearly full."""
        proxy = next((row.spec.proxy or None for row in self.proxies()), None)
        return [*list_unguarded(self._cluster, proxy, self._bind, self._is_only_here), *self._list_full()]

    def _is_only_here(self, workload_id: str) -> bool:
        homes = self._cluster.replicas(workload_id).homes
        return bool(homes) and not self.relays() and all(map(self._is_here, homes))

    def _list_full(self) -> list[Note]:
        """Return a warning for the coordinator and each node that can hardly take further connections."""
        holders = [("the coordinator", self.acceptor.shares, self.acceptor.limit, _MORE_ROOM)]
        for node_uid, shares in self.connections.shares.items():
            limit = self.connections.limit_of(node_uid)
            way = "run replicas on more nodes" if limit == MOST_CONNECTIONS else _MORE_ROOM
            name = self._cluster.called(node_uid)
            holders.append((name, shares, limit, way))
        return [
            Note(
                f"connections:{name}",
                f"{name} has {shares.total} connections to published ports, and its limit is {limit}",
                step=f"restart a workload that hangs, or {way}; {self._busiest(shares)}",
            )
            for name, shares, limit, way in holders
            if shares.is_nearly_full(limit)
        ]

    def _busiest(self, shares: PortShares) -> str:
        ((number, count),) = shares.open.most_common(1)
        if isinstance(number, str):
            return f"{number} has {count} connections from other workloads"
        holder = self._holder(PublishedPort(number))
        workload = f" of {shown_name(self._cluster, holder.spec)}" if holder else ""
        return f"port {number}{workload} has {count} connections"

    def refuse_taken(self, specs: Iterable[WorkloadSpec]) -> None:
        """Refuse workloads that need a port of another workload, unless that one is submitted too.

        Raises:
            SwarmletError: ``SWL-530`` for a port that is taken, ``SWL-608`` for one of the proxy.
        """
        submitted = list(specs)
        for port in (
            place_of(port_spec) for spec in submitted for port_spec in spec.ports if port_spec.publish
        ):
            holder = self._holder(port)
            if self._is_of_proxy(port, holder):
                raise invalid_request(
                    f"port {port.number} of the coordinator's machine serves the cluster's domains",
                    "publish another port, or give the workload a domain such as  x-domain: shop.local",
                )
            if holder is not None and all(spec.name != holder.spec.name for spec in submitted):
                held = holder.spec
                has_namesake = held.app and any(spec.own_name == held.own_name for spec in submitted)
                name = f"{held.app}/{held.own_name}" if has_namesake else shown_name(self._cluster, held)
                raise error(Code.PORT_PUBLISHED, port=str(port.number), workload=name)

    def _is_of_proxy(self, port: PublishedPort, holder: WorkloadRecord | None) -> bool:
        """Return whether the proxy of domains on this machine has a port; an older workload keeps it."""
        if port.is_udp or port.number not in {HTTP_PORT, HTTPS_PORT}:
            return False
        proxies = self.proxies()
        node = proxy_node(self._cluster, proxies)
        is_here = node is not None and self._is_here(node.node_uid)
        return is_here and (holder is None or holder.created_ms > proxies[0].created_ms)

    def _is_here(self, node_uid: str) -> bool:
        member = self._cluster.groups.find(node_uid)
        return member is not None and member[1].facts.here

    def runs_here(self, workload_id: str) -> bool:
        """Return whether a workload has a replica on this machine, also between two copies of it."""
        workload = self._cluster.workloads.get(workload_id)
        reserved = workload.rollout.reserved.values() if workload else ()
        return any(map(self._is_here, chain(self._cluster.replicas(workload_id).homes, reserved)))

    def refuse_shared(self, specs: Iterable[WorkloadSpec]) -> None:
        """Refuse programs that need a port of this machine that the coordinator publishes there.

        On other machines the port is free, so a program is refused only if no other node can ever run it.

        Raises:
            SwarmletError: ``SWL-533`` for such a program.
        """
        for spec in specs:
            demand = demand_of(spec)
            if not demand.published:
                continue
            elsewhere = demand._replace(published=NO_PORTS)
            failing = self._cluster.conditions.unmet(demand.constraints)
            fitting_nodes = {
                facts.here: node_ref.name
                for facts, groups in self._cluster.groups.kinds()
                if barred(elsewhere, facts._replace(**_AT_BEST)) is None
                for group in groups
                for node_ref in group.node_refs
                if node_ref.node_uid not in failing
            }
            if fitting_nodes.keys() == {True}:
                raise error(
                    Code.PORT_SHARED,
                    port=str(min(demand.published)),
                    workload=spec.name,
                    node=fitting_nodes[True],
                )

    def unserved(self, workload: WorkloadRecord) -> dict[int, str]:
        """Return the ports of a workload that the coordinator cannot serve now, with the reasons."""
        ports = [place_of(port_spec) for port_spec in workload.spec.ports if port_spec.publish]
        return {
            port.number: self.troubles[port]
            for port in ports
            if port in self.troubles and self._wanted[port].workload_id == workload.workload_id
        }

    def refused(self, workload: WorkloadRecord) -> Iterator[str]:
        """Yield a sentence for each published port of a workload whose last visitor found no program."""
        for port, wanted in published_by(workload, self._bind):
            why = None if port.is_udp else self.connections.refusals.get(port.number)
            if why is not None and self._holder(port) is not None and self._wanted[port] == wanted:
                target = f"port {wanted.target}" if wanted.target else "$SWARM_PORT"
                yield (
                    f"the last connection to port {port.number} failed, because nothing was listening on"
                    f" {target}: {why}"
                )

    def forget_refusals(self, workload_id: str) -> None:
        """Forget the visitors that a workload has refused, once it listens again."""
        for port, wanted in self._wanted.items():
            if wanted.workload_id == workload_id and not port.is_udp:
                self.connections.refusals.pop(port.number, None)

    def full(self, workload: WorkloadRecord) -> Iterator[str]:
        """Yield a sentence for each way to a workload that has its share of connections."""
        ways: dict[ShareKey, str] = {workload.spec.name: "connections from other nodes"}
        ways |= {
            port.publish: f"connections to port {port.publish}"
            for port in workload.spec.ports
            if port.publish
        }
        homes = self._cluster.replicas(workload.workload_id).homes
        for key, what in ways.items():
            if not self.acceptor.shares.has_room(key, self.acceptor.limit):
                yield f"further {what} are refused: they have reached their limit on the coordinator"
            elif homes and not any(self.connections.has_room(node_uid, key) for node_uid in homes):
                yield f"further {what} are refused: they have reached their limit on the workload's nodes"

    def agent_moved_to(self, workload: WorkloadRecord) -> int | None:
        """Return the new port of the agent's local API, if it moved for this version of a workload."""
        return dict(self._given_up.values()).get((workload.workload_id, workload.version))

    async def unavailable(self, spec: WorkloadSpec) -> dict[int, str]:
        """Return the ports that the coordinator could not open for a workload now, with the reasons."""
        reasons = {}
        for entry in spec.ports:
            port = place_of(entry)
            if not entry.publish or (port in self._servers and port not in self.troubles):
                continue
            address = entry.address or self._bind
            try:
                open_port(self._bind, port.number, entry.address or "", is_udp=port.is_udp).close()
            except OSError as failure:
                agent = self._agent if is_taken_tcp(port, failure) else None
                if agent is None or not await agent.yields(address, port.number):
                    reasons[port.number] = await why_closed(port, address, failure)
        return reasons

    def stop(self) -> None:
        """Close all ports and connections."""
        for task in (*self._servers.values(), *self._forwarding):
            task.cancel()
        self._servers.clear()

    def _update_ports(self, workload_id: str, *, take: bool) -> None:
        workload = self._cluster.workloads.get(workload_id)
        if workload and workload.fleet_role:  # its ports open on each device
            return
        published = {} if workload is None or workload.stopping else dict(published_by(workload, self._bind))
        old_ports = [
            port
            for port, target_workload in self._wanted.items()
            if target_workload.workload_id == workload_id
        ]
        for port in old_ports:
            if port not in published or published[port].address != self._wanted[port].address:
                del self._wanted[port]
                self._servers.pop(port).cancel()
                self.troubles.pop(port, None)
                self._given_up.pop(port, None)
                self.connections.refusals.pop(port.number, None)
        for port, wanted in published.items() if take and not self.is_off else ():
            # The first workload keeps a port until it ends; a second one is refused at its submission.
            holder = self._holder(port)
            if holder is None or holder.workload_id == workload_id:
                if port in self._wanted and self._wanted[port].address != wanted.address:
                    self._servers.pop(port).cancel()
                if self._wanted.get(port) != wanted:
                    self.connections.refusals.pop(port.number, None)
                self._wanted[port] = wanted
                if port not in self._servers:
                    self._servers[port] = self._tasks.create_task(self._serve(port))

    def _holder(self, port: PublishedPort) -> WorkloadRecord | None:
        """Return the workload to which a port leads, unless that has ended."""
        wanted = self._wanted.get(port)
        holder = None if wanted is None else self._cluster.workloads.get(wanted.workload_id)
        return None if holder is None or is_over(self._cluster, holder) else holder

    # ---- connections

    async def _serve(self, port: PublishedPort) -> None:
        """Accept connections on a port while it is published."""
        logged = ""
        with contextlib.suppress(asyncio.CancelledError):
            while True:
                while self._is_of_proxy(port, self._holder(port)):  # also while its agent restarts
                    self.troubles[port] = "in use by the proxy for domains"
                    await asyncio.sleep(_RETRY_S)
                try:
                    await (self._pass_datagrams(port) if port.is_udp else self._accept(port))
                except OSError as failure:
                    address = self._wanted[port].address or self._bind
                    logged = logged if port in self.troubles else ""
                    self.troubles.setdefault(port, _reason(failure))  # at once; the holder's name follows
                    if is_taken_tcp(port, failure) and await self._take_from_agent(address, port):
                        continue
                    reason = await why_closed(port, address, failure)
                    if logged != reason:
                        logger.warning(
                            "a published port is not served", extra={"port": port.number, "why": reason}
                        )
                    self.troubles[port] = logged = reason
                    await asyncio.sleep(_RETRY_S)

    async def _take_from_agent(self, address: str, port: PublishedPort) -> bool:
        """Ask the agent of this machine for a port; return whether it gave the port up."""
        moved_to = await self._agent.give_up(address, port.number) if self._agent else None
        workload = self._holder(port)
        if moved_to and workload:
            self._given_up[port] = (workload.workload_id, workload.version), moved_to
        return moved_to is not None

    async def _accept(self, port: PublishedPort) -> None:
        def serve(client: socket.socket) -> asyncio.Task[None]:
            return self.spawn(self._forward(port, client, self._wanted[port].proxy_protocol))

        def gate() -> Gate:
            wanted = self._wanted.get(port, Wanted("", None))
            is_wider = wanted.clients != wanted.clients_here and self.runs_here(wanted.workload_id)
            return Gate(wanted.clients_here if is_wider else wanted.clients, self.relays())

        with (
            open_port(self._bind, port.number, self._wanted[port].address) as server,
            mark(server.getsockname()[0], port.number, Use.PUBLISHED),
        ):
            self.troubles.pop(port, None)
            await self.acceptor.run(server, port.number, serve, gate)

    async def _forward(self, port: PublishedPort, client: socket.socket, has_header: bool) -> None:
        with client, contextlib.suppress(OSError):  # the client has left
            host = plain_host(client.getpeername()[0])
            is_relayed = host in self.relays()
            backends = partial(self._backends, port, host, STAND_IN if is_relayed else visitor_of(client))
            await self.connections.forward(
                client, port.number, backends, proxy_protocol=has_header, is_relayed=is_relayed
            )

    def spawn(self, connection: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Start the task of a connection, which :meth:`stop` ends."""
        task = self._tasks.create_task(connection)
        self._forwarding.add(task)
        task.add_done_callback(self._forwarding.discard)
        return task

    def backend(self, record: AssignmentRecord, target: PortTarget) -> Backend:
        """Return the end of a connection at a replica."""
        return Backend(record.node_uid, target, partial(self._stand_ins, record.workload_id))

    def _stand_ins(self, workload_id: str) -> Iterator[str]:
        """Yield the nodes of the healthy replicas of a workload."""
        return (one.node_uid for one in self._cluster.latest(workload_id).values() if self._is_well(one))

    def _backends(self, port: PublishedPort, host: str, visitor: str) -> Iterator[Backend] | None:
        """Return where the connection from ``host`` may go; ``None`` when the port is closed.

        A container sees it come from ``visitor``.
        """
        wanted = self._wanted.get(port)
        if wanted is None:
            return None
        # A program that reads a header trusts it only from its own network.
        shown = visitor if wanted.target and not wanted.proxy_protocol else ""
        return (
            self.backend(record, PortTarget(record.assignment_id, wanted.target, shown))
            for record in self._next(port, wanted)
            if self._gate_of(wanted, record).admits(host)
        )

    def _gate_of(self, wanted: Wanted, record: AssignmentRecord) -> Gate:
        """Return who reaches a replica through a port."""
        return Gate(wanted.clients_here if self._is_here(record.node_uid) else wanted.clients, self.relays())

    async def _pass_datagrams(self, port: PublishedPort) -> None:
        """Pass the datagrams of a port to one replica, from the first datagram on, while that is well."""
        loop = asyncio.get_running_loop()
        with open_port(self._bind, port.number, self._wanted[port].address, is_udp=True) as server:
            self.troubles.pop(port, None)
            while True:
                arrived = asyncio.Event()
                loop.add_reader(server, arrived.set)
                try:
                    await arrived.wait()
                finally:
                    loop.remove_reader(server)
                # More clients may reach a replica on this machine than one elsewhere.
                records = self._next(port, self._wanted[port])
                for record in sorted(records, key=lambda one: not self._is_here(one.node_uid))[:TRIES]:
                    if await self._joined(server, port, record):
                        break
                else:
                    await asyncio.sleep(PAUSE_S)

    async def _joined(self, server: socket.socket, port: PublishedPort, record: AssignmentRecord) -> bool:
        """Pass datagrams to a replica while it is well and has the same clients; return if it took any."""
        wanted = self._wanted[port]
        gate = self._gate_of(wanted, record)
        admitted = gate.list_admitted()
        target = DatagramsTarget(record.assignment_id, wanted.target, gate.admits_outsiders())

        def is_current() -> bool:
            is_same = (
                self._wanted.get(port) == wanted and self._gate_of(wanted, record).list_admitted() == admitted
            )
            return is_same and self._is_well(record)

        here, there = socket.socketpair()
        with here, there:
            try:
                async with self.connections.open_stream(record.node_uid, target) as node_stream:
                    gate.listen_datagrams(there, server)
                    there.close()
                    carrying = asyncio.ensure_future(node_stream.carry(here.fileno(), here.fileno()))
                    try:
                        while not carrying.done() and is_current():
                            await asyncio.wait([carrying], timeout=_CHECK_S)
                    finally:
                        carrying.cancel()
                    return True
            except SwarmletError as failure:
                extra = {"port": port.number, "replica": record.replica, "why": str(failure)}
                logger.debug("a replica did not accept UDP datagrams", extra=extra)
                return False

    def _is_well(self, record: AssignmentRecord) -> bool:
        workload = self._cluster.workloads.get(record.workload_id)
        current = self._cluster.assignments.get(record.assignment_id)
        if workload is None or current is None or current.stop:
            return False
        return is_well(current, workload.spec, self._cluster.nodes.get(record.node_uid))

    def _next(self, port: PublishedPort, wanted: Wanted) -> Iterator[AssignmentRecord]:
        """Yield the replicas to try; each connection starts with the next replica."""
        workload = self._cluster.workloads.get(wanted.workload_id)
        if workload is None:
            return
        nodes, latest = self._cluster.nodes, self._cluster.latest(wanted.workload_id)
        healthy = [
            record
            for _, record in sorted(latest.items())
            if is_well(record, workload.spec, nodes.get(record.node_uid))
        ]
        start = self._next_replica[port] = self._next_replica.get(port, -1) + 1
        for step in range(len(healthy)):
            yield healthy[(start + step) % len(healthy)]


def place_of(port: Port) -> PublishedPort:
    """Return the port of the coordinator at which a port of a workload is published."""
    return PublishedPort(port.publish or 0, port.is_udp)


def _reason(failure: OSError) -> str:
    """Return why a port cannot be opened."""
    if failure.errno == errno.EADDRINUSE:
        return "taken"
    if failure.errno == errno.EADDRNOTAVAIL:
        return "closed (the leading coordinator does not have the address that the port is published on)"
    return f"closed ({os.strerror(failure.errno or errno.EIO).lower()})"


def is_taken_tcp(port: PublishedPort, failure: OSError) -> bool:
    """Return whether a port did not open because another program listens on it by TCP."""
    return failure.errno == errno.EADDRINUSE and not port.is_udp


async def why_closed(port: PublishedPort, address: str, failure: OSError) -> str:
    """Return why a port cannot be opened at an address, with the program that has it if that is known."""
    if failure.errno != errno.EADDRINUSE:
        return _reason(failure)
    return _reason(failure) + await asyncio.to_thread(holder_of, port.number, address, udp=port.is_udp)


def published_by(workload: WorkloadRecord, bind: str = ANY_IPV4) -> Iterator[tuple[PublishedPort, Wanted]]:
    """Yield each published port of a workload with its target, for a coordinator that listens at ``bind``."""
    usual = ANY_IPV4 if bind == ANY_IPV4 and workload.rollout.ipv4_version == workload.version else ""
    for port_spec in workload.spec.ports:
        if port_spec.publish is not None:
            target = port_spec.port if workload.spec.kind.has_own_network else None
            address, has_header = port_spec.address or usual, bool(port_spec.proxy_protocol)
            choose = partial(choose_port_clients, port_spec, is_guarded=bool(workload.spec.guarded))
            clients = choose(runs_here=False), choose(runs_here=True)
            yield place_of(port_spec), Wanted(workload.workload_id, target, address, has_header, *clients)


def forwarded_ports(workloads: Iterable[WorkloadRecord]) -> frozenset[RelayedPort]:
    """Return the published ports on which a follower listens.

    A port with an address of its own is not meant for other machines, and a port that replicas need for
    themselves stays free for those that run beside the follower.
    """
    active = [workload for workload in workloads if not workload.stopping]
    needed = frozenset[int]().union(*(own_ports(workload.spec) for workload in active))
    return frozenset(
        RelayedPort(port, wanted.address, wanted.clients)
        for workload in active
        for port, wanted in published_by(workload)
        if wanted.address in {"", ANY_IPV4} and port.number not in needed
    )
