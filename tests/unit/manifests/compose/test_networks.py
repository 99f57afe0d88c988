"""The names that the networks of a Compose file give to its services, and ``x-proxy_protocol``."""

from __future__ import annotations

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.model.workload import MOST_NAMES
from swarmlet.workloads.containers.separate_networks import list_names
from tests.unit.manifests.compose.test_to_deploy_file import one, read_all

PROXY = "proxy: {external: true}"
IN_PROXY = ("proxy/web", "proxy/shop-web-1")


@pytest.mark.parametrize(
    ("service", "networks", "names"),
    [
        ("networks: [proxy]", PROXY, IN_PROXY),
        ("networks: [front]", "front: {external: true, name: proxy}", IN_PROXY),
        ("networks: [front]", "front: {external: {name: proxy}}", IN_PROXY),
        ("networks: [front]", "front: {name: '${NET:-proxy}'}", IN_PROXY),
        ("", "default: {external: true, name: proxy}", IN_PROXY),
        (
            "container_name: front, networks: {proxy: {aliases: [www, web, 'a b']}, back: {aliases: [own]}}",
            f"{PROXY}, back: {{}}",
            ("proxy/web", "proxy/front", "proxy/www", "proxy/shop-web-1"),
        ),
        (
            "networks: [a, b]",
            "a: {name: proxy, external: true}, b: {name: back}",
            (*IN_PROXY, "back/web", "back/shop-web-1"),
        ),
        ("networks: [proxy]", "proxy: {external: false}", UNSET),
        ("networks: [back]", f"{PROXY}, back: {{}}", UNSET),
        ("network_mode: host", "default: {external: true, name: proxy}", UNSET),
        ("network_mode: none", "default: {external: true, name: proxy}", UNSET),
    ],
)
def test_a_network_that_other_projects_can_join_gives_a_service_its_names_there(
    service, networks, names
) -> None:
    workloads, _, wrong = read_all(f"services: {{web: {{image: web, {service}}}}}\nnetworks: {{{networks}}}")
    assert (workloads["web"].names, wrong) == (names, [])


def test_only_an_alias_is_limited_to_its_network() -> None:
    workloads, _, _ = read_all("""
services:
  web: {image: a, container_name: front, networks: {a: {aliases: [web, front, site, linked]}, b: }}
  db: {image: a, links: ["web:linked"], networks: [b]}
networks: {a: , b: {internal: true}}
""")
    together = workloads["web"].together
    names = {network.name: {*list_names(together, network)} for network in together.networks}
    assert (names["a"] - names["b"], names["b"]) == ({"site"}, {"web", "front", "linked"})


def test_aliases_beyond_the_limit_of_names_do_not_refuse_the_file() -> None:
    aliases = [f"n{number}" for number in range(MOST_NAMES)]
    service = f"web: {{image: web, networks: {{proxy: {{aliases: {aliases}}}}}}}"
    workloads, _, wrong = read_all(f"x-together: false\nservices: {{{service}}}\nnetworks: {{{PROXY}}}")
    assert (len(workloads["web"].names), wrong) == (MOST_NAMES, [])


def test_services_that_are_spread_keep_the_names_that_docker_gives_them() -> None:
    workloads, _, wrong = read_all("""
x-together: false
services:
  web: {image: web, links: ["cash_desk:till"]}
  cash_desk: {image: desk, container_name: desk, networks: {default: {aliases: [pay]}}}
  no_net: {image: job, network_mode: none}
""")
    assert (wrong, {request.together for request in workloads.values()}) == ([], {UNSET})
    assert sorted(workloads["cash-desk"].names) == ["cash_desk", "desk", "pay", "till"]
    assert workloads["web"].names is workloads["no-net"].names is UNSET


def test_an_alias_with_a_slash_takes_no_name_in_other_applications() -> None:
    service = "web: {image: web, container_name: /front, networks: {default: {aliases: [proxy/db]}}}"
    workloads, _, wrong = read_all(f"x-together: false\nservices: {{{service}}}")
    assert (workloads["web"].names, wrong) == (UNSET, [])


PORTS = 'ports: ["8080:80", "127.0.0.1:8081:80", "80:80/udp", {target: 443, published: 8443}, "53:53/udp"]'


@pytest.mark.parametrize(
    ("value", "published"),
    [("[80]", {8080, 8081}), ("443", {8443}), ("['80', '${TLS:-443}']", {8080, 8081, 8443}), ("[]", set())],
)
def test_proxy_protocol_is_for_each_published_tcp_port_that_leads_to_a_named_port(value, published) -> None:
    ports = one(f"{PORTS}, x-proxy_protocol: {value}").ports
    assert {port.publish for port in ports if port.proxy_protocol} == published
    assert tuple(replace(port, proxy_protocol=UNSET) for port in ports) == one(PORTS).ports


@pytest.mark.parametrize(
    ("ports", "value"),
    [
        *((PORTS, value) for value in ("8080", "53", "true", "[http]", "{80: true}", "[[80]]")),
        ("expose: [80]", "80"),
    ],
)
def test_proxy_protocol_for_anything_else_is_refused(ports, value) -> None:
    _, _, (wrong,) = read_all(f"services: {{web: {{image: web, {ports}, x-proxy_protocol: {value}}}}}")
    assert "services.web.x-proxy_protocol" in wrong
    assert "the value must be a TCP port of the container that is listed in  ports," in wrong
