"""Reads the variables for nginx-proxy, such as ``VIRTUAL_HOST``, as routes. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from swarmlet.manifests.compose.domains.routes import Container, Route
from swarmlet.manifests.values import text_of
from swarmlet.model.network_spec import Upstream

_PROTOCOLS: Final = {"": Upstream.HTTP, "http": Upstream.HTTP, "https": Upstream.HTTPS, "grpc": Upstream.H2C}
_NAMES: Final = ("VIRTUAL_PORT", "VIRTUAL_PROTO", "VIRTUAL_PATH", "VIRTUAL_DEST", "NETWORK_ACCESS")
#: The port that nginx-proxy takes of several.
_USUAL_PORT: Final = 80


def nginx_routes(containers: Mapping[str, Container]) -> Iterator[Route]:
    """Yield a route for each ``VIRTUAL_HOST`` of the services."""
    for name, container in containers.items():
        if text_of(several := container.env.get("VIRTUAL_HOST_MULTIPORTS")) and several:
            yield Route(name, several, "VIRTUAL_HOST_MULTIPORTS", "").refused(
                "this variable is not supported"
            )
        elif hosts := container.env.get("VIRTUAL_HOST"):
            route = _with_variables(Route(name, hosts, "VIRTUAL_HOST"), container)
            for host in re.findall(r"[^\s,]+", text_of(hosts)):
                is_pattern = host.startswith("~") or host.endswith("*")
                yield (
                    route.refused("wildcard and regex hosts are not supported")
                    if is_pattern
                    else route._replace(host=host)
                )


def _with_variables(route: Route, container: Container) -> Route:
    port, protocol, path, destination, access = (text_of(container.env.get(name)).strip() for name in _NAMES)
    if not port and _USUAL_PORT in container.ports:
        port = str(_USUAL_PORT)
    route = route._replace(port=port, upstream=_PROTOCOLS.get(protocol.lower(), Upstream.HTTP))
    if path.startswith("/"):
        route = route._replace(path=path, priority=len(path))
    elif path:
        route = route.refused("VIRTUAL_PATH is a pattern, which is not supported")
    if protocol.lower() not in _PROTOCOLS:
        route = route.refused(f"VIRTUAL_PROTO {protocol[:40]!r} is not http, https or grpc")
    if destination and destination != route.path:
        route = route.refused("VIRTUAL_DEST rewrites the path, which is not supported")
    return route if access in {"", "external"} else route.guarded("NETWORK_ACCESS")
