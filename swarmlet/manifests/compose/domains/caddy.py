"""Reads the labels for caddy-docker-proxy as routes. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from swarmlet.manifests.compose.domains.routes import ABOVE_ALL, Container, Route
from swarmlet.manifests.document import Value
from swarmlet.manifests.values import text_of
from swarmlet.model.network_spec import Upstream

_SITE: Final = r"caddy(_[0-9]+)?\Z"
#: ``[PATH[*]] {{upstreams [SCHEME] [PORT]}}``, with single spaces.
_UPSTREAMS: Final = r"(?:(/[^ *]*)(\*)? |\* )?\{\{ ?upstreams(?: (https?|h2c))?(?: ([0-9]+))? ?\}\}\Z"
_ADDRESS: Final = r"(?:https?://)?([^:/]*)(.*)"


def caddy_routes(containers: Mapping[str, Container]) -> Iterator[Route]:
    """Yield a route for each address of each site in the labels of the services."""
    for name, container in containers.items():
        sites: dict[str, dict[str, Value]] = {}
        for label, value in container.labels.items():
            site, _, directive = label.partition(".")
            if re.match(_SITE, site):
                sites.setdefault(site, {})[directive] = value
        for site, directives in sites.items():
            addresses = directives.pop("", None)
            if addresses is None or text_of(addresses).startswith("("):  # global options, or a snippet
                continue
            route = _with_directives(Route(name, addresses, f"the site of {site[:63]}"), directives)
            route = route.guarded("label_file") if "label_file" in container.keys else route
            for host, rest in _addresses(text_of(addresses)):
                at_host = route._replace(host=host or None)
                yield (
                    at_host.refused("the site address is not a plain host name")
                    if rest or not host
                    else at_host
                )


def _addresses(text: str) -> Iterator[tuple[str, str]]:
    """Yield the host of each address, and what follows it."""
    matches = (re.match(_ADDRESS, word) for word in re.findall(r"[^\s,]+", text))
    return ((match[1], match[2].removeprefix(":443")) for match in matches if match)


def _with_directives(route: Route, directives: Mapping[str, Value]) -> Route:
    for name in directives:
        is_tls = name.partition(".")[0] == "tls" and "client_auth" not in name
        if name != "reverse_proxy" and not is_tls:
            return route._replace(priority=ABOVE_ALL).guarded(f"the directive {name[:63]}")
    match = re.match(_UPSTREAMS, " ".join(text_of(directives.get("reverse_proxy")).split()))
    if match is None:
        return route.refused("the site has no  reverse_proxy  directive such as {{upstreams 80}}")
    path, below, scheme, port = match.groups("")
    return route._replace(
        path=path or "/",
        exact=bool(path and not below),
        port=port or ("443" if scheme == "https" else "80"),
        upstream=Upstream(scheme or "http"),
    )
