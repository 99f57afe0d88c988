"""One request to the API of Kubernetes, and the row of the table that answers it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from typing import NamedTuple

import msgspec
from aiohttp import web

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.kube.protocol.resources import OBJECTS, Resource


@dataclass(frozen=True, slots=True)
class KubeCall:
    """A request whose sender has the rights of its row.

    Attributes:
        request: The request; its body is unread.
        context: The sender and the services, for operations; a change has a random idempotency key.
        resource: The kind of object.
        namespace: Empty for all namespaces, and for kinds that have none.
        name: Empty for the collection.
        subresource: Such as ``log`` or ``scale``; empty for the object itself.
    """

    request: web.Request
    context: Context
    resource: Resource
    namespace: str = ""
    name: str = ""
    subresource: str = ""


Handler = Callable[[KubeCall], Awaitable[web.StreamResponse]]


class KubeRoute(NamedTuple):
    """One row of the table; the first row that fits a request counts.

    Attributes:
        verbs: Of get, list, watch, create, update, patch, delete and deletecollection, with spaces between.
        kinds: The kinds, with spaces between; ``*`` stands for all whose objects can be listed.
        role: The least role.
        handler: Answers, or raises a ``StatusError`` or an error of the catalogue.
        subresource: The part of the path after the object's name.
        exec: Whether the sender needs the right to enter replicas.
        part: Whether the row is also for people who may use a part of the cluster.
    """

    verbs: str
    kinds: str
    role: Role
    handler: Handler
    subresource: str = ""
    exec: bool = False
    part: bool = False

    def has(self, resource: Resource) -> bool:
        """Return whether the row is for a kind."""
        return resource in OBJECTS if self.kinds == "*" else resource.kind in self.kinds.split()


def first_route(
    routes: Iterable[KubeRoute], verb: str, resource: Resource, subresource: str
) -> KubeRoute | None:
    """Return the first row that fits a request."""
    fitting = (route for route in routes if route.subresource == subresource and route.has(resource))
    return next((route for route in fitting if verb in route.verbs.split()), None)


def is_set(request: web.Request, name: str, *, default: bool = False) -> bool:
    """Return a parameter of a request that is true or false."""
    return request.query.get(name, str(default)).lower() in {"true", "1"}


def json_response(body: object, status: int = 200, warnings: Iterable[str] = ()) -> web.Response:
    """Return an answer in JSON; kubectl prints each of the ``warnings``."""
    response = web.Response(status=status, body=msgspec.json.encode(body), content_type="application/json")
    add_warnings(response, warnings)
    return response


def add_warnings(response: web.StreamResponse, warnings: Iterable[str]) -> None:
    """Add sentences that kubectl prints to an answer that has not begun."""
    for warning in warnings:
        text = "".join(letter if letter.isprintable() else " " for letter in warning)
        response.headers.add("Warning", f"299 - {msgspec.json.encode(text).decode()}")
