"""Services get domains from ``x-domain`` and from labels for other proxies, which never refuse a file."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from typing import Any

import msgspec
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from swarmlet.manifests import body
from swarmlet.manifests.bundle import Bundle
from swarmlet.manifests.domains import domain_of
from swarmlet.manifests.validation import workload_spec
from swarmlet.model.network_spec import Domain
from swarmlet.model.requests import DeployRequest
from tests.unit.manifests.test_loader import loaded

SOCKET = "/var/run/docker.sock:/var/run/docker.sock:ro"
HOST = "Host(`a.de`)"
ADMIN = f"{HOST} && PathPrefix(`/admin`)"
PORT = "services.s.loadbalancer.server.port"
TO_HTTPS = "middlewares.tls.redirectscheme.scheme=https"
LAN = "middlewares.lan.ipallowlist.sourcerange=10.0.0.0/8, ::1"


def traefik(*labels: str, **keys: Any) -> dict[str, Any]:
    return {"labels": [f"traefik.http.{label}" for label in labels], **keys}


def router(rule: str = HOST, *labels: str, **keys: Any) -> dict[str, Any]:
    return traefik(f"routers.r.rule={rule}", *labels, **keys)


def nginx(**variables: str) -> dict[str, Any]:
    return {"environment": {f"VIRTUAL_{name.upper()}": text for name, text in variables.items()}}


def caddy(site: str, proxy: str = "{{upstreams 80}}", **more: str) -> dict[str, Any]:
    directives = {f"caddy.{name}": text for name, text in {"reverse_proxy": proxy, **more}.items()}
    return {"labels": {"caddy": site, **directives}}


def bundle_of(**services: dict[str, Any]) -> Bundle:
    file = {"services": {name: {"image": "app", **keys} for name, keys in services.items()}}
    return loaded(json.dumps(file), {".env": "NAME=a.de", "vars": "VIRTUAL_HOST=a.de"})


def shown(domain: Domain) -> str:
    words = (f"{domain.name}{f':{domain.port}' if domain.port else ''}{domain.path}", "exact" * domain.exact)
    return " ".join(filter(None, (*words, domain.upstream * (domain.upstream != "http"), *domain.visitors)))


def deployed(**services: dict[str, Any]) -> tuple[dict[str, list[str]], str]:
    """Return the domains of each workload and all warnings, after the coordinator's own checks."""
    bundle = bundle_of(**services)
    assert bundle.faults == []
    request = body.read(DeployRequest, msgspec.json.encode(bundle.requests[0]))
    specs = [workload_spec(workload, "0" * 16, request.app) for workload in request.workloads]
    return {spec.name: [*map(shown, spec.domains or ())] for spec in specs}, "\n".join(bundle.warnings)


@pytest.mark.parametrize(
    ("service", "domains"),
    [
        ({"x-domain": "${NAME}"}, ["a.de/"]),
        ({"x-domain": "${OTHER:-}"}, []),
        ({"x-domains": ["a.de", {"name": "b.de", "port": 1}], "expose": [80]}, ["a.de:80/", "b.de:1/"]),
        ({"x-domain": "a.de", "expose": ["53/udp", 80], "ports": ["127.0.0.1:81:80"]}, ["a.de:80/"]),
        ({"x-domain": "a.de", "ports": [{"target": 80}]}, ["a.de:80/"]),
        (router(**{"x-domain": "b.de"}), ["b.de/"]),
        (router(HOST, "routers.r.middlewares=auth", **{"x-domain": []}), []),
        (router("Host(`${NAME}`)", "routers.r.entrypoints=web", "routers.r.tls.certresolver=le"), ["a.de/"]),
        (router('Host(`A.de`, "b.de") || Host(`c.de`)', expose=[80]), ["a.de:80/", "b.de:80/", "c.de:80/"]),
        (router("(Host(`a.de`)||Host(`b.de`)) && PathPrefix(`/x/`)"), ["a.de/x", "b.de/x"]),
        (router("Host(`a.de`) || Path(`/x/`) && Host(`b.de`)"), ["a.de/", "b.de/x/ exact"]),
        (
            router(HOST, f"{PORT}=81", "services.s.loadBalancer.server.scheme=h2c", expose=[1, 2]),
            ["a.de:81/ h2c"],
        ),
        (
            router(HOST, "routers.r.service=s@docker", f"{PORT}=81", f"{PORT.replace('.s.', '.t.')}=82"),
            ["a.de:81/"],
        ),
        (router(HOST, "routers.r.middlewares=tls", TO_HTTPS, f"routers.s.rule={HOST}"), ["a.de/"]),
        (router(HOST, "routers.r.middlewares=tls@docker", TO_HTTPS), ["a.de/"]),
        (
            router(
                HOST,
                "routers.r.middlewares=tls",
                f"routers.s.rule={HOST}",
                "routers.s.middlewares=lan",
                LAN,
                TO_HTTPS,
            ),
            ["a.de/ 10.0.0.0/8 ::1"],
        ),
        ({"deploy": router()}, ["a.de/"]),
        ({"labels": {"traefik.enable": False, "traefik.http.routers.r.rule": HOST}}, []),
        (
            nginx(host="a.de, b.de", port="81", proto="https", path="/x/"),
            ["a.de:81/x https", "b.de:81/x https"],
        ),
        (nginx(host="a.de") | {"expose": [80, 443]}, ["a.de:80/"]),
        (nginx(host=""), []),
        ({"env_file": "vars"}, ["a.de/"]),
        (caddy("a.de, https://b.de", tls="internal"), ["a.de:80/", "b.de:80/"]),
        (caddy("a.de", "/x/* {{ upstreams https 8443 }}"), ["a.de:8443/x https"]),
        ({"labels": {"caddy_1": "a.de", "caddy_1.reverse_proxy": "{{upstreams}}"}}, ["a.de:80/"]),
    ],
)
def test_a_service_gets_its_domains_without_a_warning(service: dict, domains: list[str]) -> None:
    assert deployed(web=service) == ({"web": domains}, "")


def test_only_domains_of_labels_are_implied() -> None:
    own, labelled = bundle_of(own={"x-domain": "b.de"}, labelled=router()).requests[0].workloads
    assert (own.domains, labelled.domains) == ((Domain("b.de"),), (Domain("a.de", implied=True),))


@pytest.mark.parametrize(
    ("service", "said"),
    [
        ({"x-domain": "a_b"}, "is not a domain"),
        ({"x-domain": {"name": "a.de", "implied": True}}, "unknown field"),
        ({"x-domain": "a.de", "x-domains": "b.de"}, "mean the same"),
        ({"x-domain": "a.de", "expose": [80], "ports": ["22:22"]}, "has several ports (22, 80)"),
        ({"x-domain": "a.de", "ports": ["80-81:80-81"]}, "has several ports (80, 81)"),
        ({"x-domain": "a.de", "deploy": {"mode": "replicated-job"}}, "only a service can have a domain"),
        ({"x-domain": "a.de", "network_mode": "service:vpn"}, "put the domain on vpn"),
    ],
)
def test_a_faulty_x_domain_is_refused_at_its_key(service: dict, said: str) -> None:
    (fault,) = bundle_of(web=service, vpn={}).faults
    assert fault.path.startswith("services.web.x-domain")
    assert said in fault.text


def test_a_certificate_may_be_a_secret_of_the_file() -> None:
    text = "services: {web: {image: web, x-domain: {name: a.de, certificate: pem, key: of-cluster}}}\n"
    bundle = loaded(text + "secrets: {pem: {file: pem}}", {"pem": "PEM"})
    assert bundle.requests[0].workloads[0].domains == (
        Domain("a.de", certificate="shop.pem", key="of-cluster"),
    )
    assert bundle.secrets == {"shop.pem": b"PEM"}


@pytest.mark.parametrize(
    ("service", "said"),
    [
        (
            router(HOST, "routers.r.middlewares=auth", "middlewares.auth.basicauth.users=a:b"),
            "middleware auth",
        ),
        (router(HOST, "routers.r.middlewares=tls@file", TO_HTTPS), "middleware tls@file"),
        (router(HOST, "routers.r.middlewares="), "middleware without a name"),
        (
            router(HOST, "routers.r.middlewares=tls", TO_HTTPS, "middlewares.tls.basicauth.users=a"),
            "middleware tls",
        ),
        (
            router(HOST, "routers.r.middlewares=lan", LAN, "middlewares.lan.ipallowlist.ipstrategy.depth=1"),
            "lan",
        ),
        (router(HOST, "routers.r.middlewares=lan,l2", LAN, LAN.replace(".lan.", ".l2.")), "middleware l2"),
        (
            router(HOST, "routers.r.middlewares=lan", f"{LAN},nobody"),
            "which is not an IP address or a network",
        ),
        (router(HOST, "routers.r.middlewares=lan", LAN + ",::2" * 70), "at most 64 entries"),
        (router(HOST, "routers.r.middlewares[0]=auth"), "the router option"),
        (router(label_file="more"), "label_file"),
        *(
            (router(rule), "only rules of Host()")
            for rule in (
                f"{HOST} && ClientIP(`10.0.0.1`)",
                f"{HOST} && !Path(`/x`)",
                f"{HOST} || PathPrefix(`/x`)",
                f"{HOST} && Path(`/{{id}}`)",
                f"{ADMIN} && Path(`/b`)",
                "HostRegexp(`.+`)",
                "Host(a.de)",
                f"({HOST}",
                f"{HOST})",
                "Host(`a.de)",
                "(" * 2000,
            )
        ),
        (traefik("routers.r.tls=true"), "the router has no rule"),
        (router("Host(`a.${OTHER:-}`)"), "ends with a dot"),
        (router("Host(`a.de`, `10.0.0.1`)"), "is not a domain"),
        (router("Host(`*.a.de`)"), "wildcard certificates cannot be requested automatically"),
        (router(f"{HOST} && Path(`/a b`)"), "not a plain path"),
        (router(HOST, f"{PORT}=http"), "'http' is not a port"),
        (router(HOST, "services.s.loadbalancer.server.scheme=ftp"), "the scheme 'ftp'"),
        (
            router(HOST, "services.s.loadbalancer.server.url=http://b"),
            "only a Traefik service that forwards to a port",
        ),
        (router(HOST, f"{PORT}=1", f"{PORT.replace('.s.', '.t.')}=2"), "several Traefik services"),
        (router(HOST, "routers.r.service=s@file"), "the Traefik service s@file"),
        (router(HOST, "routers.r.service=api@internal"), "an internal service of Traefik"),
        (router(expose=[80, 81]), "the route does not specify which of the ports 80, 81 to use"),
        (router(restart="no"), "only a service can have a domain"),
        (router(network_mode="none"), "cannot be combined with network: none"),
        (router(network_mode="service:vpn"), "put the domain on vpn"),
        (
            router(HOST, f"routers.s.rule={HOST}", "routers.s.middlewares=lan", LAN),
            "with other allowed addresses",
        ),
        (nginx(host=",".join(f"a{n}.de" for n in range(65))), "can have at most 64 domains"),
        (nginx(host=",".join(f"a{n}.de" for n in range(600))), "more than 512 routes"),
        (nginx(host="~^a"), "wildcard and regex hosts are not supported"),
        (nginx(host="a.de", proto="fastcgi"), "VIRTUAL_PROTO"),
        (nginx(host="a.de", path="/x/", dest="/"), "VIRTUAL_DEST"),
        ({"environment": ["VIRTUAL_HOST=a.de", "NETWORK_ACCESS=internal"]}, "NETWORK_ACCESS"),
        (caddy("a.de", basic_auth="x"), "directive basic_auth"),
        (caddy("a.de:8443"), "not a plain host name"),
        (caddy("a.de", "other:80"), "such as {{upstreams 80}}"),
        ({"labels": ["traefik.frontend.rule=Host:a.de"]}, "a proxy cannot discover"),
        ({"labels": ["traefik.tcp.routers.r.rule=HostSNI(`*`)"]}, "a proxy cannot discover"),
    ],
)
def test_what_no_domain_can_keep_gives_none_and_a_warning(service: dict, said: str) -> None:
    domains, warnings = deployed(web=service, vpn={})
    assert domains["web"] == []
    assert said in warnings
    assert "x-domain" in warnings


def guard(rule: str, *labels: str, **keys: Any) -> dict[str, Any]:
    return traefik(f"routers.g.rule={rule}", "routers.g.middlewares=auth", *labels, **keys)


@pytest.mark.parametrize(
    ("guarded", "rule", "is_served"),
    [
        (guard(ADMIN), HOST, False),
        (guard(HOST), HOST, False),
        (guard("Host(`A.de.`) && Path(`/admin/x`)"), ADMIN, False),
        (guard("PathPrefix(`/admin`)"), HOST, False),
        (guard(f"{HOST} && PathRegexp(`^/a`)"), HOST, False),
        (guard("nonsense"), HOST, False),
        (guard(HOST, "routers.g.priority=1000"), ADMIN, False),
        (guard(ADMIN, **{"x-domain": []}), HOST, False),
        (router(ADMIN, "routers.r.middlewares=lan", LAN, expose=[1, 2]), HOST, False),
        (router(HOST, "routers.r.middlewares=lan", "routers.r.priority=99", LAN), ADMIN, False),
        (caddy("a.de", basic_auth="x"), ADMIN, False),
        (guard(HOST), ADMIN, True),
        (guard(ADMIN), f"{HOST} && PathPrefix(`/ad`)", True),
        (guard(ADMIN), "Host(`b.de`)", True),
        (guard(ADMIN, **{"x-domain": "a.de/admin"}), HOST, True),
        (guard("PathPrefix(`/api`)", "routers.g.service=api@internal"), HOST, True),
        (router(ADMIN, expose=[1, 2]), HOST, True),
    ],
)
def test_no_domain_serves_what_a_dropped_router_guarded(guarded: dict, rule: str, is_served: bool) -> None:
    domains, warnings = deployed(admin=guarded, web=traefik(f"routers.open.rule={rule}"))
    assert (bool(domains["web"]), "without the protection of" in warnings) == (is_served, not is_served)


def test_a_redirect_serves_no_more_than_the_router_for_https() -> None:
    web = router(HOST, "routers.r.middlewares=tls", TO_HTTPS, f"routers.s.rule={ADMIN}")
    domains, warnings = deployed(web=web)
    assert (domains, "the route only redirects to HTTPS" in warnings) == ({"web": ["a.de/admin"]}, True)


def test_a_list_of_addresses_for_a_path_is_refused_because_of_longer_names() -> None:
    bundle = bundle_of(web=router(), admin=router(ADMIN, "routers.r.middlewares=lan", LAN))
    domains = {one.name: [*map(shown, one.domains or ())] for one in bundle.requests[0].workloads}
    assert domains == {"web": ["a.de/"], "admin": ["a.de/admin 10.0.0.0/8 ::1"]}
    assert "/admin.php" in bundle.faults[0].text
    assert bundle.droppable.keys == ["labels"]


def test_a_router_leads_to_the_service_that_it_names() -> None:
    services = {"web": router(HOST, "routers.r.service=s"), "api": traefik(f"{PORT}=81")}
    assert deployed(**services) == ({"web": [], "api": ["a.de:81/"]}, "")


def test_one_name_leads_to_one_service() -> None:
    assert deployed(web=router(), api=nginx(host="a.de"))[0] == {"web": [], "api": []}
    assert deployed(web=router(), api={"x-domain": "A.de"})[0] == {"web": [], "api": ["a.de/"]}


@pytest.mark.parametrize(
    ("proxy", "web"),
    [
        ({"image": "traefik", "command": ["--entryPoints.web.http.middlewares=auth@file"]}, router()),
        ({"image": "traefik", "environment": ["TRAEFIK_ENTRYPOINTS_WEB_HTTP_MIDDLEWARES=auth"]}, router()),
        ({"image": "traefik", "command": "--providers.docker.exposedByDefault=false"}, router()),
        ({"image": "nginxproxy/nginx-proxy", "volumes": ["keys:/etc/nginx/htpasswd"]}, nginx(host="a.de")),
    ],
)
def test_settings_of_the_proxy_that_keep_visitors_out_give_no_domain(proxy: dict, web: dict) -> None:
    domains, warnings = deployed(proxy=proxy, web=web)
    assert (domains["web"], "x-domain" in warnings) == ([], True)


@pytest.mark.parametrize("image", ["traefik:v3", "jwilder/nginx-proxy", "a/caddy-docker-proxy@sha256:00"])
@pytest.mark.parametrize("web", [router(HOST, "routers.r.middlewares=tls"), {"x-domain": "a.de"}])
def test_a_proxy_with_the_socket_is_left_out_and_nothing_waits_for_it(image: str, web: dict) -> None:
    domains, warnings = deployed(
        proxy=traefik(TO_HTTPS, image=image, volumes=[SOCKET], ports=["80:80"], privileged=True),
        acme={"image": "nginxproxy/acme-companion", "volumes_from": ["proxy"]},
        web={**web, "depends_on": {"proxy": {"restart": True}}, "links": ["proxy:door"]},
    )
    assert domains == {"web": ["a.de/"]}
    assert "is not deployed" in warnings


@pytest.mark.parametrize("web", [{}, guard(HOST), router(volumes_from=["proxy"])])
def test_a_proxy_that_nothing_replaces_is_refused_for_its_socket(web: dict) -> None:
    faults = bundle_of(proxy={"image": "traefik", "volumes": [SOCKET]}, web=web).faults
    assert "the container engine's socket" in faults[0].text


def test_a_workload_of_the_largest_size_still_deploys() -> None:
    web = nginx(host=",".join(f"a{n}.de" for n in range(64)), path="/" + "a" * 500)
    assert len(deployed(web={**web, "command": ["a" * 50_000]})[0]["web"]) == 64


_WORDS = [
    HOST,
    ADMIN,
    "Host(`*.b.local`)",
    "Path(`/x/`)",
    "Host(",
    "`",
    *"()!,/*: ü",
    "&&",
    "||",
    "a.de",
    "80",
    "0",
    "s",
    "tls",
    "lan",
    "https",
    "::1",
    "{{upstreams 80}}",
]
_TEXTS = st.lists(st.sampled_from(_WORDS), max_size=6).map("".join) | st.text("a.`(/ü\n{", max_size=9)
_LABELS = [
    *(
        f"traefik.http.routers.{name}.{key}"
        for name in "rs"
        for key in ("rule", "service", "middlewares", "priority")
    ),
    *(f"traefik.http.{label.partition('=')[0]}" for label in (PORT, LAN, TO_HTTPS, "routers.", "services.t")),
    "caddy",
    "caddy.reverse_proxy",
    "caddy_0",
]
_SERVICES = st.fixed_dictionaries(
    {
        "labels": st.dictionaries(
            st.sampled_from(_LABELS), _TEXTS | st.sampled_from([HOST, None, [], {"a": 1}])
        )
    },
    optional={
        "environment": st.dictionaries(
            st.sampled_from(["VIRTUAL_HOST", "VIRTUAL_PORT", "VIRTUAL_PATH"]), _TEXTS
        ),
        "expose": st.lists(st.sampled_from([80, 81]), min_size=1),
        "restart": st.sampled_from(["no", "always"]),
    },
)


@given(_SERVICES, _SERVICES)
def test_no_labels_refuse_a_file(first: dict, second: dict) -> None:
    deployed(first=first, second=second)


def seconds_of(read: Callable[[str], object], text: str) -> float:
    begin = time.process_time()
    read(text)
    return time.process_time() - begin


def as_short_form(text: str) -> object:
    try:
        return domain_of(text)
    except ValueError:
        return None


@settings(max_examples=10, deadline=None)
@given(st.lists(st.sampled_from([*_WORDS, '"', "a", "-", "."]), min_size=1, max_size=3).map("".join))
@example(f"{HOST}||")
@example("a.de,")
@example("/")
def test_a_long_text_takes_linear_time(piece: str) -> None:
    """A quadratic reader would take minutes for each text."""
    readers: list[Callable[[str], object]] = [
        as_short_form,
        lambda text: as_short_form(f"a.de/{text}x"),
        lambda text: deployed(web=router(text, f"routers.r.middlewares={text}", f"{LAN}{text}")),
        lambda text: deployed(web=caddy(text, text)),
        lambda text: deployed(web={"labels": {"caddy": "a.de"}} | nginx(host=text[:50_000])),
    ]
    text = (piece * 150_000)[:150_000].replace("ü", "u")
    assert max(seconds_of(read, text) for read in readers) < 2
    assert seconds_of(as_short_form, piece * 150_000) < 2


def own_traefik(*command: str, **keys: Any) -> dict[str, Any]:
    return {"image": "traefik:v3", "command": [*command], **keys}


@pytest.mark.parametrize(
    ("labels", "proxy", "guard"),
    [
        (["routers.r.entrypoints=vpn"], None, "the entry point vpn"),
        (["routers.r.entrypoints=vpn,websecure"], None, ""),
        (["routers.r.entrypoints=edge"], own_traefik("--entrypoints.edge.address=:443"), ""),
        (
            ["routers.r.entrypoints=web"],
            own_traefik("--entrypoints.web.address=10.8.0.1:80"),
            "the entry point web",
        ),
        (
            ["routers.r.tls.options=client-certificates@file"],
            None,
            "the TLS configuration client-certificates@file",
        ),
        (["routers.r.tls.options=default"], None, ""),
        (
            [],
            own_traefik("--entrypoints.websecure.http.tls.options=mtls@file"),
            "the TLS configuration mtls@file",
        ),
        ([], own_traefik(ports=["127.0.0.1:80:80", "100.64.0.7:443:443"]), "the address 127.0.0.1 of proxy"),
        ([], own_traefik(ports=["127.0.0.1:8080:8080", "443:443"]), ""),
        (
            [],
            own_traefik(volumes=["./vars:/etc/traefik/traefik.yml:ro"]),
            "/etc/traefik/traefik.yml of proxy",
        ),
        ([], own_traefik(volumes=["certificates:/letsencrypt"]), ""),
    ],
)
def test_a_route_that_traefik_may_keep_from_some_clients_gives_no_domain(labels, proxy, guard) -> None:
    domains, warnings = deployed(web=router(HOST, *labels), **({"proxy": proxy} if proxy else {}))
    assert domains["web"] == ([] if guard else ["a.de/"])
    assert (f"{guard} is not supported, and may be the route's only protection" in warnings) is bool(guard)


@pytest.mark.parametrize(
    ("public", "expected"),
    [(True, {80, 53}), ("${OPEN:-yes}", {80, 53}), ([53], {53}), (80, {80}), (False, set()), (None, set())],
)
def test_x_public_opens_all_ports_of_a_service_or_those_that_it_lists(public, expected) -> None:
    bundle = bundle_of(web={"ports": ["8000:80", "53:53/udp"], "x-public": public, "x-proxy_protocol": [80]})
    (web,) = bundle.requests[0].workloads
    assert {port.port for port in web.ports if port.visitors == ("anyone",)} == expected
    assert [bool(port.proxy_protocol) for port in web.ports] == [True, False]


@pytest.mark.parametrize("public", [[8000], "everyone", {"port": 80}])
def test_x_public_refuses_what_is_no_port_of_the_container(public) -> None:
    (fault,) = bundle_of(web={"ports": ["8000:80"], "x-public": public}).faults
    assert "must be true, or a port of the container" in fault.text
