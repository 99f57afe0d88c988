"""Which containers of an application's network get which names, and may use which addresses."""

from __future__ import annotations

import asyncio
from ipaddress import IPv4Address

import pytest

from swarmlet.link.network_messages import Route
from swarmlet.workloads.network import application
from swarmlet.workloads.network.addresses import OpenPorts, ServicePort
from swarmlet.workloads.network.application import ApplicationAddresses, Parts
from tests.unit.workloads.network.samples import MINE, WEB, route, table_of


@pytest.fixture
def addresses(monkeypatch) -> ApplicationAddresses:
    monkeypatch.setattr(application, "PAUSE_S", 0)
    cache = Route("shop", "cache", "cache", ("cache", "redis"), of_engine=("cache",))
    table = table_of(web=WEB, mine=MINE, db=route(), cache=cache, new=route("new"))
    table.addresses["shop"] = {"db": "10.0.0.254", "cache": "10.0.0.253"}
    made = ApplicationAddresses("shop", Parts(None, None, None, table, OpenPorts(), None, None, None))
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
        pytest.param("10.0.0.1", [], id="the device"),
        pytest.param("10.0.1.2", [], id="another network"),
    ],
)
async def test_only_containers_of_the_network_connect_and_none_that_is_barred(
    addresses, source, services
) -> None:
    ports = (ServicePort("shop", name, 80) for name in ("cache", "db", "gone"))
    assert [port.service for port in ports if await addresses._may_use(port, source)] == services


async def test_a_connection_waits_until_its_new_container_is_known(addresses) -> None:
    asyncio.get_running_loop().call_soon(addresses.callers.update, {"10.0.0.5": {"web"}})
    assert await addresses._may_use(ServicePort("shop", "db", 80), "10.0.0.5")
