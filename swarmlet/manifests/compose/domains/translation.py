"""Turns ``x-domain`` and the labels for other proxies into domains; labels never refuse a file. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain, islice
from typing import Final

import msgspec

from swarmlet.manifests import body
from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.domains.caddy import caddy_routes
from swarmlet.manifests.compose.domains.containers import find_unread_guard
from swarmlet.manifests.compose.domains.nginx_proxy import nginx_routes
from swarmlet.manifests.compose.domains.routes import Container, Route
from swarmlet.manifests.compose.domains.selection import Requests, choose, narrowed
from swarmlet.manifests.compose.domains.traefik import is_enabled, traefik_routes
from swarmlet.manifests.deploy_file.domains import written_out
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.domain_validation import domain_faults, several_ports
from swarmlet.manifests.losses import Loss
from swarmlet.manifests.values import TRUTH, items_of, parts_of, text_of
from swarmlet.model.network_spec import Domain
from swarmlet.model.spec import Mode, Network, Together
from swarmlet.model.workload import Kind
from swarmlet.model.workload_requests import SubmitRequest

#: The most routes of a file that are translated: each guarded one is compared with all others.
MOST_ROUTES: Final = 512
_PROXY_LABEL: Final = r"traefik\.|caddy([._]|\Z)"
_NOT_HTTP: Final = ("traefik.tcp.routers.", "traefik.udp.routers.")


def with_explicit(
    workload: Value, container: Container, secrets: Mapping[str, Value], faults: list[Fault]
) -> Value:
    """Return a workload with the ``x-domain`` of its service; ``secrets`` are those of the file."""
    given = _given(container)
    if given[1:]:
        faults.append(given[1].fault("x-domain and x-domains mean the same: remove one of them"))
    if not given:
        return workload
    named = [entry for entry in items_of(given[0]) if entry.content != ""]  # of a variable that is empty
    entries = []
    for entry in written_out(given[0]._replace(content=named), faults):
        fields = dict(parts_of(entry))
        for key in fields.keys() & {"certificate", "key"}:
            fields[key] = parts_of(secrets.get(text_of(fields[key]))).get("name", fields[key])
        if "port" not in fields and container.ports:
            fields["port"] = entry._replace(content=str(container.ports[0]))
            if container.ports[1:]:
                faults.append(entry.fault(several_ports(text_of(fields["name"]), container.ports)))
        entries.append(entry._replace(content=fields))
    return workload._replace(content={**parts_of(workload), "domains": given[0]._replace(content=entries)})


def explicit_domains(workloads: Mapping[str, Value]) -> Iterator[Mapping[str, Value]]:
    """Yield the fields of the domains that :func:`with_explicit` has given to workloads."""
    for workload in workloads.values():
        yield from map(parts_of, items_of(parts_of(workload).get("domains")))


def implied_domains(
    containers: Mapping[str, Container],
    workloads: Mapping[str, Value],
    networks_of: Mapping[str, str],
    lost: list[Loss],
) -> dict[str, tuple[Domain, ...]]:
    """Return the domains that labels and variables ask for, by service.

    Args:
        containers: The services that run.
        workloads: The fields of those that are no proxy to replace, with their explicit domains.
        networks_of: The service whose network each one has; empty for its own.
        lost: Gets a warning for each route that gives no domain.
    """
    containers = {
        name: container._replace(env=parts_of(parts_of(workloads.get(name)).get("env")) or container.env)
        for name, container in containers.items()
    }
    wanted = {name for name in workloads if not _given(containers[name])}
    readers = (traefik_routes, nginx_routes, caddy_routes)
    routes = [*islice(chain.from_iterable(read(containers) for read in readers), MOST_ROUTES + 1)]
    if len(routes) > MOST_ROUTES:
        lost.append(
            _warning(
                routes[-1].refused(
                    f"the file has more than {MOST_ROUTES} routes, so no route becomes a domain"
                )
            )
        )
        return {}
    if guard := find_unread_guard(containers):
        routes = [route if route.host == "" else route.guarded(guard) for route in routes]
    # A route that is not translated still guards its requests against those of other services.
    routes = [
        route if route.service in wanted else route.refused("the service is replaced by the cluster's proxy")
        for route in routes
    ]
    requests = {name: _request(workloads[name], networks_of[name]) for name in wanted}
    explicit = {*map(_requests, explicit_domains(workloads))}
    kept, dropped = choose(routes, containers, partial(_objection, requests), explicit)
    lost += dict.fromkeys(_warning(route) for route in dropped if route.service in wanted)
    lost += (Difference.SHORTER_GUARD.at(route.where) for route in narrowed(kept))
    lost += _unread(containers, wanted, routes)
    domains: dict[str, tuple[Domain, ...]] = {}
    for route, domain in kept:
        domains[route.service] = (*domains.get(route.service, ()), domain)
    return domains


def _given(container: Container) -> list[Value]:
    values = map(container.keys.get, ("x-domain", "x-domains"))
    return [value for value in values if value and value.content is not None]


def _requests(domain: Mapping[str, Value]) -> Requests:
    name, path, exact = (text_of(domain.get(key)) for key in ("name", "path", "exact"))
    return name, path or "/", TRUTH.get(exact.lower(), False)


def _request(workload: Value, network_of: str) -> SubmitRequest:
    """Return a request with those fields of a workload that a domain can contradict."""
    mode, network = (text_of(parts_of(workload).get(key)) for key in ("mode", "network"))
    return SubmitRequest(
        kind=Kind.CONTAINER,
        mode=Mode.BATCH if mode.lower() in {"batch", "cron"} else Mode.SERVICE,
        network=Network.NONE if network == "none" else Network.DEFAULT,
        together=Together(network_of=network_of) if network_of else msgspec.UNSET,
    )


def _objection(requests: Mapping[str, SubmitRequest], service: str, domain: Domain) -> str:
    beyond_limits = (
        fault.text for fault in body.faults(Domain, msgspec.json.decode(msgspec.json.encode(domain)))
    )
    request = msgspec.structs.replace(requests[service], domains=(domain,))
    return next(chain((fault.detail for fault in domain_faults(request)), beyond_limits), "")


def _warning(route: Route) -> Loss:
    return Difference.NO_DOMAIN.at(route.where, f"{route.source}: {route.problem}")


def _unread(
    containers: Mapping[str, Container], wanted: Collection[str], routes: Sequence[Route]
) -> Iterator[Loss]:
    """Yield a warning for each service whose labels for a proxy give no route, or one that is no HTTP."""
    routed, places = {route.service for route in routes}, {route.where.path for route in routes}
    for name, container in containers.items():
        labels = {label: value for label, value in container.labels.items() if re.match(_PROXY_LABEL, label)}
        if not labels or name not in wanted or not is_enabled(container):
            continue
        is_read = name in routed or any(value.path in places for value in labels.values())
        if not is_read or any(label.startswith(_NOT_HTTP) for label in labels):
            yield Difference.PROXY_LABELS.at(container.keys.get("labels") or next(iter(labels.values())))
