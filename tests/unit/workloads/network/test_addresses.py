"""Service addresses stay, their ports outlast a short gap, and hosts files keep what is not ours."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.workloads.network.addresses import (
    HOLD_S,
    OpenPorts,
    ServicePort,
    allocated,
    variable_of,
    with_names,
)

#: Its upper half has the six addresses from 10.0.0.9 to 10.0.0.14.
SUBNET = "10.0.0.0/28"
DB, WEB, BLOG = ServicePort("shop", "db", 5432), ServicePort("shop", "web", 80), ServicePort("blog", "db", 1)


@pytest.mark.parametrize(
    ("known", "services", "taken", "expected"),
    [
        ({}, "ba", [], {"a": 14, "b": 13}),
        ({"b": 14}, "ab", [13], {"a": 12, "b": 14}),
        ({"away": 14}, "a", [], {"away": 14, "a": 13}),
        ({"away": 14}, "a", [9, 10, 11, 12, 13], {"a": 14}),
        ({"a": 14}, "a", [14], {"a": 13}),
        ({"a": 99}, "a", [], {"a": 14}),
        ({"b": 14}, "ab", [9, 10, 11, 12, 13], {"b": 14}),
    ],
    ids=["new", "known", "away", "needed", "a container has it", "another subnet", "none left"],
)
def test_a_service_gets_a_free_address_from_the_top_of_the_subnet(known, services, taken, expected) -> None:
    def whole(lasts: dict[str, int]) -> dict[str, str]:
        return {name: f"10.0.0.{last}" for name, last in lasts.items()}

    used = [None, *(f"10.0.0.{last}" for last in taken)]
    assert allocated(whole(known), set(services), SUBNET, used) == whole(expected)


@given(st.lists(st.frozensets(st.sampled_from("abcdefgh")), max_size=8))
def test_a_service_that_stays_keeps_its_address_and_shares_it_with_none(changes) -> None:
    known: dict[str, str] = {}
    for services in changes:
        before, known = known, allocated(known, services, SUBNET, ())
        assert all(known[name] == before[name] for name in services & before.keys())
        assert len(set(known.values())) == len(known)
        assert len(services & known.keys()) == min(len(services), 6)


OWN = "# of the engine\n\n127.0.0.1 localhost\n10.0.0.2\tWeb box # itself\n"


@pytest.mark.parametrize(
    ("before", "names", "after"),
    [
        ("", {"db": "10.0.0.14", "sql": "10.0.0.14"}, "10.0.0.14\tdb\n10.0.0.14\tsql\n"),
        ("10.0.0.14 db\n10.0.0.14\tsql\n", {"db": "10.0.0.14"}, "10.0.0.14 db\n"),
        ("10.0.0.14\tdb sql\n", {"db": "10.0.0.14"}, "10.0.0.14\tdb\n"),
        ("10.0.0.14\tdb\n", {"db": "10.0.0.13"}, "10.0.0.13\tdb\n"),
        ("", {"web": "10.0.0.14", "localhost": "10.0.0.13"}, ""),
        ("", {"itself": "10.0.0.14"}, "10.0.0.14\titself\n"),
        ("192.0.2.1 db", {"db": "10.0.0.14"}, "192.0.2.1 db\n"),
    ],
)
def test_a_hosts_file_gets_our_names_and_keeps_all_other_lines(before, names, after) -> None:
    for text in (before, after):
        assert with_names(OWN + text, names, {"10.0.0.13", "10.0.0.14"}) == OWN + after


@pytest.mark.parametrize(("names", "after"), [({"mail": "192.0.2.2"}, "192.0.2.2\tmail\n"), ({}, "")])
def test_the_line_of_an_external_name_follows_its_address_and_goes_with_it(names, after) -> None:
    assert with_names(f"{OWN}192.0.2.1\tmail\n", names, {"mail"}) == OWN + after


def test_a_name_with_capitals_has_both_spellings_once_unless_the_user_has_a_line_for_it() -> None:
    names = dict.fromkeys(("shop_db", "Shop_DB"), "10.0.0.9")
    hosts = with_names("10.0.0.9\tshop_db\n", names, {"10.0.0.9", *names})
    assert with_names(hosts, names, {"10.0.0.9", *names}) == hosts == "10.0.0.9\tshop_db\n10.0.0.9\tShop_DB\n"
    assert with_names("192.0.2.1 SHOP_db\n", names, {"10.0.0.9"}) == "192.0.2.1 SHOP_db\n"


def test_a_name_leaves_its_address_in_an_earlier_subnet_and_stays_at_the_containers_own() -> None:
    kept, names = (
        "127.0.0.1\tlocalhost\n10.0.6.39\tdb\n",
        dict.fromkeys(("localhost", "db", "web"), "10.0.7.252"),
    )
    after = with_names(f"{kept}10.0.1.252\tweb\n", names, {"10.0.7.252", *names}, ["10.0.6.39"])
    assert after == f"{kept}10.0.7.252\tweb\n"


def test_services_of_other_namespaces_get_the_addresses_and_ports_that_are_left() -> None:
    known = allocated({}, "abcdefz", SUBNET, (), spare="abcdef")
    assert known.keys() == set("abcdez")
    later = allocated(known, "abcdefyz", SUBNET, (), spare="abcdef")
    assert (later.keys(), later["z"], len(set(later.values()))) == (set("abcdyz"), known["z"], 6)
    ports = OpenPorts(limit=1)
    for served in ([WEB], [WEB, DB]):
        ports.update("shop", served, 0, spare={WEB})
    assert ports.of("shop") == [DB]


def test_a_spare_port_gives_way_to_one_of_another_application() -> None:
    ports = OpenPorts(limit=1)
    ports.update("shop", [WEB], 0, spare={WEB})
    assert ports.update("blog", [BLOG], 0) == {"shop"}
    assert ports.update("shop", [WEB], 0, spare={WEB}) == set()
    assert (ports.of("shop"), ports.of("blog"), ports.lacking) == ([], [BLOG], {"shop"})


def test_a_variable_has_the_name_in_capitals_and_then_the_port() -> None:
    assert variable_of("my-db.local") == "SWARM_SERVICE_MY_DB_LOCAL"
    assert variable_of("db", 5432) == "SWARM_SERVICE_DB_5432"


def test_a_port_stays_open_for_a_moment_after_its_last_replica() -> None:
    ports = OpenPorts()
    ports.update("shop", [DB, WEB], 0)
    ports.update("blog", [BLOG], 0)
    assert (ports.of("shop"), ports.of("shop", "db"), ports.of("wiki")) == ([DB, WEB], [DB], [])
    ports.update("shop", [], 100)
    assert ports.holding == {"shop"}
    ports.update("shop", [WEB], 100 + HOLD_S - 0.1)
    assert ports.of("shop") == [DB, WEB]
    ports.update("shop", [], 100 + HOLD_S)
    assert ports.of("shop") == [WEB]


def test_at_the_limit_open_ports_stay_and_others_wait_for_room() -> None:
    ports = OpenPorts(2)
    ports.update("shop", [DB, WEB], 0)
    for now_s, served in ((1, [WEB, DB]), (2, [WEB])):
        assert ports.update("blog", [BLOG], now_s) == ports.update("shop", served, now_s) == set()
        assert (ports.of("shop"), ports.of("blog"), ports.lacking) == ([DB, WEB], [], {"blog"})
    assert ports.update("shop", [WEB], 2 + HOLD_S) == {"blog"}
    ports.update("blog", [BLOG], 2 + HOLD_S)
    assert (ports.of("shop"), ports.of("blog"), ports.lacking) == ([WEB], [BLOG], set())
