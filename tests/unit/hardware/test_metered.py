"""Whether a connection is paid by what it carries."""

from __future__ import annotations

import socket
import struct
import threading
from pathlib import Path

import pytest

from swarmlet.hardware.network import why_metered
from swarmlet.hardware.reader import Reader
from swarmlet.hardware.system_bus import is_metered

HEAD = "Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT"
ROUTE = HEAD + "\n{} 00000000 01 0003 0 0 1 00000000 0 0 0"


def device(place: Path, name: str, **files: str) -> Reader:
    """Lay out a machine whose default route is over ``name``; two underscores stand for a slash."""
    for path, text in {"/proc/net/route": ROUTE.format(name), **files}.items():
        file = place / path.replace("__", "/").lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    return Reader(str(place))


@pytest.mark.parametrize(
    ("name", "files", "said"),
    [
        ("eth0", {"sys__class__net__eth0__type": "1"}, ""),
        (
            "wwan0",
            {"sys__class__net__wwan0__uevent": "DEVTYPE=wwan\nINTERFACE=wwan0"},
            "wwan0 is a mobile connection",
        ),
        ("ppp0", {"sys__class__net__ppp0__type": "512"}, "ppp0 is a mobile connection"),
        (
            "ppp0",
            {"sys__class__net__ppp0__type": "512", "proc__net__pppoe": "Id Address Device\n01 aa eth0"},
            "",
        ),
        (
            "usb0",
            {"sys__class__net__usb0__device__uevent": "DRIVER=ipheth\nX=1"},
            "usb0 is tethered to a phone",
        ),
        (
            "wlan0",
            {
                "sys__class__net__wlan0__ifindex": "3",
                "run__systemd__netif__leases__3": "VENDOR_SPECIFIC=414e44524f49445f4d455445524544",
            },
            "wlan0 is tethered to a phone",
        ),
    ],
)
def test_files_tell_what_kind_of_connection_it_is(
    tmp_path: Path, name: str, files: dict[str, str], said: str
) -> None:
    reader = device(tmp_path, name, **files)
    assert why_metered(reader, lambda: None) == said
    assert why_metered(reader, lambda: False) == ""
    assert why_metered(reader, lambda: True) == f"NetworkManager reports {name} as metered"


def test_a_hotspot_is_known_by_what_networkd_describes_where_it_keeps_no_file(tmp_path: Path) -> None:
    reader = device(tmp_path, "wlan0", sys__class__net__wlan0__ifindex="3")
    links = {3: '{"options": [{"tag": 43, "data": "414e44524f49445f4d455445524544"}]}'}
    assert why_metered(reader, lambda: None, links.get) == "wlan0 is tethered to a phone"


@pytest.mark.parametrize(
    ("name", "mask", "is_metered"),
    [("wlan0", "F0FFFFFF", True), ("wlan0", "00FFFFFF", False), ("wlan1", "F0FFFFFF", False)],
)
def test_the_hotspot_of_an_iphone_is_known_by_its_network(
    tmp_path: Path, name: str, mask: str, is_metered: bool
) -> None:
    routes = ROUTE.format("wlan0") + f"\n{name} 000A14AC 00000000 0001 0 0 1 {mask} 0 0 0"
    assert bool(why_metered(device(tmp_path, "wlan0", proc__net__route=routes), lambda: None)) == is_metered


def test_without_a_default_route_nothing_is_metered(tmp_path: Path) -> None:
    assert why_metered(Reader(str(tmp_path)), lambda: True) == ""


@pytest.mark.parametrize(("kind", "value", "said"), [(2, 3, True), (2, 4, False), (2, 0, None), (3, 1, None)])
def test_network_manager_is_asked_over_the_bus(
    tmp_path: Path, kind: int, value: int, said: bool | None
) -> None:
    path = str(tmp_path / "bus")
    with socket.socket(socket.AF_UNIX) as bus:
        bus.bind(path)
        bus.listen()
        heard: list[bytes] = []

        def answer() -> None:
            one, _ = bus.accept()
            with one:
                heard.append(one.recv(4096))
                one.sendall(b"OK 1234\r\n")
                while b"Metered" not in heard[-1]:
                    heard.append(one.recv(4096))
                fields = b"\x05\x01u\0\x02\0\0\0\x08\x01g\0\x01v\0"
                one.sendall(struct.pack("<4B3I", ord("l"), kind, 1, 1, 8, 9, len(fields)) + fields + b"\0")
                one.sendall(b"\x01u\0\0" + struct.pack("<I", value))

        thread = threading.Thread(target=answer)
        thread.start()
        assert is_metered(path) is said
        thread.join()
    assert heard[0].startswith(b"\0AUTH EXTERNAL ")


def test_without_a_bus_nothing_is_known(tmp_path: Path) -> None:
    assert is_metered(str(tmp_path / "none")) is None
