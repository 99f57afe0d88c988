"""The links of published ports."""

from __future__ import annotations

from swarmlet.coordinator.views.links import port_links
from swarmlet.model.spec import Port, PortProtocol
from tests.fakes.records import spec


def test_a_link_has_the_scheme_of_its_program_and_a_host_that_others_reach() -> None:
    ports = (
        Port(80, 8081),
        Port(443, 8443, address="192.0.2.9"),
        Port(5432, 15432),
        Port(53, 53, protocol=PortProtocol.UDP),
        Port(81, 8082),
        Port(82),
    )
    links = port_links(spec(ports=ports), {8082}, ("127.0.0.1", "2001:db8::1"))
    assert [(link.url, link.any_host) for link in links] == [
        ("http://[2001:db8::1]:8081", True),
        ("https://192.0.2.9:8443", False),
        ("tcp://[2001:db8::1]:15432", True),
    ]
