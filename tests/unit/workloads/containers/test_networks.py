"""The addresses of the networks of applications."""

from __future__ import annotations

from ipaddress import ip_network

from hypothesis import given
from hypothesis import strategies as st

from swarmlet.workloads.containers.isolation import closed_ways
from swarmlet.workloads.containers.networks import PREFIX, address_of, free_subnet


@given(st.sets(st.integers(0, 127), max_size=128))
def test_a_network_gets_a_part_that_no_other_has(taken: set[int]) -> None:
    parts = list(ip_network("172.18.0.0/16").subnets(new_prefix=PREFIX))
    used = [str(parts[index]) for index in taken]
    part = free_subnet(["172.18.0.0/16"], [*used, "172.17.0.0/16", "fd00::/64"])
    assert (part is None) == (len(taken) == 128)
    if part is not None:
        assert part.whole == "172.18.0.0/16"
        assert not any(ip_network(part.subnet).overlaps(ip_network(other)) for other in used)


def test_a_range_without_room_for_parts_is_left_alone() -> None:
    assert free_subnet(["10.1.2.0/24", "fd00::/48"], []) is None


@given(st.text(), st.sets(st.integers(0, 7)))
def test_a_replica_gets_its_address_again_and_never_that_of_another(replica: str, others: set[int]) -> None:
    subnet = "172.18.4.0/29"
    taken = {f"172.18.4.{number}" for number in others}
    own = address_of(replica, subnet, ())
    again = address_of(replica, subnet, taken)
    assert own is not None
    assert again == own if own not in taken else again not in taken
    usable = {f"172.18.4.{number}" for number in range(2, 7)}
    assert again in usable or usable <= taken


def test_with_podman_a_strict_container_reaches_no_other_container_but_the_real_network() -> None:
    bridges = {
        "swarmlet-strict-a-0": "swla-0",
        "swarmlet-strict-a-1": "swla-1",
        "podman": "podman0",
        "lan": "br0",
    }
    listed = [
        {"name": name, "network_interface": bridge, "subnets": [{"subnet": f"10.{number}.0.0/16"}]}
        for number, (name, bridge) in enumerate(bridges.items())
    ]
    assert closed_ways(listed) == [
        ("swla-0", "10.1.0.0/16"),
        ("swla-0", "10.2.0.0/16"),
        ("swla-1", "10.0.0.0/16"),
        ("swla-1", "10.2.0.0/16"),
    ]
