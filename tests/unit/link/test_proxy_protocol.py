"""Both ends of a connection as version 2 of the PROXY protocol spells them, and a visitor's address."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from swarmlet.link.proxy_protocol import header_of, visitor_of
from tests.fakes.network import connection

BEGINNING = "0d0a0d0a000d0a515549540a 21"
OVER_4 = "11 000c c0000207 c0000201 1234 0050"
OVER_6 = f"21 0024 fe80{'00' * 13}07 fe80{'00' * 13}01 1234 0050"


def accepted(source: str, target: str = "") -> SimpleNamespace:
    more = (0, 0) if ":" in source else ()
    return SimpleNamespace(
        getpeername=lambda: (source, 0x1234, *more), getsockname=lambda: (target, 80, *more)
    )


@pytest.mark.parametrize(
    ("source", "target", "rest"),
    [
        ("192.0.2.7", "192.0.2.1", OVER_4),
        ("::ffff:192.0.2.7", "::ffff:192.0.2.1", OVER_4),
        ("fe80::7", "fe80::1", OVER_6),
        ("fe80::7%eth0.2", "fe80::1%eth0.2", OVER_6),
    ],
)
def test_a_header_has_the_family_both_addresses_and_both_ports(source, target, rest) -> None:
    assert header_of(accepted(source, target)) == bytes.fromhex(BEGINNING + rest)


def test_the_header_of_a_real_connection_names_the_client_first() -> None:
    caller, client = connection("127.0.0.2")
    with caller, client:
        ports = f"{caller.getsockname()[1]:04x} {client.getsockname()[1]:04x}"
        assert header_of(client) == bytes.fromhex(f"{BEGINNING} 11 000c 7f000001 7f000002 {ports}")


@pytest.mark.parametrize(
    ("source", "shown"),
    [
        ("192.0.2.7", "192.0.2.7"),
        ("::ffff:192.0.2.7", "192.0.2.7"),
        ("127.0.0.2", ""),
        ("::ffff:127.0.0.1", ""),
        ("::1", ""),
        ("fd00::7", ""),
        ("2001:db8::7", "192.88.99.1"),
    ],
)
def test_a_container_sees_a_visitor_s_address_or_a_stand_in_unless_the_visitor_is_local(
    source, shown
) -> None:
    assert visitor_of(accepted(source)) == shown
