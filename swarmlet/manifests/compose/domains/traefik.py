"""Reads the labels for Traefik 2 and 3 as routes. Pure."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from typing import Final

from swarmlet.manifests.compose.domains.containers import TRAEFIK
from swarmlet.manifests.compose.domains.routes import Container, Route
from swarmlet.manifests.compose.domains.traefik_rules import matches_of
from swarmlet.manifests.document import Value
from swarmlet.manifests.domains import USUAL_ENTRY_POINTS
from swarmlet.manifests.values import items_of, text_of
from swarmlet.model.network_spec import MOST_DOMAINS, Upstream

#: The options of a router, a service or a middleware, by their names below its own.
_Options = dict[str, Value]

_TRUE: Final = frozenset({"1", "t", "true"})
_OF_ROUTER: Final = frozenset({
    "entrypoints", "middlewares", "observability", "priority", "rule", "rulesyntax", "service", "tls",
})  # fmt: skip
#: The address of an entry point at one of these ports on all interfaces.
_PUBLIC_ADDRESS: Final = r"(0\.0\.0\.0|\[::\])?:(80|443)(/tcp)?\Z"
_PORT: Final = "loadbalancer.server.port"
_SCHEME: Final = "loadbalancer.server.scheme"
_REDIRECT: Final = frozenset({"redirectscheme.scheme", "redirectscheme.permanent", "redirectscheme.port"})
_ALLOW_LISTS: Final = ("ipallowlist.sourcerange", "ipwhitelist.sourcerange")
#: More options or middlewares than a router needs, and more characters than a list of networks has.
_MOST_OPTIONS: Final = 32
_MOST_CHARACTERS: Final = 64 * MOST_DOMAINS


def traefik_routes(containers: Mapping[str, Container]) -> Iterator[Route]:
    """Yield the routes of all routers in the labels of the services."""
    return _Labels(containers).routes()


def is_enabled(container: Container, *, by_default: bool = True) -> bool:
    """Return whether Traefik reads the labels of a service."""
    switch = container.labels.get("traefik.enable")
    return by_default if switch is None else text_of(switch).strip().lower() in _TRUE


class _Labels:
    """The routers, services and middlewares of one file."""

    def __init__(self, containers: Mapping[str, Container]) -> None:
        settings = {
            name: text
            for container in containers.values()
            if container.proxy == TRAEFIK
            for name, text in _settings(container)
        }
        by_default = all(
            text in _TRUE for name, text in settings.items() if name.endswith("exposedbydefault")
        )
        self._containers = {
            name: container
            for name, container in containers.items()
            if is_enabled(container, by_default=by_default)
        }
        #: The middlewares that Traefik puts before the routers of an entry point.
        self._of_entry_points = [
            (name.split(".")[1], _words(text))
            for name, text in settings.items()
            if name.startswith("entrypoints.") and name.endswith(".http.middlewares")
        ]
        self._settings = settings
        self._services = {name: _section(one, "services") for name, one in self._containers.items()}
        self._owners: defaultdict[str, list[str]] = defaultdict(list)
        self._middlewares: dict[str, dict[str, str]] = {}
        for name, container in self._containers.items():
            for service in self._services[name]:
                self._owners[service].append(name)
            for middleware, options in _section(container, "middlewares").items():
                texts = {key: text_of(value).strip().lower() for key, value in options.items()}
                is_same = self._middlewares.get(middleware, texts) == texts
                self._middlewares[middleware] = texts if is_same and len(texts) <= _MOST_OPTIONS else {}

    def routes(self) -> Iterator[Route]:
        for name, container in self._containers.items():
            for router, options in _section(container, "routers").items():
                where = options.get("rule") or next(iter(options.values()))
                yield from self._of_router(Route(name, where, f"the router {router[:63]}"), options)

    def _of_router(self, route: Route, options: _Options) -> Iterator[Route]:
        rule, service = text_of(options.get("rule")), text_of(options.get("service")).strip().lower()
        if service.endswith("@internal"):  # its guards protect no program of the file
            yield route._replace(host="").refused(f"{service[:63]} is an internal service of Traefik")
            return
        if not rule.strip():
            yield route._replace(host="").refused("the router has no rule")
            return
        priority = text_of(options.get("priority")).strip()
        is_number = re.match(r"-?[1-9][0-9]{0,18}\Z", priority)
        route = route._replace(priority=int(priority) if is_number else len(rule))
        route = self._with_service(self._with_middlewares(route, options), _own(service))
        matches = matches_of(rule)
        if not all(match.is_understood and match.host is not None for match in matches):
            route = route.refused("only rules of Host() with PathPrefix() or Path() are supported")
        yield from (route._replace(host=match.host, path=match.path, exact=match.exact) for match in matches)

    def _with_middlewares(self, route: Route, options: _Options) -> Route:
        if "label_file" in self._containers[route.service].keys:
            return route.guarded("label_file")
        if other := next((key for key in options if key.partition(".")[0] not in _OF_ROUTER), None):
            return route.guarded(f"the router option {other[:63]}")
        entry_points = set(_words(text_of(options.get("entrypoints"))))
        if guard := self._guard_of(entry_points, _own(text_of(options.get("tls.options")).strip().lower())):
            return route.guarded(guard)
        names = _words(text_of(options.get("middlewares")))
        if "middlewares" in options and not names:  # a variable may be missing
            names = ["without a name"]
        for entry_point, before in self._of_entry_points:
            names += before[: _MOST_OPTIONS + 1] if entry_point in entry_points or not entry_points else ()
        if len(names) > _MOST_OPTIONS:
            return route.guarded("such a long chain of middlewares")
        has_tls = text_of(options.get("tls")).lower() in _TRUE or any(key[:4] == "tls." for key in options)
        for name in dict.fromkeys(map(_own, names)):
            middleware = self._middlewares.get(name, {})
            if middleware.keys() <= _REDIRECT and middleware.get("redirectscheme.scheme") == "https":
                route = route._replace(redirects=not has_tls)
            elif not route.visitors and (visitors := _visitors(middleware)):
                route = route._replace(visitors=visitors)
            else:
                return route.guarded(f"the middleware {name[:63]}")
        return route

    def _guard_of(self, entry_points: Collection[str], tls_options: str) -> str:
        """Return the TLS options or the entry point by which Traefik may keep clients from a router."""
        if tls_options not in {"", "default"}:  # they may ask for client certificates
            return f"the TLS configuration {tls_options[:63]}"
        for name, text in self._settings.items():
            entry_point = name.removeprefix("entrypoints.").removesuffix(".http.tls.options")
            is_used = entry_point in entry_points or not entry_points
            if (
                name == f"entrypoints.{entry_point}.http.tls.options"
                and is_used
                and not tls_options
                and text != "default"
            ):
                return f"the TLS configuration {text[:63]}"
        if entry_points and not any(map(self._is_public, entry_points)):
            return f"the entry point {min(entry_points)[:63]}"
        return ""

    def _is_public(self, entry_point: str) -> bool:
        """Return whether an entry point is known to take the requests that the cluster's proxy gets."""
        address = self._settings.get(f"entrypoints.{entry_point}.address")
        return (
            entry_point in USUAL_ENTRY_POINTS if address is None else bool(re.match(_PUBLIC_ADDRESS, address))
        )

    def _with_service(self, route: Route, name: str) -> Route:
        """Return a route with the service, port and protocol behind the Traefik service ``name``."""
        own = self._services[route.service]
        if not name and len(own) > 1:
            return route.refused(
                "the container has several Traefik services, and the router does not specify one"
            )
        if name and name not in own:
            if len(self._owners.get(name, ())) != 1:
                return route.refused(
                    f"the Traefik service {name[:63]} must be defined in the labels of exactly one service"
                )
            route = route._replace(service=self._owners[name][0])
        services = self._services[route.service]
        options = services[name] if name else next(iter(services.values()), {})
        if any(not key.startswith("loadbalancer.") or key.endswith(".url") for key in options):
            return route.refused(
                "only a Traefik service that forwards to a port of the container is supported"
            )
        scheme = text_of(options.get(_SCHEME)).strip().lower() or "http"
        if scheme not in {*Upstream}:
            return route.refused(f"the scheme {scheme[:40]!r} is not http, https or h2c")
        port = options.get(_PORT) or self._containers[route.service].labels.get("traefik.port")
        return route._replace(port=text_of(port).strip(), upstream=Upstream(scheme))


def _section(container: Container, kind: str) -> dict[str, _Options]:
    """Return the routers, services or middlewares in the labels of a service."""
    section: dict[str, _Options] = {}
    for label, value in container.labels.items():
        if label.startswith(prefix := f"traefik.http.{kind}."):
            name, _, option = label.removeprefix(prefix).partition(".")
            section.setdefault(name, {})[option] = value
    return section


def _settings(traefik: Container) -> Iterator[tuple[str, str]]:
    """Yield the settings in the command and the variables of Traefik, in small letters."""
    entries = (entry for key in ("entrypoint", "command") for entry in items_of(traefik.keys.get(key)))
    words = [word.strip("'\"") for entry in entries for word in text_of(entry).lower().split()]
    for word, following in zip(words, [*words[1:], "--"], strict=False):
        name, equals, text = word.partition("=")
        if name.startswith("--"):
            yield name[2:], text.strip("'\"") if equals else "true" if following[:2] == "--" else following
    for name, value in traefik.env.items():
        if name.startswith("TRAEFIK_"):
            yield name.removeprefix("TRAEFIK_").lower().replace("_", "."), text_of(value).lower()


def _visitors(middleware: Mapping[str, str]) -> tuple[str, ...]:
    """Return the networks of a middleware that is nothing but a list of them."""
    text = next((middleware[key] for key in _ALLOW_LISTS if middleware.keys() == {key}), "")
    return tuple(_words(text)) if len(text) <= _MOST_CHARACTERS else ()


def _own(name: str) -> str:
    """Return a name without the provider that stands for labels."""
    return name.removesuffix("@docker").removesuffix("@swarm")


def _words(text: str) -> list[str]:
    return re.findall(r"[^\s,]+", text.lower())
