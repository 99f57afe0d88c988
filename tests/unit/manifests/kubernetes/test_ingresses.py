"""Ingresses become domains of the pods behind their Services, or say why not."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.manifests.kubernetes.names import key_of
from swarmlet.model.network_spec import Domain, Upstream
from tests.unit.manifests.kubernetes.objects import Object, converted, made, service, workload

HOST = "shop.example.com"
NGINX, TRAEFIK = "nginx.ingress.kubernetes.io/", "traefik.ingress.kubernetes.io/"
TO_WEB = "{service: {name: web, port: {number: 80}}}"
WEB = workload(container="ports: [{name: http, containerPort: 8080}]")
SERVICE = service("web", "{name: main, port: 80, targetPort: http}, {port: 53, protocol: UDP}")
SECRET = made("Secret", "tls", "stringData: {tls.crt: a, tls.key: b}")
PAIR: dict[str, Any] = {"certificate": "shop.tls.tls.crt", "key": "shop.tls.tls.key"}
PLAIN = Domain(HOST, port=8080)


def rule(path: str = "path: /, pathType: Prefix", host: str = HOST, backend: str = TO_WEB) -> str:
    return f"{{host: '{host}', http: {{paths: [{{backend: {backend}, {path}}}]}}}}"


def ingress(rules: str = rule(), spec: str = "", name: str = "web", notes: Any = ()) -> Object:
    manifest = made("Ingress", name, f"spec: {{rules: [{rules}], {spec}}}")
    manifest["metadata"]["annotations"] = dict(notes)
    return manifest | {"apiVersion": "networking.k8s.io/v1"}


def domains(*others: Object, pod: Object = WEB, **options: Any) -> list[Domain]:
    result = converted(pod, SERVICE, *others, **options)
    assert result.is_ready, result.refusals
    return [*(result.workloads[0].domains or ())]


@pytest.mark.parametrize(
    ("manifest", "expected"),
    [
        (ingress(spec="ingressClassName: nginx"), [PLAIN]),
        (ingress(rule("", "Shop.Example.com.", "{service: {name: web, port: {name: main}}}")), [PLAIN]),
        (ingress(rule("path: /a/, pathType: Prefix")), [Domain(HOST, "/a", port=8080)]),
        (ingress(rule("path: /a/, pathType: Exact")), [Domain(HOST, "/a/", exact=True, port=8080)]),
        (ingress(rule("path: /v1.0, pathType: ImplementationSpecific")), [Domain(HOST, "/v1.0", port=8080)]),
        (ingress(rule("path: /a"), f"defaultBackend: {TO_WEB}"), [PLAIN, Domain(HOST, "/a", port=8080)]),
        (ingress(spec=f"defaultBackend: {TO_WEB}"), [PLAIN]),
        (ingress("", f"defaultBackend: {TO_WEB}, tls: [hosts: [{HOST}]]"), [PLAIN]),
        (ingress(spec="tls: [secretName: tls]"), [Domain(HOST, port=8080, **PAIR)]),
        (
            ingress(spec="tls: [{secretName: tls, hosts: ['*.example.com']}]"),
            [Domain(HOST, port=8080, **PAIR)],
        ),
        (ingress(spec="tls: [{secretName: tls, hosts: [example.com]}]"), [PLAIN]),
        (ingress(spec="tls: [secretName: missing]"), [PLAIN]),
        (
            ingress(rule(host="*.example.com"), "tls: [secretName: tls]"),
            [Domain("*.example.com", port=8080, **PAIR)],
        ),
        (ingress(rule(host="*.shop.local")), [Domain("*.shop.local", port=8080)]),
        (
            ingress(notes={f"{NGINX}backend-protocol": "GRPC"}),
            [Domain(HOST, port=8080, upstream=Upstream.H2C)],
        ),
        (
            ingress(notes={f"{NGINX}whitelist-source-range": "10.0.0.0/8, ::1"}),
            [Domain(HOST, port=8080, visitors=("10.0.0.0/8", "::1"))],
        ),
        (
            ingress(
                notes={
                    "cert-manager.io/cluster-issuer": "a",
                    "kubernetes.io/ingress.class": "nginx",
                    "kubernetes.io/tls-acme": "true",
                    f"{NGINX}ssl-redirect": "true",
                    f"{TRAEFIK}router.entrypoints": "websecure",
                    "example.com/author": "ana",
                }
            ),
            [PLAIN],
        ),
    ],
)
def test_rules_become_domains_without_a_remark(manifest: Object, expected: list[Domain]) -> None:
    assert domains(manifest, SECRET) == expected
    result = converted(manifest, WEB, SERVICE, SECRET)
    assert (result.refusals, result.waits, result.warnings) == ((), (), ())


@pytest.mark.parametrize(
    ("manifest", "words"),
    [
        *(
            (ingress(notes={name: "x"}), "only protection")
            for name in (
                f"{NGINX}auth-url",
                f"{NGINX}auth-tls-secret",
                f"{NGINX}configuration-snippet",
                f"{TRAEFIK}router.middlewares",
                f"{TRAEFIK}router.tls.options",
                "konghq.com/plugins",
                "example.com/basic-auth",
            )
        ),
        (ingress(notes={f"{NGINX}denylist-source-range": "10.0.0.1"}), "one kind of address list"),
        (ingress(notes={"haproxy.org/allow-list": "10.0.0.1"}), "one kind of address list"),
        (ingress(notes={f"{NGINX}rewrite-target": "/"}), "does not rewrite paths"),
        (ingress(notes={f"{NGINX}use-regex": "true"}), "does not rewrite paths"),
        (ingress(notes={f"{TRAEFIK}router.pathmatcher": "PathRegexp"}), "does not rewrite paths"),
        (ingress(notes={f"{NGINX}allowlist-source-range": "10.0.0.0/33"}), "not an IP address"),
        (ingress(notes={f"{NGINX}allowlist-source-range": " ,"}), "1 to 64"),
        (ingress(notes={f"{NGINX}backend-protocol": "FCGI"}), "does not support the protocol"),
        (ingress(spec="ingressClassName: internal"), "the class internal may admit only some clients"),
        (ingress(spec="ingressClassName: nginx-private"), "may admit only some clients"),
        (ingress(notes={"kubernetes.io/ingress.class": "tailscale"}), "may admit only some clients"),
        (ingress(notes={f"{TRAEFIK}router.entrypoints": "vpn"}), "the entry point vpn"),
        (ingress(rule("path: '/a/(.+)'")), "is a pattern"),
        (ingress(rule("path: '/a b', pathType: Prefix")), "not a plain path"),
        (ingress(rule("path: a")), "begin with a slash"),
        (ingress(rule("pathType: Regex")), "unknown value"),
        (ingress(rule("pth: /a")), "did you mean path"),
        (ingress(rule(host="10.0.0.1")), "is not a domain"),
        (ingress(rule(host="*.example.com")), "wildcard certificates cannot be requested automatically"),
        (ingress(rule(backend="{}")), "backend: this field is required"),
        (ingress(rule(backend="{serviceName: web, servicePort: 80}")), "belongs to v1beta1"),
        (ingress(rule(backend="{service: {name: web, port: 80}}")), "the value must be a mapping"),
        (ingress(rule(backend="{service: {name: web}}")), "either the port's  number"),
        (ingress(rule(backend="{service: {name: web, port: {number: 70000}}}")), "1 to 65535"),
        (ingress(""), "spec.rules: this field is required"),
        (ingress(", ".join([rule()] * 257)), "split the Ingress"),
        (ingress() | {"apiVersion": "extensions/v1beta1"}, "write networking.k8s.io/v1"),
        (ingress() | {"apiVersion": "networking.k8s.io/v1beta1"}, "write networking.k8s.io/v1"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_refused_ingress_gives_no_domain_and_is_left_out_only_whole(manifest: Object, words: str) -> None:
    refusals = converted(manifest, WEB, SERVICE).refusals
    assert words in "\n".join(map(str, refusals))
    assert {remark.without for remark in refusals} == {"Ingress"}
    assert domains(manifest) == []
    assert converted(manifest, without=["Ingress"]).is_ready


@pytest.mark.parametrize(
    ("objects", "words", "count"),
    [
        ([ingress(rule(host=""))], "a host name is required", 0),
        ([ingress("", f"defaultBackend: {TO_WEB}")], "a host name is required", 0),
        ([ingress(rule(backend="{resource: {kind: Bucket, name: a}}"))], "only to pods", 0),
        ([ingress(rule(backend=TO_WEB.replace("web", "db")))], "the Service db does not exist", 0),
        ([ingress(rule(backend=TO_WEB.replace("80", "53")))], "no such TCP port", 0),
        ([ingress(), service("web", "{port: 80, targetPort: other}")], "has no port other", 0),
        ([ingress(), service("web", selects="db")], "the Service does not select any workload", 0),
        ([ingress(rule(host="*.example.com"), "tls: [secretName: tls]")], "create the Secret", 0),
        ([ingress(spec="tls: [secretName: a]"), made("Secret", "a", "stringData: {a: b}")], "tls.crt", 1),
        ([ingress(notes={f"{NGINX}proxy-body-size": "8m"})], "does not support this setting", 1),
        ([ingress(notes={f"{NGINX}canary": "true"})], "so this Ingress is ignored", 0),
        ([ingress(f"{rule()}, {rule()}")], f"also defines {HOST}", 1),
        ([ingress(name="a"), ingress(name="b")], "instead of Ingress b", 1),
        ([made("IngressClass", "nginx")], "serves every Ingress", 0),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_parts_without_effect_get_a_warning(objects: list[Object], words: str, count: int) -> None:
    result = converted(objects[0], WEB, SERVICE, *objects[1:])
    assert result.is_ready
    assert words in "\n".join(map(str, result.warnings))
    assert len(domains(*objects)) == count


def test_each_pod_that_runs_all_the_time_gets_the_domain_with_its_own_port() -> None:
    other = workload(kind="StatefulSet", container="ports: [{name: http, containerPort: 9000}]")
    assert domains(ingress(), pod=other) == [Domain(HOST, port=9000)]
    assert domains(ingress(), pod=WEB | {"kind": "Job"}) == []
    duo = workload()
    side = {"name": "side", "image": "a", "ports": [{"name": "http", "containerPort": 8080}]}
    duo["spec"]["template"]["spec"]["containers"].append(side)
    main, sidecar = converted(duo, SERVICE, ingress()).workloads
    assert (main.domains, bool(sidecar.domains)) == ((PLAIN,), False)
    assert main.env == converted(duo, SERVICE).workloads[0].env


def test_a_process_is_reached_at_its_first_port_alone() -> None:
    for ports, expected in (("", [Domain(HOST)]), ("{containerPort: 81}, {containerPort: 80}", [])):
        pod = workload(container=f"args: [a], ports: [{ports}]", pod="runtimeClassName: swarmlet-process")
        assert domains(ingress(), service("web"), pod=pod) == expected


def test_a_service_names_the_protocol_unless_the_ingress_does() -> None:
    by_port, by_note = service("web", "{port: 80, appProtocol: kubernetes.io/h2c}"), service("web")
    by_note["metadata"]["annotations"] = {f"{TRAEFIK}service.serversscheme": "https"}
    assert domains(ingress(), by_port)[0].upstream is Upstream.H2C
    assert domains(ingress(), by_note)[0].upstream is Upstream.HTTPS
    assert domains(ingress(notes={f"{NGINX}backend-protocol": "HTTP"}), by_note)[0].upstream is Upstream.HTTP


def test_ingresses_of_one_host_share_its_certificate_and_a_list_of_visitors_wins() -> None:
    guarded = ingress(name="z", notes={f"{NGINX}allowlist-source-range": "10.0.0.1"})
    assert domains(ingress(spec="tls: [secretName: tls]"), guarded, SECRET) == [
        Domain(HOST, port=8080, visitors=("10.0.0.1",), **PAIR)
    ]


def test_secrets_of_the_cluster_count_for_a_secret_that_is_there_or_hidden() -> None:
    secured, stored = ingress(spec="tls: [secretName: tls]"), {"stored_secrets": PAIR.values()}
    keys = made("Secret", "tls", "data: {tls.crt: '', tls.key: ''}")
    assert domains(secured, keys) == domains(secured, **stored) == [PLAIN]
    assert domains(secured, keys, **stored) == [Domain(HOST, port=8080, **PAIR)]
    assert domains(secured, may_lack_secrets=True, **stored) == [Domain(HOST, port=8080, **PAIR)]


def test_without_holds_for_the_ingress_that_was_deployed_with_it() -> None:
    key = key_of(ingress())
    assert domains(ingress(), without=["Ingress"]) == []
    assert domains(ingress(), own_without={key: ["Ingress"]}) == []
    assert domains(ingress(), without=["Ingress"], own_without={key: []}) == [PLAIN]


def test_too_many_domains_for_a_pod_are_refused_on_both_sides() -> None:
    many = ingress(", ".join(rule(f"path: /{number}") for number in range(65)))
    for result in (converted(many, WEB, SERVICE), converted(WEB, SERVICE, many)):
        assert "can have at most 64 Ingress hosts and paths" in result.refusals[0].text


_WORDS = "rules host http paths path pathType backend defaultBackend service name port number tls hosts"
_VALUES = st.recursive(
    st.sampled_from([None, True, 80, -1, "", "web", "/", HOST, "*.example.com", "Exact"]),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.sampled_from(_WORDS.split()), inner),
    max_leaves=8,
)


@given(st.data())
def test_no_value_in_an_ingress_makes_its_pod_fail(data: st.DataObject) -> None:
    manifest = ingress(spec=f"defaultBackend: {TO_WEB}, tls: [{{secretName: tls, hosts: [{HOST}]}}]")
    holder: Any = manifest
    name: Any = "spec"
    for _ in range(data.draw(st.integers(0, 9))):
        if isinstance(inner := holder[name], dict | list):
            holder, name = inner, data.draw(st.sampled_from([*inner])) if isinstance(inner, dict) else 0
    holder[name] = data.draw(_VALUES)
    assert converted(manifest, WEB, SERVICE, SECRET).is_ready or not domains(manifest, SECRET)
    domains(manifest, SECRET)
