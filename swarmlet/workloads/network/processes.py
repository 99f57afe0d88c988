"""Gives processes the services of their application, at ports of 127.0.0.1 that only they may use."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import socket
from collections.abc import Callable, Iterator, Mapping
from functools import cached_property, partial
from typing import Final, NamedTuple

from swarmlet.link.network_messages import Member
from swarmlet.link.published_sockets import BACKLOG, reset
from swarmlet.system.held_close import hold_closes, release_close
from swarmlet.system.socket_table import Owner, SocketTable
from swarmlet.workloads.driver_protocol import Job
from swarmlet.workloads.drivers import Spawn
from swarmlet.workloads.network.addresses import OpenPorts, ServicePort, variable_of
from swarmlet.workloads.network.forwarder import Forwarder
from swarmlet.workloads.network.table import Table, is_own
from swarmlet.workloads.processes.driver import ProcessDriver
from swarmlet.workloads.resources.grants import Grant

_LOOPBACK: Final = "127.0.0.1"
_CLOSED_AT_ONCE: Final = (
    "connections that a program closes immediately are dropped with their data,"
    " because the node cannot tell which program opened them. Make the program wait for a response,"
    " or shut down its sending side and wait for the other side to close"
)
_NO_SOCKET_TABLE: Final = (
    "connections to other services are refused, because the kernel does not tell the agent which program"
    " opened them. To fix that, run this on the node:  sudo modprobe tcp_diag"
)


class _Caller(NamedTuple):
    """A process with services, and the names that it got at its start."""

    app: str
    workload_id: str
    names: frozenset[str]


class _Address:
    """A port that stays ours, and refuses connections while it does not listen."""

    def __init__(self) -> None:
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self.accepting: asyncio.Task[None] | None = None
        hold_closes(self.socket)
        # The kernel takes back a port that it has chosen itself when its socket stops listening.
        while not self.socket.getsockname()[1]:
            with socket.socket() as probe:
                probe.bind((_LOOPBACK, 0))
                free = probe.getsockname()
            try:
                self.socket.bind(free)
            except OSError as failure:
                if failure.errno != errno.EADDRINUSE:  # else another program was faster
                    self.socket.close()
                    raise

    def open(self) -> bool:
        """Listen; return whether the kernel allows that."""
        self._share(may=True)  # with its earlier connections
        try:
            self.socket.listen(BACKLOG)
        except OSError:
            self._share(may=False)
            return False
        return True

    def shut(self) -> None:
        if self.accepting is not None:
            asyncio.get_running_loop().remove_reader(self.socket)
            self.accepting.cancel()
            self.accepting = None
            self._share(may=False)
            self.socket.shutdown(socket.SHUT_RD)

    def _share(self, *, may: bool) -> None:
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, may)


class ProcessAddresses:
    """Provides ``$SWARM_SERVICE_NAME`` (:class:`~swarmlet.workloads.resources.grants.ResourceProvider`)."""

    def __init__(
        self, table: Table, open_ports: OpenPorts, forwarder: Forwarder, driver: ProcessDriver, spawn: Spawn
    ) -> None:
        self._table = table
        self._open_ports = open_ports
        self._forwarder = forwarder
        self._driver = driver
        self._spawn = spawn
        #: By the ids of their assignments.
        self._callers: dict[str, _Caller] = {}
        #: By application; port 0 stands for the main port of a service.
        self._addresses: dict[str, dict[ServicePort, _Address]] = {}
        self._with_drops: set[str] = set()
        #: Gets an application whose processes have a new problem.
        self.changed: Callable[[str], None] = lambda _app: None

    @cached_property
    def sockets(self) -> SocketTable:
        """The sockets of this node's own network."""
        return SocketTable()

    async def grant(self, job: Job) -> Grant:
        """Return the variables for the services that a process finds."""
        spec, member = job.assignment.spec, self._table.members.get(job.assignment.workload_id)
        if member is None or spec.kind.needs_engine or spec.proxy:
            return Grant()
        env, routes = dict[str, str](), self._table.routes_of(member)
        addresses = self._addresses.setdefault(member.app, {})
        for route in (route for route in routes if route.backends):
            for port in {0, *route.declared, *self._forwarder.served(route)}:
                key = ServicePort(member.app, route.service, port)
                address = addresses[key] = addresses.get(key) or _Address()
                value = f"{_LOOPBACK}:{address.socket.getsockname()[1]}"
                env |= {variable_of(name, port): value for name in route.names}
        names = frozenset(name for route in routes for name in route.names)
        self._callers[job.assignment.assignment_id] = _Caller(member.app, member.workload_id, names)
        self._with_drops.discard(member.app)
        self.follow(member.app)
        return Grant({name: value for name, value in env.items() if name not in spec.env})

    async def recall(self, job: Job, labels: Mapping[str, str]) -> None:
        """Do nothing: no process outlives its agent."""

    async def take_back(self, assignment_id: str) -> None:
        """Close the addresses of an application with its last process."""
        if self._callers.pop(assignment_id, None):
            self._close_unused()

    def follow(self, app: str) -> None:
        """Let the addresses of an application's open ports listen, and shut its others."""
        for key, address in self._addresses.get(app, {}).items():
            if self._target(key) is None:
                address.shut()
            elif address.accepting is None and address.open():
                accepting = self._forwarder.accept(address.socket, key.service, partial(self._serve, key))
                address.accepting = self._spawn(accepting)

    def problems(self, member: Member, assignment_id: str) -> Iterator[str]:
        """Yield why a process does not reach the services of its application."""
        known = self._callers[assignment_id].names if assignment_id in self._callers else frozenset()
        others = (route for route in self._table.routes_of(member) if not is_own(route, member.workload_id))
        if missing := sorted({name for route in others for name in route.names} - known):
            yield (
                f"the process started before ${variable_of(missing[0])} existed,"
                " and gets that variable at its next start"
            )
        if member.app in self._with_drops:
            yield self._why_dropped()

    def _why_dropped(self) -> str:
        try:
            self.sockets.listening(on_loopback=True)
        except OSError:
            return _NO_SOCKET_TABLE
        return _CLOSED_AT_ONCE

    def close(self) -> None:
        """Close all sockets."""
        self._callers.clear()
        self._close_unused()
        if "sockets" in vars(self):
            self.sockets.close()

    def _close_unused(self) -> None:
        apps = {caller.app for caller in self._callers.values()}
        for app in self._addresses.keys() - apps:
            for address in self._addresses.pop(app).values():
                address.shut()
                address.socket.close()

    def _note_drop(self, app: str) -> None:
        if app not in self._with_drops:
            self._with_drops.add(app)
            self.changed(app)

    def _target(self, key: ServicePort) -> ServicePort | None:
        """Return the open port to which an address leads."""
        route = self._table.route(key.app, key.service)
        return self._open_ports.main(route, key.port) if route else None

    async def _serve(self, key: ServicePort, client: socket.socket) -> None:
        with client:
            with contextlib.suppress(OSError):
                if await self._may_use(key, client) and (target := self._target(key)):
                    release_close(client, self.sockets)
                    await self._forwarder.to_service(client, target)
            reset(client)

    async def _may_use(self, key: ServicePort, client: socket.socket) -> bool:
        """Return whether a connection comes from a process that may use an address."""
        owner, users = self.sockets.owner_of_peer(client) or Owner(None, 0), self._driver.uids
        callers, members = self._table.callers(key.app, key.service), self._table.members
        allowed = {
            name
            for name, (app, workload_id, _) in self._callers.items()
            if app == key.app and workload_id in (members if callers is None else callers)
        }
        if any(owner.is_in(self._driver.cgroups.get(name)) for name in allowed):
            return True
        if owner.uid is None:
            self._note_drop(key.app)
            return False
        suspects = {name for name, uid in users.items() if (uid or os.geteuid()) == owner.uid}
        is_possible = not suspects.isdisjoint(allowed)
        if not is_possible or owner.uid != os.geteuid():  # only the agent's own user is shared
            return is_possible
        if owner.inode and await self._has_socket(suspects & allowed, owner.inode):
            return True
        if (later := self.sockets.owner_of_peer(client)) is not None and later.inode:
            return False
        # It is closed. Beside processes it can only be of a program that may read the agent's keys anyway.
        if not suspects <= allowed:
            self._note_drop(key.app)
        return suspects <= allowed

    async def _has_socket(self, assignment_ids: set[str], inode: int) -> bool:
        from swarmlet.workloads.usage.memory_use import holds_socket  # noqa: PLC0415 - only where users are shared

        leaders = {job.assignment.assignment_id: pid for pid, job in self._driver.running.items()}
        chosen = {name: leaders[name] for name in assignment_ids & leaders.keys()}
        return await asyncio.to_thread(holds_socket, chosen, inode)
