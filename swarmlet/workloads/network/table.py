"""The rows that the coordinator has sent this node, and the form in which the journal keeps them. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

import msgspec
from msgspec.structs import replace

from swarmlet.link.network_messages import (
    PROXY_APP,
    Endpoint,
    Member,
    Neighbour,
    NetworkRows,
    NodePort,
    Route,
    Row,
)


class _Stored(msgspec.Struct):
    rows: dict[str, Row] = {}
    addresses: dict[str, dict[str, str]] = {}


class Table:
    """The rows by their kinds; ``stored`` is an earlier result of :meth:`stored`."""

    def __init__(self, stored: bytes = b"") -> None:
        try:
            earlier = msgspec.msgpack.decode(stored, type=_Stored)
        except msgspec.DecodeError:  # there is none, or a later version wrote it
            earlier = _Stored()
        #: The address of each service in the network of each application.
        self.addresses = earlier.addresses
        self._coming = dict(earlier.rows)
        self._use(earlier.rows)

    def apply(self, message: NetworkRows) -> None:
        """Take the changes of a message."""
        if message.anew:
            self._coming = dict(self.neighbours)
        for key, row in message.rows.items():
            if row is None:
                self._coming.pop(key, None)
            else:
                self._coming[key] = (
                    _with_known_ports(row, self._rows.get(key)) if isinstance(row, Route) else row
                )
        if not message.more:
            self._use(self._coming)

    def _use(self, rows: Mapping[str, Row]) -> None:
        self._rows = dict(rows)
        self.members = {row.workload_id: row for row in rows.values() if isinstance(row, Member)}
        self._with_barred = {member.app for member in self.members.values() if member.barred}
        self.node_ports = [row for row in rows.values() if isinstance(row, NodePort)]
        proxies = {key for key, member in self.members.items() if member.app == PROXY_APP}
        #: Those of them that no coordinator opens.
        self.proxy_ports = [row for row in self.node_ports if row.workload_id in proxies]
        self.neighbours = {row.node_uid: row for row in rows.values() if isinstance(row, Neighbour)}
        #: The routes of each application that has members here, by their services.
        self.routes: dict[str, dict[str, Route]] = {member.app: {} for member in self.members.values()}
        for row in rows.values():
            if isinstance(row, Route):
                self.routes.setdefault(row.app, {})[row.service] = row

    def route(self, app: str, service: str) -> Route | None:
        """Return the route of an application to a service."""
        return self.routes.get(app, {}).get(service)

    def routes_of(self, member: Member) -> list[Route]:
        """Return the routes that one workload may use."""
        routes = self.routes.get(member.app, {}).values()
        return [route for route in routes if route.service not in member.barred]

    def callers(self, app: str, service: str) -> set[str] | None:
        """Return the ids of the workloads that may use a route; ``None`` if all of its application may."""
        if app not in self._with_barred:
            return None
        route = self.route(app, service)
        members = [member for member in self.members.values() if member.app == app]
        allowed = {member.workload_id for member in members if route and service not in member.barred}
        return None if len(allowed) == len(members) else allowed

    def stored(self) -> bytes:
        """Return what a node needs without a coordinator; other nodes change too often for an SD card."""
        rows: dict[str, Row] = {
            key: _with_endpoints(row, lambda _: ()) if isinstance(row, Route) else row
            for key, row in self._rows.items()
            if not isinstance(row, Neighbour)
        }
        if not (rows or self.addresses):
            return b""
        return msgspec.msgpack.encode(_Stored(rows, self.addresses), order="deterministic")


def _with_known_ports(route: Route, before: Row | None) -> Route:
    """Return a route whose replicas keep their ports while a new coordinator has not heard of them."""
    earlier = before.backends if isinstance(before, Route) else ()
    known = {one.assignment_id: one.ports for backend in earlier for one in backend.endpoints}
    return _with_endpoints(
        route, lambda given: (replace(one, ports=one.ports or known.get(one.assignment_id)) for one in given)
    )


def _with_endpoints(route: Route, changed: Callable[[Iterable[Endpoint]], Iterable[Endpoint]]) -> Route:
    backends = (replace(backend, endpoints=(*changed(backend.endpoints),)) for backend in route.backends)
    return replace(route, backends=tuple(backends))


def is_own(route: Route, workload_id: str) -> bool:
    """Return whether a route has the names of a workload itself, and not those of a Service."""
    return not route.cluster_ip and [backend.workload_id for backend in route.backends] == [workload_id]


def is_foreign(route: Route) -> bool:
    """Return whether a route leads to another namespace: its shortest name has that namespace."""
    return any(f"{name}.svc.cluster.local" in route.names for name in route.names[:1])
