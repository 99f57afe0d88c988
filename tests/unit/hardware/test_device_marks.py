"""What tells a device from others of the same serial number."""

from __future__ import annotations

import pytest

from swarmlet.hardware.probe import probe
from swarmlet.model.device_marks import same_device
from swarmlet.model.profile import Profile
from tests.fixtures import trees

PC = """\
/sys/class/dmi/id/chassis_type: 3
/sys/class/dmi/id/product_uuid: 00020003-0004-0005-0006-000700080009
/sys/class/net/eth0/device/uevent: x
/sys/class/net/eth0/type: 1
/sys/class/net/eth0/addr_assign_type: 0
/sys/class/net/eth0/address: a8:a1:59:00:00:01
/sys/block/nvme0n1/device/serial: S64ANS0T408372V
/sys/block/loop0/serial: 1
/etc/machine-id: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
"""
LXC = """\
/run/systemd/container: lxc
/sys/class/net/eth0/type: 1
/sys/class/net/eth0/addr_assign_type: 3
/sys/class/net/eth0/address: bc:24:11:00:00:01
/sys/block/sda/device/wwid: naa.5002538e40a5f3c1
/etc/machine-id: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
"""


@pytest.fixture
def look(tmp_path):
    """Return what gives the profile of a tree."""

    def profile(text: str) -> Profile:
        return probe(trees.parse_tree(text).plant(tmp_path / str(len(list(tmp_path.iterdir())))))

    return profile


def change(text: str, *pairs: tuple[str, str]) -> str:
    for old, new in pairs:
        assert old in text
        text = text.replace(old, new)
    return text


REINSTALLED = ("a" * 32, "b" * 32)
OTHER_CARD = ("59:00:00:01", "59:00:00:02")
OTHER_DISK = ("S64ANS0T408372V", "S64ANS0T408372W")


@pytest.mark.parametrize(
    "placeholder",
    [
        "product_uuid: 00020003-0004-0005-0006-000700080009",
        "board_serial: 1234567890",
        "product_serial: 12345678",
    ],
)
def test_two_devices_whose_maker_wrote_one_placeholder_are_two(look, placeholder):
    first = change(PC, ("product_uuid: 00020003-0004-0005-0006-000700080009", placeholder))
    one, other = look(first), look(change(first, OTHER_CARD, OTHER_DISK, REINSTALLED))
    assert one.fingerprint == other.fingerprint
    assert same_device(one, other) is False


@pytest.mark.parametrize(
    ("changes", "same"),
    [
        ((REINSTALLED,), True),
        ((REINSTALLED, OTHER_DISK), True),
        ((OTHER_CARD,), False),  # one system copied to two devices
    ],
)
def test_a_device_is_known_by_its_built_in_network_card(look, changes, same):
    assert same_device(look(PC), look(change(PC, *changes))) is same


def test_in_a_container_without_the_hosts_network_a_device_is_known_by_its_disk(look):
    inside = change(PC, ("/sys/class/net", "/nowhere"), ("/etc/machine-id", "/nowhere/id")) + "/.dockerenv:\n"
    assert same_device(look(inside), look(inside)) is True
    assert same_device(look(inside), look(PC)) is True
    assert same_device(look(inside), look(change(inside, OTHER_DISK))) is False


def test_copies_of_a_system_container_on_one_host_are_known_by_their_own_addresses(look):
    copy = change(LXC, ("11:00:00:01", "11:00:00:02"))
    assert look(LXC).fingerprint == look(copy).fingerprint
    assert same_device(look(LXC), look(copy)) is False
    assert same_device(look(LXC), look(LXC)) is True


def test_an_adapter_that_wanders_from_device_to_device_is_no_mark_beside_a_built_in_card(look):
    adapter = """\
/sys/class/net/eth1/device/bInterfaceNumber: 00
/sys/class/net/eth1/type: 1
/sys/class/net/eth1/addr_assign_type: 0
/sys/class/net/eth1/address: 00:e0:4c:68:00:01
"""
    assert same_device(look(PC + adapter), look(change(PC, OTHER_CARD) + adapter)) is False


def test_the_mark_that_made_the_fingerprint_is_no_second_one(look):
    """A user cannot read the serial numbers of a PC; cheap network cards share an address, too."""
    by_address = change(PC, ("/sys/class/dmi/id/product_uuid", "/nowhere/uuid"))
    assert [mark.partition(":")[0] for mark in look(by_address).marks] == ["disk", "machine"]
    assert same_device(look(by_address), look(change(by_address, REINSTALLED))) is True
    assert same_device(look(by_address), look(change(by_address, REINSTALLED, OTHER_DISK))) is False
