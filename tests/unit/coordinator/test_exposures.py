"""What a workload exposes or is granted, machine by machine."""

from __future__ import annotations

import msgspec

from swarmlet.coordinator.views.exposures import Entrances, Machine, exposures
from swarmlet.model.address import ANY_IPV4
from swarmlet.model.workload import WorkloadSpec

SERVER = Machine("vps", own=("10.0.0.1", "2a00:1450::1"))
HOME = Machine("pi", outer=("93.184.216.34",), opens_ports=True)


def listed(**fields: object) -> list[tuple[str, str, str, bool | None]]:
    spec = msgspec.convert({"name": "web", "kind": "container", "image": "web", **fields}, WorkloadSpec)
    found = exposures(spec, [HOME], Entrances(SERVER, [Machine("second")], SERVER))
    return [(one.kind, one.what, one.machine, one.public) for one in found]


def test_a_port_is_public_only_where_the_machine_is_known_to_listen_on_a_public_address() -> None:
    assert listed(ports=[{"port": 53, "publish": 53, "protocol": "udp"}]) == [
        ("port", "53/udp", "vps", True),
        ("port", "53/udp", "second", None),
        ("port", "53/udp", "pi", None),  # that address may be its router's
    ]
    assert listed(ports=[{"port": 80, "publish": 80, "address": ANY_IPV4}])[0] == (
        "port",
        "80",
        "vps",
        False,
    )
    assert listed(ports=[{"port": 80, "publish": 80, "address": "10.0.0.1"}]) == [
        ("port", "80", "vps", False)
    ]


def test_domains_host_ports_folders_devices_and_privileges_name_their_machines() -> None:
    assert listed(
        ports=[{"port": 80, "host": 8080}],
        domains=[{"name": "shop.example.com"}],
        folders=[{"name": "films", "path": "/films", "host_path": "/srv/films", "read_only": True}],
        devices=["/dev/ttyUSB0:/dev/zigbee"],
        container={"host": {"cap_add": ["SYS_ADMIN"]}},
    ) == [
        ("port", "8080", "pi", None),
        ("domain", "shop.example.com", "vps", True),
        ("folder", "/srv/films (read-only)", "pi", None),
        ("device", "/dev/ttyUSB0", "pi", None),
        ("privilege", "cap_add: SYS_ADMIN", "pi", None),
    ]
