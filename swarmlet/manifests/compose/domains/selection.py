"""Chooses the routes that become domains, so that none shows what another proxy kept from visitors. Pure."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from swarmlet.manifests.compose.domains.routes import Container, Route
from swarmlet.manifests.domains import WrongFormError, normal_name, normal_path
from swarmlet.model.names import few
from swarmlet.model.network_spec import MOST_DOMAINS, Domain

#: The name, the path and whether it is exact: the requests that one domain gets.
Requests = tuple[str, str, bool]


class Choice(NamedTuple):
    """The routes that became domains, and the others, each with its problem."""

    kept: list[tuple[Route, Domain]]
    dropped: list[Route]


def choose(
    routes: Iterable[Route],
    containers: Mapping[str, Container],
    objection: Callable[[str, Domain], str],
    explicit: Collection[Requests],
) -> Choice:
    """Return the domains of routes.

    Args:
        routes: All routes of a file.
        containers: Its services.
        objection: Returns why a service cannot have a domain; empty if it can.
        explicit: The requests that an ``x-domain`` of the file gets.
    """
    checked = [_checked(route, containers[route.service], objection) for route in routes]
    problems = {(route.service, route.source): route.problem for route in checked if route.problem}
    checked = [route.refused(problems.get((route.service, route.source), "")) for route in checked]
    checked = _without_rivals(_without_redirects(checked), explicit)
    checked = _without_exposing(_without_excess(checked), explicit)
    kept = {_requests(route): route for route in checked if not route.problem}
    return Choice(
        [(route, _domain(route)) for route in kept.values()], [route for route in checked if route.problem]
    )


def narrowed(kept: Sequence[tuple[Route, Domain]]) -> Iterator[Route]:
    """Yield the routes with ``from`` at a path such as ``/admin``, which also held for ``/admin.php``."""
    for route, _ in kept:
        if route.visitors and not route.exact and not route.path.endswith("/"):
            longer = route._replace(path=f"{route.path}.php")
            if any(other.visitors != route.visitors and _covers(other, longer) for other, _ in kept):
                yield route


def _checked(route: Route, container: Container, objection: Callable[[str, Domain], str]) -> Route:
    """Return a route with its host in the normal form and with its port, or with a problem."""
    if route.host is None:
        return route
    try:
        is_cut = route.host.endswith(".")  # as in  shop.${DOMAIN}  without that variable
        route = route._replace(host=normal_name(route.host))
        normal_path(route.path, exact=route.exact)
    except ValueError as why:
        return route.refused(why.fault if isinstance(why, WrongFormError) else str(why))
    if is_cut:
        route = route.refused(f"{route.host}. ends with a dot, probably because a variable is not set")
    if not route.port and len(container.ports) > 1:
        return route.refused(
            f"the route does not specify which of the ports {few([*map(str, container.ports)], 5)} to use"
        )
    port = route.port or "".join(map(str, container.ports))
    if port and not (re.match(r"[0-9]{1,5}\Z", port) and 0 < int(port) < 65536):
        return route.refused(f"{port[:40]!r} is not a port")
    route = route._replace(port=port)
    return route if route.problem else route.refused(objection(route.service, _domain(route)))


def _domain(route: Route) -> Domain:
    port = int(route.port) if route.port else None
    return Domain(*_requests(route), port, route.visitors, upstream=route.upstream, implied=True)


def _requests(route: Route) -> Requests:
    path = route.path if route.exact else route.path.rstrip("/")
    return route.host or "", path or "/", route.exact


def _without_redirects(routes: Sequence[Route]) -> list[Route]:
    """Leave out the routes that lead to HTTPS where another route says what is served there."""
    serving = [route for route in routes if not route.redirects]
    hosts, requests = {route.host for route in serving}, {*map(_requests, serving)}
    problem = "the route only redirects to HTTPS, where other routers may serve fewer paths"
    return [
        route.refused(problem) if route.redirects and {route.host, None} & hosts else route
        for route in routes
        if not route.redirects or route.is_guarded or not (route.host is None or _requests(route) in requests)
    ]


def _without_rivals(routes: Sequence[Route], explicit: Collection[Requests]) -> list[Route]:
    """Refuse the routes that get the same requests, and do different things with them."""
    ways: defaultdict[Requests, set[tuple[str, Domain]]] = defaultdict(set)
    for route in routes:
        if not route.problem:
            ways[_requests(route)].add((route.service, _domain(route)))

    def rival(route: Route) -> str:
        if _requests(route) in explicit:
            return f"an  x-domain  already serves {_shown(route)}"
        is_shared = len(ways[_requests(route)]) > 1
        return (
            f"{_shown(route)} is also routed to another service or port, or with other allowed addresses"
            if is_shared
            else ""
        )

    return [route.refused(rival(route)) for route in routes]


def _without_excess(routes: Sequence[Route]) -> list[Route]:
    distinct = {(route.service, _requests(route)) for route in routes if not route.problem}
    counts = Counter(service for service, _ in distinct)
    problem = f"a service can have at most {MOST_DOMAINS} domains"
    return [route.refused(problem) if counts[route.service] > MOST_DOMAINS else route for route in routes]


def _without_exposing(routes: Sequence[Route], explicit: Collection[Requests]) -> list[Route]:
    """Refuse the routes that would get the requests of a guarded one."""
    settled = [*routes]
    guards = [route for route in routes if route.is_guarded or route.visitors]
    while guards:
        guard = guards.pop()
        for position, route in enumerate(settled):
            if not route.problem and _exposes(route, guard, explicit):
                problem = f"the route would serve {_shown(guard)} without the protection of {guard.source}"
                settled[position] = route.refused(problem)
                guards += [settled[position]] if route.visitors else []
    return settled


def _exposes(route: Route, guard: Route, explicit: Collection[Requests]) -> bool:
    if not _share_host(route, guard) or (not guard.is_guarded and route.visitors == guard.visitors):
        return False
    is_below = not guard.exact and route.path.startswith(guard.path)
    if is_below and guard.priority >= route.priority:
        return True
    return bool(guard.problem) and _requests(guard) not in explicit and _covers(route, guard)


def _covers(route: Route, other: Route) -> bool:
    """Return whether the domain of a route would get the requests for the path of another one."""
    _, path, exact = _requests(route)
    is_below = not exact and other.path.startswith(path.rstrip("/") + "/")
    return _share_host(route, other) and (is_below or other.path == path)


def _share_host(route: Route, other: Route) -> bool:
    if route.host is None or other.host is None:
        return True
    pairs = ((route.host, other.host), (other.host, route.host))
    return any(
        host == pattern or (pattern[:1] == "*" and host.endswith(pattern[1:])) for host, pattern in pairs
    )


def _shown(route: Route) -> str:
    return f"{(route.host or '')[:80]}{route.path[:80].rstrip('/')}" or "its requests"
