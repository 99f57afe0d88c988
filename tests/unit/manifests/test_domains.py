"""Domains in deploy files, in options and in requests: how they are written, and what contradicts them."""

from __future__ import annotations

import json
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.cli.admin.workloads.run_request import build_request
from swarmlet.cli.cluster import build
from swarmlet.cli.parser import parse
from swarmlet.client.swarm import _workload_fields
from swarmlet.errors import SwarmletError
from swarmlet.manifests import body
from swarmlet.manifests.domains import domain_of, meant_local_name
from swarmlet.manifests.validation import workload_spec
from swarmlet.model.network_spec import Domain, Upstream
from swarmlet.model.spec import Mode
from swarmlet.model.workload_requests import SubmitRequest
from tests.unit.manifests.test_fields import asked, told

SHOP = "shop.example.com"


def file(fields: str) -> str:
    return f"app: shop\nworkloads: {{web: {{{fields}}}}}"


@pytest.mark.parametrize(
    ("text", "domain"),
    [
        (SHOP, Domain(SHOP)),
        (" HTTPS://Shop.Example.COM./ ", Domain(SHOP)),
        (f"{SHOP}/Admin/", Domain(SHOP, "/Admin")),
        (f"{SHOP}:9000/admin/a:b", Domain(SHOP, "/admin/a:b", port=9000)),
        ("*.shop.local", Domain("*.shop.local")),
        ("BÜCHER.example", Domain("xn--bcher-kva.example")),
        ("bu\u0308cher.example", Domain("xn--bcher-kva.example")),
        ("straße.de", Domain("xn--strae-oqa.de")),
        ("例え\u3002jp", Domain("xn--r8jz45g.jp")),
    ],
)
def test_a_domain_is_read_as_people_write_it(text: str, domain: Domain) -> None:
    assert domain_of(text) == domain


@pytest.mark.parametrize(
    ("text", "said"),
    [
        *((text, "is not a domain") for text in ("", "/a", "a..b", "a_b.c", "a.*.c", "a\u200b.de", "ü" * 64)),
        *((f"{SHOP}:{port}", "must have a port from 1") for port in ("", "0", "65536", "http", "80:80", "²")),
        *((f"{SHOP}/{path}", "not a plain path") for path in ("a/*", "?a=1", "a b", "{a}", "a" * 512)),
        *((text, "is an IP address") for text in ("10.0.0.1", "10.0.0.1:80", "[::1]:80")),
    ],
)
def test_what_is_no_domain_is_refused_with_the_reason(text: str, said: str) -> None:
    with pytest.raises(ValueError, match=said):
        domain_of(text)


@given(st.text() | st.lists(st.sampled_from([*"a.:/*-ü1 \ud800", "https://", SHOP])).map("".join))
def test_any_text_is_refused_or_a_domain_that_the_api_takes(text: str) -> None:
    try:
        domain = domain_of(text)
    except UnicodeError:
        raise
    except ValueError:
        return
    assert body.read(Domain, msgspec.json.encode(domain)) == domain


@pytest.mark.parametrize(
    ("fields", "domains"),
    [
        (f"domain: {SHOP}", [Domain(SHOP)]),
        (f"domains: {SHOP}", [Domain(SHOP)]),
        ("domain: []", []),
        (
            "domain: [a.local, {name: 'https://B.local:81/x/'}]",
            [Domain("a.local"), Domain("b.local", "/x", port=81)],
        ),
        ("domain: {name: a.local, path: x/}", [Domain("a.local", "/x")]),
        ("domain: {name: a.local, path: /x/, exact: yes}", [Domain("a.local", "/x/", exact=True)]),
        ("domain: {name: a.local/x/, exact: true}", [Domain("a.local", "/x/", exact=True)]),
        (
            "domain: {name: a.local, from: '10.0.0.0/8, ::1'}",
            [Domain("a.local", visitors=("10.0.0.0/8", "::1"))],
        ),
        (
            "domain: {name: '*.a.de', certificate: c, key: k, upstream: H2C}",
            [Domain("*.a.de", certificate="c", key="k", upstream=Upstream.H2C)],
        ),
        ("domain: a.local, ports: ['81:80', '82:80', '53:53/udp']", [Domain("a.local", port=80)]),
        ("domain: a.local, port: 90, ports: ['80:80', '81:81']", [Domain("a.local")]),
        ("domain: 'a.local:90', ports: ['80:80']", [Domain("a.local", port=90)]),
    ],
)
def test_a_file_has_a_text_a_map_or_a_list(fields: str, domains: list[Domain]) -> None:
    (web,) = asked(file(f"image: web, {fields}")).workloads
    assert web.domains == tuple(domains)


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        ("domain: a.local, domains: b.local", "domains: domain and domains mean the same"),
        ("domian: a.local", "did you mean domain?"),
        ("domain: null", "domain: the value must be a name"),
        ("domain: [[a.local]]", "domain[0]: the value must be a name"),
        ("domain: {path: /a}", "domain: the value must be a name"),
        ("domain: [a.local, a_b]", "domain[1]: 'a_b' is not a domain"),
        ("domain: {name: a.local, implied: true}", "domain.implied: unknown field"),
        ("domain: {name: 'a.local:80', port: 81}", "the domain name already includes a port"),
        ("domain: {name: a.local, port: 0}", "domain.port: the value must be a whole number from 1"),
        (
            "domain: {name: a.local, path: [a]}",
            "domain.path: expected a single value, but found a list",
        ),
        ("domain: {name: a.local, from: ''}", "domain.from: the from list of a.local has ''"),
        ("domain: {name: a.local, from: null}", "domain.from: the value must be a list"),
        ("domain: [a.local, A.local/]", "domain[1]: domains lists a.local twice"),
        (
            "domain: a.local, ports: ['80:80', '81:81']",
            "needs  port,  because the container has several ports (80, 81)",
        ),
        ("domain: a.local, schedule: '@daily'", "domain: only a service can have a domain"),
        ("proxy: {}", "proxy: unknown field"),
    ],
)
def test_a_fault_of_a_domain_is_told_once_where_it_is(fields: str, said: str) -> None:
    (fault,) = told(file(f"image: web, {fields}"))
    assert said in fault


def refusal(domain: dict[str, Any], **fields: Any) -> str:
    """Return what the coordinator says to a request with one domain; empty if it takes it."""
    program = {"kind": "process"} if "command" in fields else {"kind": "container", "image": "web"}
    sent = {"name": "web", "mode": "service", **program, **fields, "domains": [{"name": SHOP, **domain}]}
    try:
        workload_spec(
            body.read(SubmitRequest, json.dumps(sent).encode()), "0" * 16, "a" * ("together" in sent)
        )
    except SwarmletError as error:
        return error.what
    return ""


@pytest.mark.parametrize(
    ("domain", "fields", "said"),
    [
        *(
            ({"from": [text]}, {}, "which is not an IP address or a network")
            for text in ("lan", "10.0.0.0/33", "10.0.0.0/", "10.0.0.0/255.0.0.0", "fe80::1%eth0", "::/129")
        ),
        ({"visitors": []}, {}, "there is no field 'visitors'"),
        ({"key": "k"}, {}, "a key without a certificate"),
        ({"name": "*.example.com"}, {}, "wildcard certificates cannot be requested automatically"),
        ({"name": "*.notlocal"}, {}, "wildcard certificates cannot be requested automatically"),
        ({}, {"mode": "batch"}, "only a service can have a domain"),
        ({}, {"mode": None}, "only a service can have a domain"),
        ({}, {"network": "none"}, "cannot be combined with network: none"),
        ({}, {"isolation": "strict"}, "cannot be combined with isolation: strict"),
        ({}, {"together": {"sidecar_of": "main"}}, "put the domain on main"),
        ({}, {"together": {"network_of": "vpn"}}, "put the domain on vpn"),
        ({"port": 81}, {"command": ["x"], "port": 80}, "the process listens on 80"),
        ({"port": 81}, {"command": ["x"]}, "the process listens on any free port"),
        ({}, {"ports": [{"port": 80}, {"port": 81}]}, "needs  port"),
    ],
)
def test_a_request_with_a_contradiction_is_refused(domain: dict, fields: dict, said: str) -> None:
    assert said in refusal(domain, **fields)


@pytest.mark.parametrize(
    ("domain", "fields"),
    [
        ({"from": ["10.1.2.3/8", "192.0.2.1", "2001:db8::/64"]}, {}),
        *(({"name": f"*.a.{end}"}, {}) for end in ("local", "home.arpa", "internal", "localhost")),
        ({}, {"mode": None, "restart": "always"}),
        ({}, {"mode": "daemon", "network": "host"}),
        ({"port": 80}, {"command": ["x"], "ports": [{"port": 80, "publish": 8080}]}),
    ],
)
def test_a_request_without_a_contradiction_is_taken(domain: dict, fields: dict) -> None:
    assert refusal(domain, **fields) == ""


def test_run_makes_a_service_with_each_domain() -> None:
    args, _ = parse(build(), ["run", "--domain", SHOP, "--domain", "A.local:90/x", "-p", "8080:80", "web"])
    request = build_request(args, ())
    assert request.domains == (Domain(SHOP, port=80), Domain("a.local", "/x", port=90))
    assert request.mode is Mode.SERVICE
    with pytest.raises(SwarmletError, match="--domain 'a_b' is not a domain"):
        parse(build(), ["run", "--domain", "a_b", "web"])


def test_the_library_makes_a_service_of_a_workload_with_a_domain() -> None:
    assert "mode" not in _workload_fields("serve", None, None, {"domain": SHOP})
    assert _workload_fields("serve", None, None, {"domain": None})["mode"] == "batch"


@pytest.mark.parametrize(
    ("endings", "meant"),
    [
        ("locl loacl lcoal lokal locall", "shop.local"),
        ("intenal internl", "shop.internal"),
        ("local lan land loan legal social locker locus lol intel international hospital host com", ""),
    ],
)
def test_a_misspelt_local_ending_gets_a_hint_and_a_public_one_none(endings: str, meant: str) -> None:
    assert {meant_local_name(f"shop.{ending}") for ending in endings.split()} == {meant}
