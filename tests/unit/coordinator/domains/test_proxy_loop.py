"""When the proxy gets its configuration, and at which certificates the coordinator looks."""

from __future__ import annotations

import ssl
from types import SimpleNamespace

import pytest

from swarmlet.coordinator.domains import proxy_loop
from swarmlet.coordinator.domains.certificates import KeyPair, certificate_of
from swarmlet.model.membership import NodeState
from swarmlet.model.network_spec import Domain
from tests.fakes.network import service
from tests.unit.coordinator.domains.samples import self_signed, with_proxy

DER = ssl.PEM_cert_to_DER_cert(self_signed("shop.local")[0].decode())
DAY_MS = 86_400_000


class Followed:
    """A cluster whose loop runs by single rounds; stands in for the client of its proxy too."""

    def __init__(self) -> None:
        self.named, self.code, self.now_ms = (
            with_proxy(Domain("shop.local")),
            200,
            certificate_of(DER).since_ms,
        )
        self.status, self.asked = self.named.state.proxy, list[str]()
        clock = SimpleNamespace(wall_ms=lambda: self.now_ms)
        parts = {"cluster": self.named.cluster, "network": self.named.state, "clock": clock, "members": None}
        self._loop = proxy_loop.ProxyLoop(SimpleNamespace(on_changed=lambda _: None, store=self, **parts))

    async def read(self, *_query: object) -> list[object]:
        return []

    async def round(self) -> list[str]:
        """Return what one round asks of the proxy."""
        self.asked = []
        await self._loop._round(self._loop._inputs())
        return self.asked

    async def ask(self, _method: str, path: str, body: bytes = b"") -> tuple[int, bytes]:
        self.asked += [path] * (path == "/load")
        if b"odd chain" in body:
            return 400, b'{"error": "loading certificates: PEM pair 1: x509: negative serial number"}'
        return self.code, b'{"error": "too old", "root_certificate": "root"}'

    async def certificate(self, name: str) -> bytes:
        self.asked.append(name)
        return DER

    async def output(self) -> list[bytes]:
        return [b'{"identifier":"shop.local","msg":"could not get certificate from issuer","error":"full"}']


async def configured(monkeypatch) -> Followed:
    followed = Followed()
    monkeypatch.setattr(proxy_loop, "ProxyClient", lambda *_: followed)
    assert await followed.round() == ["/load", "shop.local"]
    return followed


async def test_a_moved_replica_needs_no_configuration_and_a_new_domain_one_look(monkeypatch) -> None:
    proxy = await configured(monkeypatch)
    proxy.named.change("shop-web.0.1", node_uid="gate")
    assert await proxy.round() == []
    proxy.named.run(service("blog/web", domains=(Domain("blog.local"),)), "far")
    assert await proxy.round() == ["/load", "blog.local"]


async def test_the_proxy_has_its_domains_again_when_its_node_comes_back(monkeypatch) -> None:
    proxy = await configured(monkeypatch)
    proxy.named.node("gate", state=NodeState.DOWN)
    assert (await proxy.round(), proxy.status.loaded, proxy.status.root) == ([], frozenset(), "")
    proxy.named.node("gate")
    await proxy.round()
    assert (proxy.status.loaded, proxy.status.root) == ({Domain("shop.local")}, "root")


async def test_a_refusal_of_caddy_ends_with_the_domain_that_caused_it(monkeypatch) -> None:
    proxy = await configured(monkeypatch)
    proxy.code = 400
    proxy.named.run(service("blog/web", domains=(Domain("blog.local"),)), "far")
    await proxy.round()
    assert proxy.status.trouble == "Caddy rejected its configuration: too old"
    proxy.code = 200
    proxy.named.run(service("blog/web"), "far")
    await proxy.round()
    assert proxy.status.trouble == ""


async def test_a_certificate_that_only_caddy_refuses_harms_no_other_domain(monkeypatch) -> None:
    async def key_pair(_loop, domain: Domain) -> KeyPair:
        return KeyPair(f"{domain.certificate} chain", "key")

    proxy = await configured(monkeypatch)
    monkeypatch.setattr(proxy_loop.ProxyLoop, "_key_pair", key_pair)
    domains = Domain("a.lan", certificate="odd"), Domain("b.lan", certificate="good")
    proxy.named.run(service("blog/web", domains=domains), "far")
    assert sorted(await proxy.round()) == ["/load", "/load", "b.lan", "shop.local"]
    why = "the secret odd contains a certificate that Caddy rejected: x509: negative serial number"
    assert (proxy.status.trouble, proxy.status.unusable) == ("", {"a.lan": why})


@pytest.mark.parametrize(
    ("day", "asked", "failures"), [(67, [], {}), (68, ["shop.local"], {"shop.local": "full"})]
)
async def test_a_certificate_is_watched_once_a_quarter_of_its_time_is_left(
    monkeypatch, day, asked, failures
) -> None:
    proxy = await configured(monkeypatch)
    proxy.now_ms += day * DAY_MS
    assert (await proxy.round(), proxy.status.failures) == (asked, failures)
