"""Reads Ingresses: their hosts and paths, the Services behind those, and their certificates. Pure."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from swarmlet.manifests.domain_validation import needs_certificate
from swarmlet.manifests.domains import normal_name, normal_path
from swarmlet.manifests.kubernetes import tables
from swarmlet.manifests.kubernetes.ingress_annotations import Settings, check_class, settings_of
from swarmlet.manifests.kubernetes.names import Key, Manifest
from swarmlet.manifests.kubernetes.object_reader import Part, part_of
from swarmlet.model.warning_classes import Harmless

INGRESS: Final = "Ingress"
OLD_VERSIONS: Final = ("extensions/v1beta1", "networking.k8s.io/v1beta1")
_MOST_PATHS: Final = 256
_NO_HOST: Final = "is ignored: a host name is required; add a rule with  host,  such as shop.local"
_EXPRESSION: Final = re.compile(r"[()\[\]{}|*+?^$\\]")

#: A host, a path, and whether the path is exact.
Place = tuple[str, str, bool]


class Route(NamedTuple):
    """The requests that an Ingress passes to a port of a Service, which ``backend`` names."""

    ingress: Key
    place: Place
    backend: Part
    settings: Settings
    is_default: bool = False

    @property
    def host(self) -> str:
        """The name that visitors ask for."""
        return self.place[0]

    @property
    def service(self) -> str:
        """The name of the Service."""
        return self.backend.at("name").text()


class Ingress(NamedTuple):
    """An Ingress; ``secrets`` has the ``secretName`` of the certificate for each host that has one."""

    key: Key
    routes: tuple[Route, ...] = ()
    secrets: tuple[tuple[str, Part], ...] = ()


class Routing:
    """The routes of a namespace: one for each place, where rules come before default backends."""

    def __init__(self, ingresses: Iterable[Ingress]) -> None:
        """Take Ingresses by name; of two routes the one that limits its visitors counts, else the first."""
        routes: list[Route] = []
        #: The Secrets that may have the certificate of each host.
        self.secrets: defaultdict[str, dict[str, None]] = defaultdict(dict)
        for ingress in ingresses:
            routes += ingress.routes
            for host, name in ingress.secrets:
                self.secrets[host][name.text()] = None
        self.by_place: defaultdict[Place, list[Route]] = defaultdict(list)
        for route in sorted(routes, key=lambda route: (route.is_default, not route.settings.visitors)):
            self.by_place[route.place].append(route)
        self.by_service: dict[str, list[Route]] = {}
        for place in sorted(self.by_place):
            route = self.by_place[place][0]
            self.by_service.setdefault(route.service, []).append(route)


def ingress_in(key: Key, top: Part) -> Ingress:
    """Return an Ingress, and add its remarks; one that is refused has no routes, as it may lack a guard."""
    if (version := top.at("apiVersion")).text() in OLD_VERSIONS:
        version.refuse(
            "Kubernetes has removed this version: write networking.k8s.io/v1, with  pathType  and"
            "  backend.service  for each path"
        )
        return Ingress(key)
    spec = top.check(tables.TOP).at("spec").required().check(tables.INGRESS)
    check_class(spec.at("ingressClassName"))
    settings = settings_of(top.at("metadata", "annotations"))
    rules = [rule.check(tables.INGRESS_RULE) for rule in spec.at("rules").items()]
    entries = [entry.check(tables.INGRESS_TLS) for entry in spec.at("tls").items()]
    paths = sum(len(rule.at("http", "paths").items()) or 1 for rule in rules)
    if max(paths, sum(len(entry.at("hosts").items()) or 1 for entry in entries)) > _MOST_PATHS:
        spec.refuse(f"an Ingress can have at most {_MOST_PATHS} paths and as many hosts: split the Ingress")
        return Ingress(key)
    if spec and not (rules or spec.at("defaultBackend")):
        spec.at("rules").required()
    tls_hosts = [host for entry in entries for host in entry.at("hosts").items()]
    hosts = _hosts(rule.at("host") for rule in rules) or _hosts(tls_hosts)
    routes = [Route(key, *target, settings) for rule in rules for target in _targets(rule)]
    if backend := _backend(spec.at("defaultBackend")):
        routes += (Route(key, (host, "/", False), backend, settings, is_default=True) for host in hosts)
        if not hosts:
            spec.at("defaultBackend").warn(Harmless.FAILS_OPENLY, _NO_HOST)
    secrets = tuple(_secrets(entries, hosts))
    for host in filter(needs_certificate, hosts):
        if host not in dict(secrets):
            hosts[host].refuse(
                "wildcard certificates cannot be requested automatically: specify a Secret with the "
                "certificate in  tls,  or list each host name"
            )
    if top.remarks.refusals or settings.is_canary:
        return Ingress(key)
    return Ingress(key, tuple(routes), secrets)


def places_in(manifest: Manifest) -> list[Place]:
    """Return the hosts and paths for which an Ingress has a route."""
    return [route.place for route in ingress_in(Key(INGRESS, "", ""), part_of(manifest).quiet()).routes]


def _hosts(hosts: Iterable[Part]) -> dict[str, Part]:
    """Return the hosts by their normal names; refuse those that are no names."""
    by_name: dict[str, Part] = {}
    for host in filter(None, hosts):
        try:
            by_name.setdefault(normal_name(host.text()), host)
        except ValueError as fault:
            host.refuse(str(fault))
    return by_name


def _targets(rule: Part) -> Iterator[tuple[Place, Part]]:
    """Yield each place of a rule with its ``backend.service``."""
    if not rule.at("host"):
        rule.warn(Harmless.FAILS_OPENLY, _NO_HOST)
    for entry in rule.at("http").check(tables.INGRESS_HTTP).at("paths").items():
        path, is_exact = _path(entry.check(tables.INGRESS_PATH))
        if backend := _backend(entry.at("backend").required()):
            yield from (((host, path, is_exact), backend) for host in _hosts([rule.at("host")]))


def _path(entry: Part) -> tuple[str, bool]:
    kind, path = entry.at("pathType").choice("ImplementationSpecific", "Prefix", "Exact"), entry.at("path")
    text, is_exact = path.text("/"), kind == "Exact"
    if kind == "ImplementationSpecific" and _EXPRESSION.search(text):
        path.refuse(f"{text[:60]!r} is a pattern: write a plain path such as /admin, with  pathType: Prefix")
    elif not text.startswith("/"):
        path.refuse("the path must begin with a slash")
    else:
        try:
            return normal_path(text, exact=is_exact), is_exact
        except ValueError as fault:
            path.refuse(str(fault))
    return "/", is_exact


def _backend(backend: Part) -> Part | None:
    """Return the ``service`` of a backend, if it has one."""
    service = backend.check(tables.INGRESS_BACKEND).at("service")
    if not backend or (backend.at("resource") and not service):
        return None
    if not service.required():
        return None
    service.at("name").required().text()
    number, name = service.at("port", "number"), service.at("port", "name")
    if bool(number.whole()) == bool(name.text()):
        service.at("port").refuse("specify either the port's  number  or its  name")
    elif not 0 <= number.whole() <= 65535:
        number.refuse("the value must be a port from 1 to 65535")
    return service


def _secrets(entries: Iterable[Part], hosts: Iterable[str]) -> Iterator[tuple[str, Part]]:
    """Yield each host with the ``secretName`` of each entry of ``tls`` that covers the host."""
    for entry in entries:
        covered, name = _hosts(entry.at("hosts").items()), entry.at("secretName")
        for host in hosts if name.text() else ():
            if not covered or host in covered or f"*.{host.partition('.')[2]}" in covered:
                yield host, name
