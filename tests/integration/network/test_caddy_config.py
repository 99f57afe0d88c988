"""The real Caddy takes the configuration of odd domains, and routes by it. It has no network here."""

from __future__ import annotations

import contextlib
import http.client
import json
import socket
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from swarmlet.coordinator.domains.caddy_config import caddy_config
from swarmlet.coordinator.domains.certificates import key_pair
from swarmlet.coordinator.state.domains import Site, sites_of, with_closed
from swarmlet.model.network_spec import PROXY_FOLDER, Domain, Proxy, Upstream
from tests.fakes.network import service
from tests.integration.harness import eventually
from tests.integration.internet import caddy
from tests.unit.coordinator.domains.samples import self_signed

pytestmark = pytest.mark.netns

ODD = "/$&'()+,;=:@!~ä"
DOMAINS = (
    Domain("shop.lan"),
    Domain("shop.lan", exact=True),
    Domain("shop.lan", ODD),
    Domain("shop.lan", "/a/"),
    Domain("shop.lan", "/a", exact=True),
    Domain("shop.lan", "/v6", visitors=("fd00::/8", "::ffff:10.0.0.1", "192.168.1.1/16")),
    Domain("*.lan"),
    Domain("tls", upstream=Upstream.HTTPS),
    Domain("grpc", upstream=Upstream.H2C),
    Domain("shop.example.com"),
    Domain("*.own.example", "/a", certificate="tls"),
    Domain("*.own.example"),
)
#: The visitor, the address that it asks for, and the answer: a status, or a domain's number and protocol.
ANSWERS = (
    ("::1", "shop.lan/", "1 http HTTP/1.1"),
    ("::1", "shop.lan/b", "0 http HTTP/1.1"),
    ("::1", "shop.lan/$&'()+,;=:@!~%C3%A4/b", "2 http HTTP/1.1"),
    ("::1", "shop.lan/a/b", "3 http HTTP/1.1"),
    ("::1", "shop.lan/A", "4 http HTTP/1.1"),
    ("fd00::1", "shop.lan/v6", "5 http HTTP/1.1"),
    ("fe00::1", "shop.lan/%766", "403"),
    ("fe00::1", "SHOP.lan:80/v6", "403"),
    ("::1", "shop.lan/closed/a", "503"),
    ("::1", "blog.lan/", "6 http HTTP/1.1"),
    ("::1", "tls/", "7 https HTTP/1.1"),
    ("::1", "grpc/", "8 http HTTP/2.0"),
    ("::1", "shop.example.com/", "308"),
    ("::1", "a.b.lan/", "404"),
)
PAIR = key_pair("tls", b"".join(self_signed("tls", "*.own.example")))


@contextlib.contextmanager
def running(name: str, config: object) -> Iterator[None]:
    Path(f"{name}.json").write_text(json.dumps(config))
    words, log = ["unshare", "--net", caddy(), "run", "--config", f"{name}.json"], Path(f"{name}.log")
    homes = {"XDG_DATA_HOME": name, "XDG_CONFIG_HOME": name, "PATH": "/usr/bin:/bin"}
    with log.open("w") as output, subprocess.Popen(words, env=homes, stderr=output) as process:
        try:
            eventually(lambda: "serving initial" in log.read_text() or process.poll() is not None, name)
            assert process.poll() is None, log.read_text()
            yield
        finally:
            process.kill()


def programs(sites: Sequence[Site]) -> object:
    """Return the configuration of a Caddy that stands in for the programs behind some sites."""
    servers = {}
    for site in sites:
        text = f"{DOMAINS.index(site.domain)} {{http.request.scheme}} {{http.request.proto}}"
        servers[site.target.service] = {
            "listen": [f"unix/{PROXY_FOLDER}/services/{site.target.service}.sock"],
            "protocols": ["h1", "h2", "h2c"],
            "automatic_https": {"disable": True},
            "routes": [{"handle": [{"handler": "static_response", "body": text}]}],
            "tls_connection_policies": [{}] if site.domain.upstream is Upstream.HTTPS else None,
        }
    tls = {"certificates": {"load_pem": [{"certificate": PAIR.chain, "key": PAIR.key}]}}
    return {"admin": {"disabled": True}, "apps": {"http": {"servers": servers}, "tls": tls}}


def answer(visitor: str, address: str, method: str = "GET") -> str:
    name, _, path = address.partition("/")
    with contextlib.closing(http.client.HTTPConnection("proxy")) as client:
        client.sock = socket.socket(socket.AF_UNIX)
        client.sock.connect(f"{PROXY_FOLDER}/own/80.sock")
        client.send(f"PROXY TCP6 {visitor} ::1 1024 80\r\n".encode())
        client.request(method, f"/{path}", headers={"Host": name})
        with client.getresponse() as response:
            return response.read().decode() if response.status == 200 else str(response.status)


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    for name in ("own", "services"):
        Path(PROXY_FOLDER, name).mkdir(parents=True)


def test_a_proxy_without_domains_answers_that_it_has_none() -> None:
    with running("proxy", caddy_config(Proxy(), [], {})):
        assert answer("::1", "shop.lan/") == "404"


def test_each_request_reaches_the_program_of_its_domain_in_the_protocol_of_that() -> None:
    sites = sites_of([service("shop/web", domains=DOMAINS)])
    routed = with_closed(sites, [("shop", Domain("shop.lan", "/closed"))])
    config = caddy_config(
        Proxy("https://ca.lan/dir", email="ana@example.com"), routed, {"*.own.example": PAIR}
    )
    with running("programs", programs(sites)), running("proxy", config):
        for method in ("GET", "POST"):
            assert (*((*asked, answer(*asked, method)) for *asked, _ in ANSWERS),) == ANSWERS
