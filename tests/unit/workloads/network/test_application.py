"""Which containers of an application's network get which names, and may use which addresses."""

from __future__ import annotations

import asyncio
from ipaddress import IPv4Address

import pytest

from swarmlet.link.network_messages import Backend, Member, NetworkRows, Route
from swarmlet.workloads.network import application
from swarmlet.workloads.network.addresses import OpenPorts, ServicePort
from swarmlet.workloads.network.application import ApplicationAddresses, Parts
from swarmlet.workloads.network.external_names import ExternalNames
from swarmlet.workloads.network.forwarder import Forwarder
from tests.unit.workloads.network.samples import MINE, WEB, route, table_of


@pytest.fixture
def addresses(monkeypatch) -> ApplicationAddresses:
    monkeypatch.setattr(application, "PAUSE_S", 0)
    cache = Route("shop", "cache", (Backend("cache"),), ("cache", "redis"), of_engine=("cache",))
    table = table_of(web=WEB, mine=MINE, db=route(), cache=cache, new=route("new"))
    table.addresses["shop"] = {"db": "10.0.0.254", "cache": "10.0.0.253"}
    external = ExternalNames(None, None)
    external.addresses["example.com"] = "192.0.2.7"
    made = ApplicationAddresses(
        "shop", Parts(None, None, None, table, OpenPorts(), None, external, None, None)
    )
    made.subnet = "10.0.0.0/24"
    made._containers = range(int(IPv4Address("10.0.0.2")), int(IPv4Address("10.0.0.255")))
    made.callers = {"10.0.0.2": {"web"}, "10.0.0.3": {"mine"}, "10.0.0.4": {"web", "mine"}}
    return made


def test_a_container_gets_no_name_that_is_barred_has_no_address_or_comes_from_its_engine(addresses) -> None:
    names = addresses.names(WEB, is_together=False)
    assert names == {"cache": "10.0.0.253", "redis": "10.0.0.253", "db": "10.0.0.254"}
    assert addresses.names(MINE, is_together=True) == {"redis": "10.0.0.253"}


@pytest.mark.parametrize(
    ("source", "services"),
    [
        ("10.0.0.2", ["cache", "db"]),
        ("10.0.0.3", ["cache"]),
        pytest.param("10.0.0.4", ["cache"], id="shared with a barred one"),
        pytest.param("10.0.0.5", ["cache"], id="unknown"),
        pytest.param("248.0.0.3", ["cache"], id="mirrored by Podman"),
        pytest.param("10.0.0.1", [], id="the device"),
        pytest.param("10.0.1.2", [], id="another network"),
    ],
)
async def test_only_containers_of_the_network_connect_and_none_that_is_barred(
    addresses, source, services
) -> None:
    ports = (ServicePort("shop", name, 80) for name in ("cache", "db", "gone"))
    assert [port.service for port in ports if await addresses._may_use(port, source)] == services


async def test_the_native_thread_gets_only_callers_that_python_would_let_in(addresses) -> None:
    forwarder = Forwarder(addresses._parts.table, None, None)
    addresses._parts, port = addresses._parts._replace(forwarder=forwarder), ServicePort("shop", "db", 80)
    forwarder.ready["db"], addresses.replicas = {"db.0.1": (80,)}, {"db.0.1": "10.0.0.9"}
    assert addresses._shortcut(port)[1:] == (("10.0.0.2", "248.0.0.2"), (("10.0.0.9", 80),))
    forwarder.ready["db"]["db.1.1"] = (80,)  # a process, or a container of another network
    assert addresses._shortcut(port) is None


async def test_a_connection_waits_until_its_new_container_is_known(addresses) -> None:
    asyncio.get_running_loop().call_soon(addresses.callers.update, {"10.0.0.5": {"web"}})
    assert await addresses._may_use(ServicePort("shop", "db", 80), "10.0.0.5")


def test_a_pod_gets_the_names_and_variables_of_services_and_both_addresses_listen(addresses) -> None:
    full, variables = "db.shop.svc.cluster.local", {"DB_SERVICE_HOST": "", "DB_SERVICE_PORT": "80"}
    rows = {
        "db": Route("shop", "db", (Backend("db"),), (full,), cluster_ip="240.0.0.1", variables=variables),
        "cache": Route("shop", "mail", (), ("mail",), external="example.com"),
        "new": Route("shop", "lost", (), ("lost",), external="example.org"),
    }
    addresses._parts.table.apply(NetworkRows(rows))
    names = addresses.names(WEB, is_together=False)
    assert names == {full: "10.0.0.254", f"{full}.": "10.0.0.254", "mail": "192.0.2.7"}
    linked = Member("web", "shop", service_links=True)
    assert addresses.variables(linked) == {"DB_SERVICE_HOST": "10.0.0.254", "DB_SERVICE_PORT": "80"}
    assert addresses.variables(WEB) == {}
    addresses._parts.open_ports.update("shop", [port := ServicePort("shop", "db", 80)], 0)
    addresses._prepared = addresses._services()
    assert addresses._wanted() == {(port, "10.0.0.254"), (port, "240.0.0.1")}
