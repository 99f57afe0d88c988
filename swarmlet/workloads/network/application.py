"""Keeps the service addresses in the network of one application: its socket helper, and their listeners."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from ipaddress import IPv4Network
from typing import Final, NamedTuple

from swarmlet.link import netlink
from swarmlet.link.happy_eyeballs import PAUSE_S
from swarmlet.link.network_messages import Member
from swarmlet.link.published_sockets import BACKLOG, reset
from swarmlet.link.splice import Shortcut
from swarmlet.model.digest import sha256
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.networks import ApplicationNetworks
from swarmlet.workloads.containers.socket_helper import FAILURES, SocketHelper, SocketHelpers, reason_of
from swarmlet.workloads.drivers import Spawn
from swarmlet.workloads.network.addresses import MIRROR, OpenPorts, ServicePort, allocated, with_first_number
from swarmlet.workloads.network.external_names import ExternalNames
from swarmlet.workloads.network.forwarder import Forwarder
from swarmlet.workloads.network.service_listener import ServiceListener
from swarmlet.workloads.network.table import Table, is_foreign

#: The first and the longest pause after a failure, in seconds.
RETRY_S: Final = (0.5, 60.0)
#: Pauses for which a connection waits until its container is known, where that matters.
_PAUSES: Final = 15


class Parts(NamedTuple):
    """What the service addresses of containers use; ``changed`` gets an application that has news."""

    engine: Engine
    networks: ApplicationNetworks
    helpers: SocketHelpers
    table: Table
    open_ports: OpenPorts
    forwarder: Forwarder
    external: ExternalNames
    spawn: Spawn
    changed: Callable[[str], None]


class ApplicationAddresses:
    """The service addresses of one application on this node."""

    def __init__(self, app: str, parts: Parts) -> None:
        self._app = app
        self._parts = parts
        self.helper: SocketHelper | None = None
        #: Why its containers find no names; empty while they do.
        self.trouble = ""
        #: The services for which the helper was set up, each with its cluster IP.
        self._prepared: Mapping[str, str] = {}
        self.subnet = ""
        self._containers = range(0)
        #: The ids of the workloads at each address of the network.
        self.callers: Mapping[str, set[str]] = {}
        self._listeners: dict[tuple[ServicePort, str], ServiceListener] = {}
        #: The address of each replica that accepts connections, by the id of its assignment.
        self.replicas: dict[str, str] = {}
        #: The name of the helper's network in the native thread.
        self._network = 0
        self._listening = asyncio.Lock()
        self._repair: asyncio.Task[None] | None = None
        self._pause_s = RETRY_S[0]
        self._has_failed = self._is_closed = False

    @property
    def addresses(self) -> dict[str, str]:
        """The address of each service that has or had a route."""
        return self._parts.table.addresses.get(self._app, {})

    def names(self, member: Member, *, is_together: bool) -> dict[str, str]:
        """Return the host names of a container, each with its address."""
        addresses, external = self.addresses, self._parts.external.addresses
        return {
            form: address
            for route in sorted(self._parts.table.routes_of(member), key=lambda route: route.service)
            if (address := external.get(route.external) if route.external else addresses.get(route.service))
            for name in route.spelled_names
            if not (is_together and name.lower() in route.of_engine)
            for form in ((name, f"{name}.") if name.endswith(".cluster.local") else (name,))
        }

    def variables(self, member: Member) -> dict[str, str]:
        """Return the variables of the Services that a pod has."""
        routes = self._parts.table.routes_of(member) if member.service_links else ()
        known = (route for route in routes if route.service in self.addresses)
        return {
            name: text or self.addresses[one.service] for one in known for name, text in one.variables.items()
        }

    def follow(self) -> None:
        """Bring helper and listeners up to date soon; call it while containers run in the network."""
        is_due = not self._is_prepared or self._wanted() != self._listeners.keys()
        if is_due and (self._repair is None or self._repair.done()):
            self._repair = self._parts.spawn(self._catch_up())

    async def prepare(self) -> None:
        """Set the addresses up for a container; the caller holds the network.

        After a failure this waits for the next try, unless the network is new and needs other addresses.
        """
        try:
            if not self._has_failed or await self._parts.networks.subnet(self._app) != self.subnet:
                await self._prepare()
        except FAILURES as failure:
            self._failed(failure)

    def shut(self) -> None:
        """Stop listening; open connections go on."""
        while self._listeners:
            self._listeners.popitem()[1].close()

    def close(self) -> None:
        """Let go of the helper, which keeps the addresses, so that connections are refused at once."""
        self._is_closed = True
        self.shut()
        if self.helper is not None:
            self.helper.close()

    async def _prepare(self) -> None:
        """Give each service an address, and listen there; the caller holds the network."""
        parts, app = self._parts, self._app
        if not self._is_prepared:
            services, subnet = self._services(), await parts.networks.subnet(app)
            self.subnet = subnet
            spare = {key for key, route in parts.table.routes.get(app, {}).items() if is_foreign(route)}
            taken = await parts.networks.taken(app)
            parts.table.addresses[app] = allocated(self.addresses, services, subnet, taken, spare)
            parts.changed(self._app)
            network = IPv4Network(subnet)
            self._containers = range(int(network[2]), int(network[-1]))  # the first is the device's
            await self._configure(await self._running_helper(), filter(None, services.values()))
            self._prepared = services
            lacking = sorted(services.keys() - self.addresses.keys())
            self.trouble = f"the app's network has no IP address left for {lacking[0]}" if lacking else ""
        await self._listen()

    @property
    def _is_prepared(self) -> bool:
        is_whole = self._services().items() <= self._prepared.items()
        return self.helper is not None and not self._has_failed and is_whole

    def _services(self) -> dict[str, str]:
        """Return the services that need an address, each with its cluster IP."""
        routes = self._parts.table.routes.get(self._app, {}).values()
        return {route.service: route.cluster_ip for route in routes if not route.external}

    async def _catch_up(self) -> None:
        try:
            if self._is_prepared:
                await self._listen()
            else:
                async with self._parts.networks.held(self._app):
                    await self._prepare()
            self._has_failed, self._pause_s = False, RETRY_S[0]
        except FAILURES as failure:
            self._failed(failure)
            await asyncio.sleep(self._pause_s)
            self._pause_s = min(2 * self._pause_s, RETRY_S[1])
        self._parts.changed(self._app)

    def _failed(self, failure: BaseException) -> None:
        self.trouble, self._prepared, self._has_failed = reason_of(failure), {}, True
        self._parts.changed(self._app)

    async def _running_helper(self) -> SocketHelper:
        networks, helpers = self._parts.networks, self._parts.helpers
        if self.helper is None:
            name = networks.name_of(self._app)
            endpoint = networks.endpoint(self._app, await networks.address(self._app, None))
            self.helper = helpers.earlier(name) or await helpers.in_network(name, endpoint)
            self._network = self._parts.forwarder.splices.new_key()
            self.helper.ended.add_done_callback(self._lost)
            if self._is_closed:
                self.close()
        return self.helper

    def _lost(self, _ended: object) -> None:
        self.helper, self._prepared = None, {}
        self.shut()
        self._parts.changed(self._app)

    async def _configure(self, helper: SocketHelper, cluster_ips: Iterable[str]) -> None:
        interface = await helper.interface()
        # Containers remember the hardware address of the last helper for up to a minute.
        hardware = b"\x06" + sha256(self._app.encode()).digest()[:5]
        mirrors = netlink.on_link(interface, f"{MIRROR}.0.0.0/8")
        further = (
            netlink.further_address(interface, address)
            for address in (*self.addresses.values(), *cluster_ips)
        )
        await helper.configure(netlink.hardware_address(interface, hardware), mirrors, *further)

    def _wanted(self) -> set[tuple[ServicePort, str]]:
        """Return the ports at which to listen, each with each of its addresses."""
        addresses, ready = self.addresses, dict(self._services().items() & self._prepared.items())
        ports = (port for port in self._parts.open_ports.of(self._app) if port.service in ready)
        return {(one, at) for one in ports for at in (addresses.get(one.service), ready[one.service]) if at}

    async def _listen(self) -> None:
        async with self._listening:
            wanted = self._wanted()
            for place in self._listeners.keys() - wanted:
                self._listeners.pop(place).close()
            for port, address in wanted - self._listeners.keys():
                if (helper := self.helper) is not None:
                    self._open(port, address, helper, await helper.tcp_socket())

    def _open(self, port: ServicePort, address: str, helper: SocketHelper, server: socket.socket) -> None:
        with contextlib.ExitStack() as unfinished:
            unfinished.enter_context(server)
            server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            server.bind((address, port.port))
            server.listen(BACKLOG)
            if helper is self.helper and not self._is_closed:
                parts, serve = self._parts, partial(self._serve, port)
                listener = ServiceListener(server, port.service, serve, helper, parts.forwarder, parts.spawn)
                self._listeners[port, address] = listener
                unfinished.pop_all()
                listener.follow(self._shortcut(port))

    def follow_replicas(self) -> None:
        """Tell the native thread who may connect now, and to which replicas."""
        for (port, _), listener in self._listeners.items():
            listener.follow(self._shortcut(port))

    def _shortcut(self, port: ServicePort) -> Shortcut | None:
        """Return the rules for a port, unless it has a replica on this node outside this network."""
        table, forwarder = self._parts.table, self._parts.forwarder
        route = table.route(self._app, port.service) if self.callers else None
        here = forwarder.here(route, port.port) if route else ()
        if route is None or any(name not in self.replicas for name, _ in here):
            return None
        allowed = table.callers(self._app, port.service)
        callers = [source for source, ids in self.callers.items() if allowed is None or ids <= allowed]
        mirrors = (with_first_number(source, MIRROR) for source in callers)
        targets = [(self.replicas[name], to) for name, to in here] or forwarder.elsewhere(route, port.port)
        return Shortcut(self._network, (*callers, *mirrors), (*targets,)) if targets else None

    async def _serve(self, port: ServicePort, client: socket.socket) -> None:
        with contextlib.suppress(OSError):
            if await self._may_use(port, client.getpeername()[0]):
                return await self._parts.forwarder.to_service(client, port, has_shortcut=True)
        return reset(client)

    async def _may_use(self, port: ServicePort, source: str) -> bool:
        """Return whether an address is that of a container which may reach a service."""
        source = with_first_number(source, self.subnet) if source.startswith(f"{MIRROR}.") else source
        if int.from_bytes(socket.inet_aton(source)) not in self._containers:
            return False
        for _ in range(_PAUSES):
            allowed = self._parts.table.callers(self._app, port.service)
            if allowed is None or source in self.callers:
                return allowed is None or self.callers[source] <= allowed
            await asyncio.sleep(PAUSE_S)
        return False
