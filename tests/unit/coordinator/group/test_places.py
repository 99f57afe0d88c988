"""Where a coordinator is: it stays where others find it, and moves when they cannot any more."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.peers.addresses import CoordinatorAddresses, moved, still_there
from swarmlet.model.address import Address
from swarmlet.model.coordinators import CoordinatorRecord

EVERYWHERE, ONE = Address("0.0.0.0", 7947), Address("192.0.2.7", 7947)  # noqa: S104 - nothing listens


@pytest.mark.parametrize(
    ("api", "bound", "own", "is_there"),
    [
        ("192.0.2.1:7947", EVERYWHERE, ["192.0.2.1"], True),
        ("192.0.2.7:7947", EVERYWHERE, ["192.0.2.1", "192.0.2.7"], True),  # on its second network
        ("192.0.2.7:7947", EVERYWHERE, ["192.0.2.1"], False),
        ("192.0.2.7:8000", EVERYWHERE, ["192.0.2.7"], False),
        ("192.0.2.8:7947", ONE, ["192.0.2.7", "192.0.2.8"], False),
        ("[2001:db8::7]:7947", Address("::", 7947), ["2001:db8::7"], True),
    ],
)
def test_an_address_stays_as_long_as_the_machine_has_it(api, bound, own, is_there) -> None:
    assert still_there(api, bound, ["192.0.2.1:7947"], own) is is_there


def test_what_moves_takes_its_ports_along_and_leaves_what_others_forward() -> None:
    before = CoordinatorRecord(1, "pi", "192.0.2.1:7947", ("192.0.2.1:7950", "198.51.100.1:80"), 1)
    assert moved(before, "192.0.2.9:7947") == CoordinatorAddresses(
        "192.0.2.9:7947", ("192.0.2.9:7950", "198.51.100.1:80")
    )
