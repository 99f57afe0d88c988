"""Makes the configuration of Caddy from the domains of the cluster. Pure.

It names sockets of the node, never a replica, so updates and moves change nothing in it (ADR 44).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from swarmlet.coordinator.domains.certificates import KeyPair
from swarmlet.coordinator.state.domains import DASHBOARD, Site, owner_of, place_of
from swarmlet.link.network_messages import HTTP_PORT, HTTPS_PORT
from swarmlet.model.admission import PRIVATE, Clients, admits_anyone, choose_domain_clients, expand_words
from swarmlet.model.network_spec import PROXY_FOLDER, PROXY_ROOT, Domain, Proxy, Upstream, is_private
from swarmlet.model.proxy_workload import ADMIN_SOCKET, proxy_socket

Json = dict[str, Any]

#: How long a request waits for a replica: an update may end the old one first.
HOLD_S: Final = 10
#: The requests that may be sent again, and so may use a connection that a replica is about to close.
_REPEATABLE: Final = {"method": ["GET", "HEAD"]}
_VISITOR: Final = "{http.vars.client_ip}"
#: The headers by which tunnels, CDNs and other proxies name the client for which they connect.
_FORWARDED: Final = ("X-Forwarded-For", "Forwarded", "X-Real-Ip", "Cf-Connecting-Ip")
_UNTRUSTED: Final = (
    "this address does not accept requests through a proxy that is not listed in  domains on --behind"
)


def caddy_config(
    proxy: Proxy,
    sites: Sequence[Site],
    brought: Mapping[str, KeyPair],
    dashboard: str = "",
    neighbours: Clients = (),
) -> Json:
    """Return the configuration; ``brought`` has the usable certificates from secrets, by their domains.

    The domain of the ``dashboard`` comes before all sites, and plain HTTP only redirects there. The
    ``neighbours`` count as private clients.
    """
    ordered = sorted(sites, key=_precedence)
    with_secret = {site.domain.name for site in sites if site.domain.certificate}
    issued = sorted({dashboard, *(site.domain.name for site in sites)} - {"", *with_secret})
    named = [site for site in ordered if not site.domain.name.startswith("*")]
    wildcards, closing = ordered[len(named) :], _closing_routes(ordered)

    def secure_route(site: Site) -> Json:
        return _route(site, _steps(proxy, site, neighbours))

    def plain_route(site: Site) -> Json:
        return _plain_route(proxy, site, _steps(proxy, site, neighbours))

    def routes(of_site: Callable[[Site], Json], of_dashboard: Iterable[Json]) -> list[Json]:
        own = {
            "match": [{"host": [dashboard]}],
            "handle": [{"handler": "subroute", "routes": [*of_dashboard]}],
        }
        return [
            *([own] if dashboard else []),
            *map(of_site, named),
            *closing,
            *map(of_site, wildcards),
        ]

    to_dashboard = (
        *_refusals(proxy, Domain(dashboard), neighbours, is_guarded=True),
        *_forwarding(proxy, DASHBOARD, Upstream.HTTP),
    )
    secure = _server(proxy, HTTPS_PORT, routes(secure_route, to_dashboard), ["h1", "h2"])
    secure["listener_wrappers"].append({"wrapper": "tls"})
    return {
        "admin": {"listen": ADMIN_SOCKET},
        "apps": {
            "http": {
                "grace_period": "5s",
                "servers": {
                    "http": _server(proxy, HTTP_PORT, routes(plain_route, [_redirect()]), ["h1"]),
                    "https": secure | {"tls_connection_policies": [{}]},
                },
            },
            "tls": _tls(proxy, issued, brought),
            "pki": {
                "certificate_authorities": {
                    "local": {"install_trust": False, "intermediate_lifetime": "730d"}
                }
            },
        },
    }


def refused_pair(refusal: str, brought: Mapping[str, KeyPair]) -> tuple[KeyPair | None, str]:
    """Return the pair for which Caddy has refused a configuration, if it names one, and its reason."""
    named = re.search(r"PEM pair ([0-9]{1,9}): (.*)", refusal)
    return (dict(enumerate(_pairs(brought))).get(int(named[1])), named[2]) if named else (None, refusal)


def _pairs(brought: Mapping[str, KeyPair]) -> list[KeyPair]:
    return sorted({*brought.values()})


def _precedence(site: Site) -> tuple[bool, str, int, bool]:
    """Return the order in which sites are tried: wildcards last, and long paths first."""
    name, path, exact = place_of(site.domain)
    return name.startswith("*"), name, -len(path), not exact


def _closing_routes(sites: Sequence[Site]) -> list[Json]:
    """Return the route that keeps the other paths of a name from the wildcard of another application."""
    owners = {site.domain.name: owner_of(site.target.row.spec) for site in sites if site.target.backends}
    names = [
        name for name, owner in owners.items() if owners.get(f"*.{name.partition('.')[2]}", owner) != owner
    ]
    return [{"match": [{"host": names}], "handle": [_not_found()]}] if names else []


def _not_found() -> Json:
    return _answer("404", "no app is served at this address")


def _server(proxy: Proxy, port: int, routes: list[Json], protocols: list[str]) -> Json:
    failure = _answer("{http.error.status_code}", "{http.request.host} is not responding")
    # A visitor can write the left end of X-Forwarded-For, so it is read from the right.
    trusted = {
        "trusted_proxies": {"source": "static", "ranges": [*proxy.behind]},
        "trusted_proxies_strict": 1,
    }
    return {
        **(trusted if proxy.behind else {}),
        "listen": [proxy_socket(port)],
        "listener_wrappers": [{"wrapper": "proxy_protocol"}],
        "protocols": protocols,
        "automatic_https": {"disable": True},
        "routes": [*routes, {"handle": [_not_found()]}],
        "errors": {"routes": [{"handle": [failure]}]},
    }


def _answer(status: str, text: str) -> Json:
    headers = {"Content-Type": ["text/plain; charset=utf-8"]}
    return {"handler": "static_response", "status_code": status, "headers": headers, "body": f"{text}\n"}


def _matcher(site: Site) -> Json:
    name, path = site.domain.name, site.domain.path
    if site.domain.exact:
        return {"host": [name], "path": [path]}
    below = path.rstrip("/")
    return {"host": [name], **({"path": [below, f"{below}/*"]} if below else {})}


def _plain_route(proxy: Proxy, site: Site, steps: Iterable[Json]) -> Json:
    """Return the route for plain HTTP: a public name redirects, unless a proxy in front has ended TLS."""
    if proxy.is_private(site.domain.name):
        return _route(site, steps)
    if not proxy.behind:
        return {"match": [_matcher(site)], **_redirect()}
    was_secure = {"remote_ip": {"ranges": [*proxy.behind]}, "header": {"X-Forwarded-Proto": ["https"]}}
    return _route(site, [{"match": [{"not": [was_secure]}], **_redirect()}, *steps])


def _redirect() -> Json:
    headers = {"Location": ["https://{http.request.host}{http.request.uri}"]}
    return {"handle": [{"handler": "static_response", "status_code": "308", "headers": headers}]}


def _route(site: Site, steps: Iterable[Json]) -> Json:
    return {"match": [_matcher(site)], "handle": [{"handler": "subroute", "routes": [*steps]}]}


def _refusals(proxy: Proxy, domain: Domain, neighbours: Clients, *, is_guarded: bool) -> Iterator[Json]:
    """Yield the routes that answer the clients which a domain does not admit."""
    clients = choose_domain_clients(domain, proxy, is_guarded=is_guarded)
    if admits_anyone(clients):
        return
    trusted = [{"remote_ip": {"ranges": [*proxy.behind]}}] if proxy.behind else []
    admitted = [
        {"client_ip": {"ranges": expand_words(clients + (neighbours if PRIVATE[0] in clients else ()))}}
    ]
    # A name of  --private  may be a public one whose certificate the proxy in front has.
    admitted += trusted if not (domain.visitors or is_private(domain.name)) else ()
    yield {
        "match": [{"not": admitted}],
        "handle": [_answer("403", "you are not allowed to access this address")],
    }
    if is_guarded:  # a tunnel on the local network would let in the whole internet under its own address
        forwarded = [{"header": {name: []}, **({"not": trusted} if trusted else {})} for name in _FORWARDED]
        yield {"match": forwarded, "handle": [_answer("403", _UNTRUSTED)]}


def _steps(proxy: Proxy, site: Site, neighbours: Clients) -> Iterator[Json]:
    yield from _refusals(proxy, site.domain, neighbours, is_guarded=site.is_guarded)
    if site.is_closed:
        yield {"handle": [_answer("503", "the app at this address is not running")]}
        return
    yield from _forwarding(proxy, site.target.service, site.domain.upstream)


def _forwarding(proxy: Proxy, service: str, upstream: Upstream) -> Iterator[Json]:
    is_multiplexed = upstream is Upstream.H2C  # which announces the end of a connection
    if not is_multiplexed:
        yield {"match": [_REPEATABLE], "handle": [_forward(proxy, service, upstream, keeps_connections=True)]}
    yield {"handle": [_forward(proxy, service, upstream, keeps_connections=is_multiplexed)]}


def _forward(proxy: Proxy, service: str, upstream: Upstream, *, keeps_connections: bool) -> Json:
    transport: Json = {
        "protocol": "http",
        "versions": ["h2c", "2"] if upstream is Upstream.H2C else ["1.1"],
        "keep_alive": {"idle_timeout": "30s"} if keeps_connections else {"enabled": False},
    }
    if upstream is Upstream.HTTPS:
        transport["tls"] = {"insecure_skip_verify": True, "server_name": "{http.request.host}"}
    known = {"Host": ["{http.request.hostport}"], "X-Real-Ip": [_VISITOR]}
    if proxy.behind:  # which may pass on what a visitor sent in these
        known |= {"X-Forwarded-For": [_VISITOR], "X-Forwarded-Host": ["{http.request.hostport}"]}
    return {
        "handler": "reverse_proxy",
        "upstreams": [{"dial": f"unix/{PROXY_FOLDER}/services/{service}.sock"}],
        "transport": transport,
        "headers": {"request": {"set": known, "delete": ["Forwarded"]}},
        "load_balancing": {
            "try_duration": f"{HOLD_S}s",
            "try_interval": "100ms",
            "retry_match": [_REPEATABLE],
        },
        "stream_close_delay": "720h",  # a new configuration would end all WebSockets
    }


def _tls(proxy: Proxy, issued: Sequence[str], brought: Mapping[str, KeyPair]) -> Json:
    acme = {
        "ca": proxy.authority,
        "email": proxy.email,
        "trusted_roots_pem_files": [f"{PROXY_FOLDER}/services/{PROXY_ROOT}"]
        if proxy.authority_root
        else None,
    }
    policies: list[Json] = [
        {"issuers": [{"module": "acme", **{key: acme[key] for key in acme if acme[key]}}]}
    ]
    if private := [*filter(proxy.is_private, issued)]:  # Caddy's own 12 hours are too short for wrong clocks
        policies.insert(0, {"subjects": private, "issuers": [{"module": "internal", "lifetime": "90d"}]})
    certificates = {
        "automate": issued,
        "load_pem": [{"certificate": chain, "key": key} for chain, key in _pairs(brought)],
    }
    return {
        "certificates": {name: items for name, items in certificates.items() if items},
        "automation": {"policies": policies},
    }
