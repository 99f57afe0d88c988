"""Connects the proxy of domains with its node, by unix sockets alone.

::

    proxy/ASSIGNMENT.RANDOM/own/80.sock, 443.sock, 2019.sock    where Caddy listens
    0711  0700              services/SERVICE.sock               where the node listens, read-only for Caddy

So Caddy needs no right to a port, and only the node can tell it the address of a visitor.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import shutil
import socket
import stat
from collections.abc import Awaitable, Callable, Collection, Iterator
from functools import partial
from pathlib import Path

from swarmlet.link.network_messages import PROXY_APP, Route
from swarmlet.link.published_sockets import BACKLOG, reset
from swarmlet.link.splice import Shortcut
from swarmlet.model.network_spec import PROXY_FOLDER, PROXY_ROOT
from swarmlet.workloads.driver_protocol import Job, is_safe_name
from swarmlet.workloads.drivers import Spawn
from swarmlet.workloads.network.addresses import ServicePort
from swarmlet.workloads.network.forwarder import Forwarder
from swarmlet.workloads.network.service_listener import ServiceListener
from swarmlet.workloads.network.table import Table
from swarmlet.workloads.resources.grants import Grant, HostPath


class ProxySockets:
    """Provides the sockets of proxies; ``for_engine`` returns the path of a folder as the engine sees it."""

    def __init__(
        self,
        data_dir: str,
        table: Table,
        forwarder: Forwarder,
        spawn: Spawn,
        for_engine: Callable[[Path], Awaitable[str]],
    ) -> None:
        self._home = Path(os.path.realpath(data_dir), "proxy")
        self._table = table
        self._forwarder = forwarder
        self._spawn = spawn
        self._for_engine = for_engine
        self._folders: dict[str, Path] = {}
        self._ports: dict[str, ServicePort] = {}
        self._listeners: dict[tuple[Path, str], ServiceListener] = {}
        #: The listeners that have a file.
        self._offered: set[tuple[Path, str]] = set()
        self._network = forwarder.splices.new_key()

    async def grant(self, job: Job) -> Grant:
        """Return the folders of a proxy."""
        is_container, folder = job.assignment.spec.kind.needs_engine, await asyncio.to_thread(self._make, job)
        source = await self._for_engine(folder) if is_container else str(folder)
        inside = f"/{PROXY_FOLDER}" if is_container else PROXY_FOLDER
        places = (
            HostPath(f"{source}/{name}", f"{inside}/{name}", writable=name == "own", relabel=is_container)
            for name in ("own", "services")
        )
        return Grant(places=tuple(places))

    async def take_back(self, assignment_id: str) -> None:
        """Remove the folder of a proxy."""
        if folder := self._folder_of(assignment_id):
            await asyncio.to_thread(shutil.rmtree, folder, ignore_errors=True)
            self._folders.pop(assignment_id, None)

    def follow(self, assignment_ids: Collection[str]) -> None:
        """Listen for these proxies, at a socket for each route with a ready replica.

        Caddy tries again while it finds no socket, also for requests that it must not send twice. So a route
        that loses its last ready replica loses only its file: the requests that have arrived wait here.
        """
        routes, shortcuts = self._table.routes.get(PROXY_APP, {}).values(), dict[str, Shortcut | None]()
        self._ports = {one.service: self._ports[one.service] for one in routes if one.service in self._ports}
        for route in routes:
            served = [port for port in self._forwarder.served(route) if route.port in {0, port}]
            if served and is_safe_name(route.service):
                self._ports[route.service] = ServicePort(PROXY_APP, route.service, min(served))
                shortcuts[route.service] = self._shortcut(route, min(served))
        folders = [*filter(None, map(self._folder_of, assignment_ids))]
        wanted = {(folder, service) for folder in folders for service in shortcuts}
        for folder, service in self._offered - wanted:
            (folder / f"services/{service}.sock").unlink(missing_ok=True)
        self._offered &= wanted
        kept = {(folder, service) for folder in folders for service in self._ports} - (wanted - self._offered)
        for key in self._listeners.keys() - kept:
            self._listeners.pop(key).close()
        for folder, service in wanted - self._offered:
            server = _listen(folder / "services", f"{service}.sock")
            self._listeners[folder, service] = ServiceListener(
                server, service, partial(self._serve, service), None, self._forwarder, self._spawn
            )
            self._offered.add((folder, service))
        for (_, service), listener in self._listeners.items():
            listener.follow(shortcuts.get(service))

    def close(self) -> None:
        """Stop listening; the proxy runs on."""
        self._offered.clear()
        while self._listeners:
            self._listeners.popitem()[1].close()

    def _shortcut(self, route: Route, port: int) -> Shortcut | None:
        """Return the rules for a service on other nodes: Caddy opens a connection for each POST."""
        targets = () if self._forwarder.here(route, port) else self._forwarder.elsewhere(route, port)
        return Shortcut(self._network, (), (*targets,)) if targets else None

    def dial(self, assignment_id: str, port: int) -> socket.socket:
        """Return a connection to a port of a proxy, which may have put a link there.

        Raises:
            OSError: It does not listen there.
        """
        folder = self._folder_of(assignment_id) or self._home
        with _opened(f"{folder}/own/{port}.sock") as place, contextlib.ExitStack() as unfinished:
            if not stat.S_ISSOCK(os.stat(place).st_mode):  # noqa: PTH116 - a text
                raise OSError(errno.ENOTSOCK, os.strerror(errno.ENOTSOCK))
            connection = unfinished.enter_context(_unix_socket())
            connection.connect(place)
            unfinished.pop_all()
        return connection

    def _folder_of(self, assignment_id: str) -> Path | None:
        """Return the folder of a proxy, which an earlier agent may have made."""
        if assignment_id not in self._folders:
            for folder in self._home.glob(f"{assignment_id}.*"):
                self._folders[assignment_id] = folder
        return self._folders.get(assignment_id)

    def _make(self, job: Job) -> Path:
        """Create the folder of a proxy. Processes of this node may have the agent's user, and cannot list."""
        name = job.assignment.assignment_id
        folder = self._folder_of(name) or self._home / f"{name}.{os.urandom(8).hex()}"
        for left in {*self._home.glob("*")} - {*self._folders.values()}:  # by an agent that was killed
            shutil.rmtree(left, ignore_errors=True)
        for path, mode in (
            (self._home, 0o711),
            (folder, 0o700),
            (folder / "own", 0o777),
            (folder / "services", 0o755),
        ):
            path.mkdir(exist_ok=True)
            path.chmod(mode)
        if (proxy := job.assignment.spec.proxy) and proxy.authority_root:
            (root := folder / "services" / PROXY_ROOT).write_text(proxy.authority_root)
            root.chmod(0o644)
        if job.uid is not None:  # only its group may pass, so that it replaces neither folder
            os.chown(folder, -1, job.uid)
            folder.chmod(0o710)
        return folder

    async def _serve(self, service: str, client: socket.socket) -> None:
        if port := self._ports.get(service):
            await self._forwarder.to_service(client, port, has_shortcut=True)
        else:
            reset(client)


def _unix_socket() -> socket.socket:
    return socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)


@contextlib.contextmanager
def _opened(path: str) -> Iterator[str]:
    """Yield a path that is short enough for a socket, and follows no link at its end."""
    descriptor = os.open(path, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        yield f"/proc/self/fd/{descriptor}"
    finally:
        os.close(descriptor)


def _listen(folder: Path, name: str) -> socket.socket:
    (folder / name).unlink(missing_ok=True)
    with _opened(str(folder)) as place, contextlib.ExitStack() as unfinished:
        server = unfinished.enter_context(_unix_socket())
        server.bind(f"{place}/{name}")
        (folder / name).chmod(0o666)
        server.listen(BACKLOG)
        unfinished.pop_all()
    return server
