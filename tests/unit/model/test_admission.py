"""Which clients a port or a domain admits."""

from __future__ import annotations

import pytest
from msgspec import UNSET

from swarmlet.model.admission import (
    ANYONE,
    PRIVATE,
    choose_domain_clients,
    choose_port_clients,
    describe_clients,
    find_neighbours,
    is_among,
)
from swarmlet.model.network_spec import Domain, Proxy
from swarmlet.model.spec import Port
from swarmlet.model.workload import Kind, for_node, with_current_domains, with_domains_of
from swarmlet.model.workload_requests import SubmitRequest


@pytest.mark.parametrize(
    ("port", "runs_here", "expected"),
    [
        (Port(80, 80), False, PRIVATE),
        (Port(80, 80), True, ANYONE),
        (Port(80, 80, address="10.0.0.5"), False, PRIVATE),  # a cloud may map a public address to it
        (Port(80, 80, address="93.184.216.34"), False, ANYONE),
        (Port(80, 80, visitors=("10.0.0.1",)), True, ("10.0.0.1",)),
    ],
)
def test_a_port_admits_anyone_only_beside_its_workload_or_on_request(port, runs_here, expected) -> None:
    assert choose_port_clients(port, is_guarded=True, runs_here=runs_here) == expected


def test_a_workload_keeps_its_clients_until_it_is_deployed_again() -> None:
    assert choose_port_clients(Port(80, 80), is_guarded=False, runs_here=False) == ANYONE
    assert choose_domain_clients(Domain("nas.lan"), Proxy(), is_guarded=False) == ANYONE


@pytest.mark.parametrize(
    ("name", "expected"), [("nas.lan", PRIVATE), ("a.fritz.box", PRIVATE), ("a.de", ANYONE)]
)
def test_a_private_name_admits_private_clients(name, expected) -> None:
    assert choose_domain_clients(Domain(name), Proxy(private=("fritz.box",)), is_guarded=True) == expected


def test_private_addresses_are_those_of_homes_and_vpns() -> None:
    private = ["192.168.1.9", "172.31.0.1", "100.101.1.1", "127.0.0.1", "fd7a::1", "fe80::1", "::1"]
    public = ["172.32.0.1", "8.8.8.8", "192.88.99.1", "2a01:4f8::1", "64:ff9b::a00:1"]
    assert [host for host in private + public if is_among(host, PRIVATE)] == private


def test_an_ipv6_network_counts_as_private_only_behind_a_router() -> None:
    at_home = find_neighbours(["192.168.1.2", "2a02:8070:1:2::5"])
    assert [is_among(host, at_home) for host in ("2a02:8070:1:2::9", "2a02:8070:1:3::9")] == [True, False]
    assert find_neighbours(["93.184.216.34", "172.17.0.1", "2600:3c00::5"]) == (
        "93.184.216.34",
        "2600:3c00::5",
    )


def test_clients_are_described_in_words() -> None:
    lists = ANYONE, ("0.0.0.0/0", "::/0"), PRIVATE, ("203.0.113.0/24",)
    assert [*map(describe_clients, lists)] == [
        "anyone",
        "anyone",
        "private networks only",
        "203.0.113.0/24 only",
    ]


def test_the_guard_restarts_nothing_and_comes_with_domains_to_earlier_versions() -> None:
    earlier = SubmitRequest(kind=Kind.PROCESS, command=("web",)).spec("web")
    current = SubmitRequest(kind=Kind.PROCESS, command=("web",), domains=(Domain("nas.lan"),)).spec("web")
    assert (earlier.guarded, current.guarded, for_node(current)) == (UNSET, True, for_node(earlier))
    assert with_domains_of(earlier, current) == with_current_domains(earlier, current) == current
