"""Which workloads get the requests of a domain, and which names are announced."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.discovery.mdns import LocalName
from swarmlet.coordinator.state.domains import local_names, proxy_addresses, sites_of
from swarmlet.coordinator.state.retention import KEPT_MS, spent
from swarmlet.link.network_messages import NodePort
from swarmlet.model.network_spec import Domain
from swarmlet.model.rollout import Dropped, Rollout
from swarmlet.model.spec import Port
from tests.fakes.network import pod, service
from tests.unit.coordinator.domains.samples import PROXY, SHOP, with_proxy

WEB = service("shop/web", domains=(Domain(SHOP),))
ADMIN = service("shop/admin", domains=(Domain(SHOP, "/admin", visitors=("10.0.0.1",)),))
OPEN = service("shop/open", domains=(Domain(SHOP, "/Admin/"),))
TWIN = service("shop/twin", domains=(Domain(SHOP, port=81),))
OTHER = service("other/web", domains=(Domain(SHOP, "/other"),))


@pytest.mark.parametrize(
    ("rows", "ended", "served"),
    [
        ([WEB, TWIN, OTHER], [], {"/": ("shop-web", "shop-twin")}),
        ([ADMIN, OPEN], [], {"/admin": ("shop-admin",)}),
        ([WEB, ADMIN], ["shop-admin"], {"/": ("shop-web",), "/admin": ("shop-admin",)}),
        ([WEB, TWIN], ["shop-web"], {"/": ("shop-twin",)}),
        ([WEB, OTHER], ["shop-web"], {"/other": ("other-web",)}),
    ],
    ids=["shared", "another spelling", "failed guard", "failed twin", "failed application"],
)
def test_each_path_goes_to_the_workloads_of_the_first_application(rows, ended, served) -> None:
    assert {site.domain.path: site.target.workload_ids for site in sites_of(rows, ended)} == served


@pytest.mark.parametrize(
    ("rows", "closed"),
    [
        ([ADMIN], ["/admin"]),
        ([ADMIN, replace(service("shop/admin", created_ms=1), workload_id="newer")], []),
        ([service("shop/admin", domains=(Domain(SHOP),))], []),
        ([OTHER], []),
        ([pod("shop/admin", domains=(Domain(SHOP, "/admin"),))], []),
    ],
    ids=["own path", "successor without it", "shared path", "other application", "pod"],
)
def test_a_stopped_workload_keeps_its_path_closed_and_is_not_deleted_meanwhile(rows, closed) -> None:
    named = with_proxy(Domain(SHOP))
    for row in rows:
        named.run(replace(row, stopping=True, rollout=Rollout(dropped=Dropped.PRUNED)))
    assert [site.domain.path for site in named.state.directory.sites if site.is_closed] == closed
    assert (rows[0].workload_id in spent(named.cluster, 2 * KEPT_MS).workloads) == (not closed)


def test_local_names_that_mdns_can_carry_lead_to_the_node_of_the_proxy() -> None:
    names = "shop.local", "a.shop.local", "*.shop.local", f"{'a' * 60}.shop.local", "shop.lan"
    named = with_proxy(*map(Domain, names))
    announced = local_names(named.cluster, named.state.directory.proxies, named.state.directory.sites)
    assert announced == dict.fromkeys(("shop", "a.shop"), LocalName(80, "192.0.2.1"))


@pytest.mark.parametrize(
    ("seen", "address", "announced"), [("192.0.2.1",) * 3, ("127.0.0.1", "192.0.2.7", "")]
)
def test_the_proxy_has_the_address_of_its_node_or_that_of_the_coordinator(seen, address, announced) -> None:
    named = with_proxy(Domain("shop.local"))
    named.node("gate", seen=seen)
    cluster, directory = named.cluster, named.state.directory
    assert proxy_addresses(cluster, directory.proxies, ("192.0.2.7",)) == (address,)
    assert local_names(cluster, directory.proxies, directory.sites) == {"shop": LocalName(80, announced)}


def test_the_ports_of_the_proxy_go_before_published_ones_on_its_node() -> None:
    named = with_proxy(Domain(SHOP))
    named.run(service("blog/web", ports=(Port(80, 80), Port(81, 81))), "gate")
    rows = (row for row in named.table_of("gate").values() if isinstance(row, NodePort))
    assert {(row.port.publish, row.workload_id) for row in rows} == {
        (80, PROXY),
        (443, PROXY),
        (81, "blog-web"),
    }
