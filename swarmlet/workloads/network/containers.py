"""Gives containers the names of their application, and connects to them from within their networks."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path
from typing import Any, Final

from swarmlet.errors import Code, SwarmletError
from swarmlet.link.network_messages import Member, Names, Route
from swarmlet.link.stream_targets import DatagramsTarget, PortTarget
from swarmlet.model.network_spec import CLUSTER_IPS
from swarmlet.model.workload import Assignment, WorkloadSpec
from swarmlet.workloads.containers import identity
from swarmlet.workloads.containers.driver import Create, Created
from swarmlet.workloads.containers.run import ContainerRun
from swarmlet.workloads.containers.socket_helper import FAILURES, reason_of
from swarmlet.workloads.driver_protocol import Run
from swarmlet.workloads.network.application import RETRY_S, ApplicationAddresses, Parts
from swarmlet.workloads.network.container_view import ContainerView
from swarmlet.workloads.network.table import is_own
from swarmlet.workloads.streams.open_connections import RECENT_S, while_open
from swarmlet.workloads.streams.stream_router import connected

_BRIDGED: Final = "the agent's own container needs  --network host"
_EARLY: Final = "the container started before service names were set up; to fix that, restart the service"


class ContainerAddresses:
    """The service addresses of all containers of this node; ``changed`` gets a workload that has news."""

    def __init__(self, parts: Parts, changed: Callable[[str], None]) -> None:
        self._changed = changed
        self._parts = parts
        self._applications: dict[str, ApplicationAddresses] = {}
        self._views: dict[Run, ContainerView] = {}
        #: The applications without routes whose networks are still there.
        self._leaving: set[str] = set()

    async def create(
        self, member: Member, assignment: Assignment, body: dict[str, Any], create: Create
    ) -> Created | None:
        """Create a container in the network of its application; return ``None`` if there can be none.

        It starts without names if they cannot be set up: it may not need them.
        """
        spec, app, networks = assignment.spec, member.app, self._parts.networks
        application = self._application(app)
        has_services = any(route.variables for route in self._parts.table.routes_of(member))
        if not (spec.together or has_services) and await self._parts.helpers.is_agent_bridged():
            return None
        async with contextlib.AsyncExitStack() as stack:
            try:
                await stack.enter_async_context(networks.held(app))
            except SwarmletError as failure:
                if failure.code != Code.ENGINE_REFUSED:
                    raise
                application.trouble = reason_of(failure)
                return None
            await application.prepare()
            address = await networks.address(app, assignment)
            await self._parts.external.settled()
            self._add_hosts(member, assignment, address, body)
            self.add_variables(member, body)
            body["HostConfig"]["NetworkMode"] = networks.name_of(app)
            body["Labels"] = {identity.LABEL_APP: app, identity.LABEL_NAMES: ""} | body["Labels"]
            aliases = identity.aliases_of(assignment, spec.together.names) if spec.together else ()
            return await create(body | {"NetworkingConfig": networks.endpoint(app, address, aliases)})

    def _add_hosts(
        self, member: Member, assignment: Assignment, address: str | None, body: dict[str, Any]
    ) -> None:
        """Add its names to the request for a container; programs listen at their own ones."""
        spec, hostname = assignment.spec, body.get("Hostname", "")
        hosts = body["HostConfig"].setdefault("ExtraHosts", [])
        for route in self._parts.table.routes_of(member) if address else ():
            if _is_of_replica(route, assignment):  # the first line with its host name answers  hostname -f
                full_names = [name for name in route.names if name.endswith(".local")]
                hosts += (f"{name} {hostname}:{address}" for name in full_names[:1])
        given, names = {hostname.lower(), *_given_names(spec)}, self._names(member, assignment, address)
        hosts += (f"{host}:{at}" for host, at in names.items() if host.lower() not in given)

    def _names(self, member: Member, assignment: Assignment, address: str | None) -> dict[str, str]:
        """Return the host names of a container; its own lead to its ``address``, also if they come late."""
        names = self._application(member.app).names(member, is_together=bool(assignment.spec.together))
        for route in self._parts.table.routes_of(member) if address else ():
            if _is_of_replica(route, assignment) or route.service == assignment.spec.name:
                names |= dict.fromkeys(names.keys() & route.spelled_names, str(address))
        return names

    def add_variables(self, member: Member, body: dict[str, Any]) -> None:
        """Add the variables of Services to the request for a container, but for those that it has."""
        given = {entry.partition("=")[0] for entry in body["Env"]}
        variables = self._application(member.app).variables(member)
        body["Env"] += (f"{name}={text}" for name, text in variables.items() if name not in given)

    async def engine_path(self, folder: Path) -> str:
        """Return the path at which the engine finds a folder of this agent."""
        return await self._parts.helpers.engine_path(folder)

    def subnet(self, app: str) -> str:
        """Return the subnet of an application's network, if it has one with service addresses."""
        return self._applications[app].subnet if app in self._applications else ""

    def follow(self, app: str, running: Iterable[tuple[Member, Assignment, Run, bool]]) -> None:
        """Follow the table for an application's containers; the last value says whether one runs for long."""
        table, callers, replicas = self._parts.table, dict[str, set[str]](), dict[str, str]()
        for member, assignment, run, lasts in running:
            view, application = self.view(run, member.workload_id), self._application(app)
            routes = table.routes_of(member)
            view.look(
                inside=lasts, networks=_networks_of(routes) if self._address(member, view) else frozenset()
            )
            if address := self._address(member, view):
                view.external_names.update(name for one in routes if one.external for name in one.names)
                callers.setdefault(address, set()).add(member.workload_id)
                if not view.is_ending:
                    replicas[assignment.assignment_id] = address
                application.follow()
                names = self._names(member, assignment, address)
                # A name moves when its network is created again with another subnet.
                given = _given_names(assignment.spec)
                ours = (name for name in names if name.lower() not in given)
                view.write_names(names, {*application.addresses.values(), *ours})
        if app in self._applications:
            application = self._applications[app]
            application.callers, application.replicas = callers, replicas
            application.follow_replicas()
        if app not in table.routes and (app in self._applications or app in table.addresses):
            self._shut(app)

    async def drain(self, assignment_id: str, run: Run, most_s: float) -> None:
        """Take a container that is about to stop from the shortcuts, and wait for recent connections."""
        if run not in self._views:
            return
        self._views[run].is_ending = True
        for application in self._applications.values():
            if application.replicas.pop(assignment_id, None):
                application.follow_replicas()
        addresses = [*filter(None, (self._views[run].addresses or {}).values())]
        splices = self._parts.forwarder.splices
        await while_open(lambda: any(splices.has_recent(one, RECENT_S) for one in addresses), most_s)

    def view(self, run: Run, workload_id: str) -> ContainerView:
        """Return the view of a workload's container, which closes with it."""
        if run not in self._views:
            assert isinstance(run, ContainerRun)  # noqa: S101 - callers look at the kind
            self._views[run] = ContainerView(run, self._parts, partial(self._changed, workload_id))
            run.ended.add_done_callback(lambda _: self._views.pop(run).close())
        return self._views[run]

    def problems(self, member: Member | None, workload_id: str, run: Run) -> Iterator[str]:
        """Yield sentences about what a container lacks."""
        view = self.view(run, workload_id)
        if view.visitors.trouble:
            yield (
                "the container refuses clients from public addresses, and sees all others under one address:"
                f" {view.visitors.trouble}"
            )
        if member is None:
            return
        routes = self._parts.table.routes_of(member)
        declared = {
            backend.target_of(port)
            for route in routes
            for backend in route.backends
            if backend.workload_id == member.workload_id
            for port in route.declared
        }
        if declared and view.sockets is not None:
            with contextlib.suppress(OSError):
                for port in sorted(view.sockets.listening_on_loopback() & declared):
                    yield (
                        f"the container listens on port {port} only at 127.0.0.1,"
                        " which other services cannot reach: listen on 0.0.0.0"
                    )
        for route in (route for route in routes if self._parts.external.is_unknown(route.external)):
            yield f"{route.names[0]} cannot be resolved: this node finds no IPv4 address for {route.external}"
        if not run.sight and (why := self._why_nameless(member, view)):
            yield f"the container cannot resolve the names of services on other nodes or in other apps: {why}"
        if view.trouble and member.serves:
            yield f"only the container's declared ports are reachable by its name: {view.trouble}"

    def lack_of_names(self, member: Member, spec: WorkloadSpec, run: Run) -> Names | None:
        """Return why a container does not find names for which it needs this agent, if it does not."""
        needs_some = any(
            not (is_own(route, member.workload_id) or (spec.together and route.of_engine))
            for route in self._parts.table.routes_of(member)
        )
        if run.sight or not (needs_some and self._why_nameless(member, self.view(run, member.workload_id))):
            return None
        has_failed = self._application(member.app).trouble or self._parts.helpers.is_known_as_bridged
        return Names.FAILED if has_failed else Names.EARLY

    def _why_nameless(self, member: Member, view: ContainerView) -> str:
        if trouble := self._application(member.app).trouble:
            return trouble
        others = any(not is_own(route, member.workload_id) for route in self._parts.table.routes_of(member))
        if others and view.addresses is not None and not self._address(member, view):
            return _BRIDGED if self._parts.helpers.is_known_as_bridged else _EARLY
        return ""

    async def dial(
        self, member: Member | None, assignment: Assignment, run: Run, target: PortTarget | DatagramsTarget
    ) -> socket.socket | None:
        """Return a connection to a container by a socket helper; ``None`` if this node makes it itself.

        Raises:
            OSError: The container does not accept a connection by name, or one of an outside client.
        """
        view, spec = self.view(run, assignment.workload_id), assignment.spec
        port = target.port or run.port or 0
        if isinstance(target, DatagramsTarget):
            return await view.visitors.open_datagrams(spec, port)
        if target.visitor:
            return await view.visitors.connect(spec, target.visitor, port)
        if member is not None and target.by_name and (address := self._address(member, view)):
            helper = self._application(member.app).helper
            return None if helper is None else await connected(await helper.spare_socket(), (address, port))
        return None

    def close(self) -> None:
        """Close all sockets; the containers run on."""
        for application in self._applications.values():
            application.close()
        for view in self._views.values():
            view.close()

    def _application(self, app: str) -> ApplicationAddresses:
        if app not in self._applications:
            self._applications[app] = ApplicationAddresses(app, self._parts)
        return self._applications[app]

    def _address(self, member: Member, view: ContainerView) -> str | None:
        return (view.addresses or {}).get(self._parts.networks.name_of(member.app))

    def _shut(self, app: str) -> None:
        """End the names of an application; its addresses stay while its containers may have connections."""
        application = self._application(app)
        application.shut()
        for view in self._views.values():
            if self._parts.networks.name_of(app) in (view.addresses or ()):
                view.write_names({}, application.addresses.values())
        if app not in self._leaving:
            self._leaving.add(app)
            self._parts.spawn(self._remove(app, application))

    async def _remove(self, app: str, application: ApplicationAddresses) -> None:
        """Remove what an application had here once its network is empty, unless it comes back."""
        networks, table, pause_s = self._parts.networks, self._parts.table, RETRY_S[0]
        try:
            while app not in table.routes:
                with contextlib.suppress(*FAILURES):
                    await networks.tidy([app])
                    if app not in await networks.known() and app not in table.routes:
                        self._applications.pop(app).close()
                        table.addresses.pop(app, None)
                        self._parts.helpers.forget(networks.name_of(app))
                        return
                # The removal of the last container ends the helper.
                if application.helper is None:
                    await asyncio.sleep(pause_s)
                    pause_s = min(2 * pause_s, RETRY_S[1])
                else:
                    await asyncio.wait([application.helper.ended], timeout=RETRY_S[1])
        finally:
            self._leaving.discard(app)
            self._parts.changed(app)


def _is_of_replica(route: Route, assignment: Assignment) -> bool:
    return is_own(route, assignment.workload_id) and route.backends[0].replica == assignment.replica


def _given_names(spec: WorkloadSpec) -> set[str]:
    """Return the names for which a workload has its own lines in the hosts file."""
    return {one.lower() for one in spec.container.hosts} if spec.container else set()


def _networks_of(routes: Iterable[Route]) -> frozenset[str]:
    """Return the networks with the cluster IPs of some routes; those of ``10.`` were chosen one by one."""
    addresses = (route.cluster_ip for route in routes if route.cluster_ip)
    return frozenset(address if address.startswith("10.") else CLUSTER_IPS for address in addresses)
