"""The rows that the coordinator has sent this node, and the form in which the journal keeps them. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from typing import NamedTuple, TypeVar

import msgspec
from msgspec.structs import replace

from swarmlet.link.network_messages import Endpoint, Member, Neighbour, NetworkRows, NodePort, Route, Row

_T = TypeVar("_T")


class _Stored(msgspec.Struct):
    rows: dict[str, Row] = {}
    addresses: dict[str, dict[str, str]] = {}


class Changes(NamedTuple):
    """The applications whose members or routes have changed, and the workloads whose own rows have."""

    apps: set[str]
    workloads: set[str]


class Table:
    """The rows by their kinds; ``stored`` is an earlier result of :meth:`stored`."""

    def __init__(self, stored: bytes = b"") -> None:
        try:
            earlier = msgspec.msgpack.decode(stored, type=_Stored)
        except msgspec.DecodeError:  # there is none, or a later version wrote it
            earlier = _Stored()
        #: The address of each service in the network of each application; replace the values whole.
        self.addresses = earlier.addresses
        self.members: dict[str, Member] = {}
        #: The published ports of each workload.
        self.node_ports: dict[str, list[NodePort]] = {}
        #: A change replaces this dictionary.
        self.neighbours: dict[str, Neighbour] = {}
        #: The routes of each application that has members here, by their services.
        self.routes: dict[str, dict[str, Route]] = {}
        #: The applications whose routes lead to each host outside the cluster.
        self.external_hosts: dict[str, list[str]] = {}
        self._rows: dict[str, Row] = {}
        self._ids_of_app: dict[str, list[str]] = {}
        self._apps_leading_to: dict[str, list[str]] = {}
        #: The changes of the messages so far, which hold from the last one.
        self._coming: dict[str, Row | None] = {}
        #: Each row in the form of the journal; and all of them, with the addresses that they were joined to.
        self._encoded: dict[str, msgspec.Raw] = {}
        self._stored: tuple[bytes, dict[str, dict[str, str]]] | None = None
        self.apply(NetworkRows({**earlier.rows}))

    def apply(self, message: NetworkRows) -> Changes:
        """Take the changes of a message; return those that hold from now on."""
        if message.anew:
            self._coming = {key: None for key, row in self._rows.items() if not isinstance(row, Neighbour)}
        for key, row in message.rows.items():
            self._coming[key] = _with_known_ports(row, self._rows.get(key)) if isinstance(row, Route) else row
        changes = Changes(set(), set())
        if message.more:
            return changes
        coming, self._coming = self._coming, {}
        changed = {key: row for key, row in coming.items() if row != self._rows.get(key)}
        for key in changed.keys() & self._rows.keys():
            self._remove_row(self._rows.pop(key), changes)
        for key, row in changed.items():
            self._encode_row(key, row)
            if row is not None:
                self._rows[key] = row
                self._add_row(row, changes)
        for app in changes.apps:
            if not (self.routes[app] or app in self._ids_of_app):
                del self.routes[app]
        return changes

    def _add_row(self, row: Row, changes: Changes) -> None:
        _note_row(row, changes)
        match row:
            case Member():
                self.members[row.workload_id] = row
                self._ids_of_app.setdefault(row.app, []).append(row.workload_id)
                self.routes.setdefault(row.app, {})
            case Route():
                self.routes.setdefault(row.app, {})[row.service] = row
                for index, key in self._list_entries(row):
                    index.setdefault(key, []).append(row.app)
            case NodePort():
                self.node_ports.setdefault(row.workload_id, []).append(row)
            case Neighbour():
                self.neighbours = self.neighbours | {row.node_uid: row}

    def _remove_row(self, row: Row, changes: Changes) -> None:
        _note_row(row, changes)
        match row:
            case Member():
                self.members.pop(row.workload_id, None)
                _remove_entry(self._ids_of_app, row.app, row.workload_id)
            case Route():
                self.routes[row.app].pop(row.service, None)
                for index, key in self._list_entries(row):
                    _remove_entry(index, key, row.app)
            case NodePort():
                _remove_entry(self.node_ports, row.workload_id, row)
            case Neighbour():
                self.neighbours = {uid: one for uid, one in self.neighbours.items() if uid != row.node_uid}

    def _list_entries(self, route: Route) -> list[tuple[dict[str, list[str]], str]]:
        """Return each index that lists the application of a route, with the key."""
        entries = [(self._apps_leading_to, backend.workload_id) for backend in route.backends]
        return [*entries, (self.external_hosts, route.external)] if route.external else entries

    def _encode_row(self, key: str, row: Row | None) -> None:
        """Keep what the journal has of a row; other nodes change too often for an SD card."""
        before = self._encoded.pop(key, None)
        if row is not None and not isinstance(row, Neighbour):
            plain = _with_endpoints(row, lambda _: ()) if isinstance(row, Route) else row
            self._encoded[key] = msgspec.Raw(msgspec.msgpack.encode(plain, order="deterministic"))
        if self._encoded.get(key) != before:
            self._stored = None

    def list_members(self, app: str) -> Collection[str]:
        """Return the ids of an application's workloads on this node."""
        return self._ids_of_app.get(app, ())

    def list_apps_leading_to(self, workload_id: str) -> Collection[str]:
        """Return the applications that have a route to a workload."""
        return self._apps_leading_to.get(workload_id, ())

    def route(self, app: str, service: str) -> Route | None:
        """Return the route of an application to a service."""
        return self.routes.get(app, {}).get(service)

    def routes_of(self, member: Member) -> list[Route]:
        """Return the routes that one workload may use."""
        routes = self.routes.get(member.app, {}).values()
        return [route for route in routes if route.service not in member.barred]

    def callers(self, app: str, service: str) -> set[str] | None:
        """Return the ids of the workloads that may use a route; ``None`` if all of its application may."""
        members = [self.members[key] for key in self.list_members(app)]
        if not any(member.barred for member in members):
            return None
        route = self.route(app, service)
        allowed = {member.workload_id for member in members if route and service not in member.barred}
        return None if len(allowed) == len(members) else allowed

    def stored(self) -> bytes:
        """Return what a node needs without a coordinator."""
        if self._stored is None or self._stored[1] != self.addresses:
            whole = {"rows": self._encoded, "addresses": self.addresses}
            encoded = msgspec.msgpack.encode(whole, order="deterministic") if any(whole.values()) else b""
            self._stored = encoded, dict(self.addresses)
        return self._stored[0]


def _note_row(row: Row, changes: Changes) -> None:
    if isinstance(row, Member | Route):
        changes.apps.add(row.app)
    if isinstance(row, Member | NodePort):
        changes.workloads.add(row.workload_id)


def _remove_entry(index: dict[str, list[_T]], key: str, value: _T) -> None:
    index[key].remove(value)
    if not index[key]:
        del index[key]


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
