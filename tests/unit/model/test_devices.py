"""Which files of a device work can use, and what helps where it cannot."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.model import devices
from swarmlet.model.devices import (
    Asked,
    File,
    Lent,
    Who,
    asked,
    entries_for,
    find_lent,
    judge,
    name_of,
    plain,
    variable,
)

ROOT = Who(0, another=True, contained=False)
PI = Who(1000, another=False, contained=False)
INSIDE = Who(10001, another=False, contained=True)
BUS = File("/dev/i2c-1", 0o20660, 998, ours=True)


@pytest.mark.parametrize(
    ("file", "who", "trouble", "fix"),
    [
        (BUS, ROOT, "", ""),
        (BUS, PI, "", ""),
        (BUS._replace(mode=0o20666, gid=0), ROOT, "", ""),
        (BUS._replace(mode=0o20600), PI, "", ""),
        (BUS._replace(mode=0o20600), PI._replace(another=True), "only root can access /dev/i2c-1", "udev"),
        (BUS._replace(gid=0), ROOT, "only root can access /dev/i2c-1", 'KERNEL=="i2c-1"'),
        (BUS._replace(mode=0o20640), ROOT, "only root can access /dev/i2c-1", "udev"),
        (BUS._replace(ours=False), PI, "user 1000 may not use /dev/i2c-1", "sudo usermod -aG"),
        (BUS._replace(ours=False), INSIDE, "user 10001 may not use /dev/i2c-1", "--group-add 998"),
        (
            BUS._replace(ours=False, barred=True),
            INSIDE,
            "the agent has no access to /dev/i2c-1",
            "--device /dev",
        ),
        (
            BUS._replace(ours=False, barred=True),
            PI,
            "the agent has no access to /dev/i2c-1",
            "DeviceAllow=/dev",
        ),
        (None, PI, "there is no /dev/i2c-*", "plug the device in"),
        (None, INSIDE, "there is no /dev/i2c-*", "--device"),
    ],
)
def test_a_device_is_used_or_it_is_told_why_not_and_what_helps(file, who, trouble, fix) -> None:
    found = judge([] if file is None else [file], "/dev/i2c-*", who)
    assert (bool(found.files), found.trouble) == (not trouble, trouble)
    assert fix in found.fix


def test_of_several_files_those_are_used_that_can_be() -> None:
    other = BUS._replace(path="/dev/i2c-2", ours=False)
    assert judge([other, BUS], "", PI).files == (BUS,)


def test_known_devices_have_one_name_and_a_console_has_none() -> None:
    known = {"/dev/i2c-1": "i2c", "/dev/ttyUSB0": "serial", "/dev/spidev0.1": "spi", "/dev/gpiochip4": "gpio"}
    assert {path: name_of(path) for path in known} == known
    assert [name_of(path) for path in ("/dev/ttyS0", "/dev/sda", "/dev/mem", "i2c")] == [None] * 4


@given(st.lists(st.from_regex(devices.NAME, fullmatch=True), unique=True))
def test_two_names_never_share_a_variable(names) -> None:
    assert len({variable(one) for one in names}) == len(names)


def test_what_a_node_says_is_cut_to_what_can_be_shown() -> None:
    told = [Lent("spi"), Lent("I2C\x1b"), Lent("i2c", "\x1b[31m" + "x" * 999)]
    found = plain(told + [Lent(f"n{one}") for one in range(99)])
    assert len(found) == devices.MOST
    assert found[0].name == "i2c"
    assert found[0].trouble.isprintable()
    assert len(found[0].trouble) <= 160


def test_a_device_is_found_by_its_name_and_by_every_path_to_it() -> None:
    stick = Lent("stick", paths=("/dev/serial/by-id/usb-1", "/dev/ttyUSB0"))
    lent = (Lent("i2c"), stick)
    assert [find_lent(lent, source) for source in ("stick", "/dev/ttyUSB0")] == [stick, stick]
    assert find_lent(lent, "/dev/i2c-1") is None
    assert plain([Lent("a", paths=("/etc/passwd", "/dev/a", "/dev/\x1b"))]) == (Lent("a", paths=("/dev/a",)),)


@pytest.mark.parametrize(
    ("text", "device"),
    [
        ("i2c", Asked("i2c")),
        ("/dev/ttyUSB0", Asked("/dev/ttyUSB0", "/dev/ttyUSB0")),
        ("stick:/dev/ttyACM0", Asked("stick", "/dev/ttyACM0")),
        ("/dev/by-path/pci-0:1:/dev/tty", Asked("/dev/by-path/pci-0:1", "/dev/tty")),
    ],
)
def test_a_workload_names_a_device_and_where_its_container_finds_it(text: str, device: Asked) -> None:
    assert asked(text) == device


def test_devices_are_lent_under_names_of_their_own() -> None:
    sources = ("i2c", "wind", "/dev/ttyUSB0", "/dev/ttyUSB1", "/dev/bus/usb")
    entries = "i2c,wind=/dev/PATH,serial=/dev/ttyUSB0,ttyusb1=/dev/ttyUSB1,bus-usb=/dev/bus/usb"
    assert entries_for(sources) == entries
