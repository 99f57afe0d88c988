"""Where a cluster is announced."""

from __future__ import annotations

import asyncio

import pytest

from swarmlet.clock import SystemClock
from swarmlet.coordinator.discovery import announcer, mdns
from swarmlet.coordinator.discovery.announcer import Announcing
from swarmlet.coordinator.discovery.mdns import MOST_ADDRESSES, AnnouncedAddresses, place
from swarmlet.link.interfaces import Interface, Own
from swarmlet.model.announcement import Announcement
from swarmlet.model.notes import Note

ETH = Interface("eth0", 2, "10.0.0.1", "fe80::1")
WLAN = Interface("wlan0", 3, "192.168.1.7", None)
BRIDGE = Interface("docker0", 5, "172.17.0.1", "fe80::5")
SIX = Interface("eth1", 4, None, "fe80::2")


@pytest.mark.parametrize(
    ("bind", "expected"),
    [
        ("0.0.0.0", AnnouncedAddresses(("10.0.0.1", "192.168.1.7"), ("10.0.0.1", "192.168.1.7"))),  # noqa: S104
        ("10.0.0.1", AnnouncedAddresses(("10.0.0.1",), ("10.0.0.1",))),
        ("10.9.9.9", AnnouncedAddresses((), ())),
        (
            "::",
            AnnouncedAddresses(
                ("10.0.0.1", "192.168.1.7", "fe80::1", "fe80::2"), ("10.0.0.1", "192.168.1.7", 2, 4)
            ),
        ),
    ],
)
def test_a_cluster_is_announced_where_it_listens(bind, expected):
    assert place(bind, (ETH, WLAN, SIX)) == expected


def test_a_host_of_many_networks_tells_only_some_addresses():
    many = tuple(Interface(f"eth{n}", n, f"10.0.{n}.1", None) for n in range(1, 30))
    assert len(place("0.0.0.0", many).addresses) == MOST_ADDRESSES  # noqa: S104


@pytest.mark.parametrize("bind", ["127.0.0.1", "::1"])
def test_what_only_this_machine_can_reach_is_never_announced(bind, monkeypatch):
    monkeypatch.setattr(announcer, "interfaces", None)  # would fail when called
    one = Announcing(Announcement, bind, SystemClock())
    asyncio.run(one.run())
    assert one.counts() == {}


@pytest.mark.parametrize(
    ("fault", "said"),
    [
        (ImportError("zeroconf"), "the package zeroconf is not installed"),
        (OSError(98, "Address already in use"), "address already in use"),
        (MemoryError(), "memoryerror"),
    ],
)
def test_mdns_that_cannot_be_had_is_a_note(fault, said, monkeypatch):
    async def fail(*_words):
        raise fault

    async def run():
        one = Announcing(Announcement, "0.0.0.0", SystemClock())  # noqa: S104
        return await one._multicast((ETH,), 7946)

    monkeypatch.setattr(mdns, "publish", fail)
    assert [*map(str, asyncio.run(run()))] == [f"devices cannot find the cluster by mDNS: {said}"]


def test_what_fails_is_said_once_and_tried_again(monkeypatch, caplog):
    async def run():
        one = Announcing(Announcement, "0.0.0.0", SystemClock())  # noqa: S104
        one._tell((Note("so", "it is so"),))
        one._tell((Note("so", "it is so"),))
        assert one.notes() == (Note("so", "it is so"),)
        one._tell(())
        assert one.notes() == ()

    asyncio.run(run())
    assert [record.getMessage() for record in caplog.records] == ["it is so"]


@pytest.mark.parametrize(("bind", "addresses"), [("::", ("fd00::2", "fe80::2")), ("fd00::2", ("fd00::2",))])
def test_a_machine_with_ipv6_only_is_announced_with_an_address_that_browsers_can_use(bind, addresses):
    own = (Own("fd00::99", "eth1", lasts=False), Own("fd00::2", "eth1"))
    assert place(bind, (SIX,), own) == AnnouncedAddresses(addresses, (4,))


@pytest.mark.parametrize(
    ("present", "bind", "expected"),
    [
        ((BRIDGE, WLAN), "0.0.0.0", ("192.168.1.7",)),  # noqa: S104
        ((BRIDGE, WLAN), "::", ("192.168.1.7",)),
        ((BRIDGE,), "0.0.0.0", ("172.17.0.1",)),  # noqa: S104
    ],
)
def test_the_bridge_of_an_engine_is_announced_only_without_another_network(present, bind, expected) -> None:
    own = (Own("172.17.0.1", "docker0", inner=True), Own("192.168.1.7", "wlan0"))
    where = place(bind, present, own)
    assert (where.addresses, "172.17.0.1" in where.bound) == (expected, True)
