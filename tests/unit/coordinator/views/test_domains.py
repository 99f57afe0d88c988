"""What people are told of a domain and of its proxy."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.state.proxy_status import Certificate, ProxyStatus
from swarmlet.coordinator.views.domains import Domains
from swarmlet.link.network_messages import NetworkReport
from swarmlet.model.membership import NodeState
from swarmlet.model.network_spec import Domain, Proxy
from swarmlet.model.states import AssignmentState
from tests.fakes.network import Named
from tests.unit.coordinator.domains.samples import PROXY, SHOP, with_proxy

ISSUED = {"certificates": {SHOP: Certificate("Own", 0, 100)}}
FAILED = {"failures": {SHOP: "too many"}}


def seen(named: Named, now_ms: int = 0, **status) -> Domains:
    loaded = frozenset(site.domain for site in named.state.directory.sites)
    named.state.proxy = ProxyStatus(loaded=loaded, root="root", **status)
    return Domains(named.cluster, named.state, now_ms, ("192.0.2.9",))


@pytest.mark.parametrize(
    ("now_ms", "status", "state", "why", "warns"),
    [
        (0, {}, "waiting", "a certificate has been requested", False),
        (
            0,
            FAILED,
            "failed",
            "the domain has no certificate: the certificate request failed: too many",
            False,
        ),
        (75, ISSUED, "served", "", False),
        (0, ISSUED | {"options": Proxy()}, "served", "", False),
        (
            0,
            ISSUED | {"options": Proxy(behind=("192.0.2.0/24",))},
            "waiting",
            "the proxy has not loaded its new options yet",
            False,
        ),
        (
            76,
            ISSUED | FAILED,
            "served",
            "the certificate is about to expire: the certificate request failed: too many",
            True,
        ),
        (100, ISSUED, "failed", "the certificate has expired", True),
    ],
)
def test_a_domain_has_the_state_of_its_certificate(now_ms, status, state, why, warns) -> None:
    domains = seen(with_proxy(Domain(SHOP)), now_ms, **status)
    (view,) = domains.listing().items
    assert (view.state, view.why, any(domains.warnings())) == (state, why, warns)


def test_all_paths_of_a_name_have_the_certificate_that_one_of_them_brings() -> None:
    named = with_proxy(Domain(SHOP), Domain(SHOP, "/admin", certificate="tls"))
    reasons = [view.why for view in seen(named, 80, **ISSUED).listing().items]
    assert reasons == ["the certificate is about to expire: set the secret tls to a new certificate"] * 2


def test_the_proxy_keeps_its_node_when_that_is_off() -> None:
    named = with_proxy(Domain(SHOP))
    named.node("gate", state=NodeState.DOWN)
    named.change(f"{PROXY}.0.1", state=AssignmentState.LOST)
    proxy = seen(named).listing().proxy
    assert (proxy.node, proxy.state, proxy.why) == ("gate", "failed", "gate, which runs the proxy, is down")


@pytest.mark.parametrize(
    ("opened", "taken", "states", "why", "warning"),
    [
        ((443,), 80, ["served", "served", "failed"], "only HTTPS works: ", "domains"),
        ((80,), 443, ["served", "failed", "served"], "only HTTP works: ", "domains"),
        ((), 80, ["failed"] * 3, "", "no domain is served"),
    ],
)
def test_a_port_that_is_taken_fails_only_the_addresses_that_need_it(
    opened, taken, states, why, warning
) -> None:
    named = with_proxy(Domain(SHOP), Domain("shop.local"))
    problem = f"port {taken} is taken by nginx; that of the coordinator is not affected"
    named.state.put_report("gate", NetworkReport(PROXY, opened=opened, problems=(problem,)))
    domains = seen(named, certificates=dict.fromkeys((SHOP, "shop.local"), Certificate("Own", 0, 100)))
    listed, why = domains.listing(), f"{why}on gate port {taken} is taken by nginx"
    assert [(view.state, view.why) for view in (listed.proxy, *listed.items)] == [
        (state, why) for state in states
    ]
    assert [*map(str, domains.warnings())] == [f"{warning}: {why}"]


def test_a_proxy_waits_for_a_port_that_its_node_has_not_tried_yet() -> None:
    named = with_proxy(Domain(SHOP))
    named.state.put_report("gate", NetworkReport(PROXY, opened=(80,)))
    assert seen(named).listing().proxy.state == "waiting"


def test_the_path_of_an_ingress_without_a_pod_has_failed() -> None:
    domains = seen(with_proxy(Domain(SHOP)), claimed=(Domain(SHOP), Domain("ghost.lan")), **ISSUED)
    assert [(view.name, view.state) for view in domains.listing().items] == [
        (SHOP, "served"),
        ("ghost.lan", "failed"),
    ]
    assert [note.summary for note in domains.warnings()] == [
        "no pod is behind the Ingress of http://ghost.lan"
    ]
