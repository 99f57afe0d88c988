"""Which proxy the environment names for a coordinator."""

from __future__ import annotations

import pytest

from swarmlet.link.http_proxy import HttpProxy, proxy_for
from swarmlet.model.address import Address, parse_address


@pytest.mark.parametrize(
    ("target", "no_proxy", "is_proxied"),
    [
        ("hub.example.com:7946", "", True),
        ("hub.example.com:7946", "ample.com, 10.0.0.0/8, hub.example.com:443", True),
        ("hub.example.com:7946", "localhost,.Example.com", False),
        ("hub.example.com:7946", "hub.example.com:7946", False),
        ("10.1.2.3:7946", "10.0.0.0/8", False),
        ("10.1.2.3:7946", "*", False),
        ("[fd00::1]:7946", "10.0.0.0/8 [fd00::1]", False),
        ("127.0.0.1:7946", "", False),
    ],
)
def test_no_proxy_exempts_domains_addresses_and_networks(
    target: str, no_proxy: str, is_proxied: bool
) -> None:
    assert (
        bool(proxy_for(parse_address(target), {"https_proxy": "gate:3128", "NO_PROXY": no_proxy}))
        is is_proxied
    )


def test_a_login_is_decoded_and_never_printed_and_other_kinds_of_proxy_are_ignored() -> None:
    target = Address("hub", 7946)
    proxy = proxy_for(target, {"HTTPS_PROXY": "http://ana:p%40ss@gate:3128/"})
    assert proxy == HttpProxy(Address("gate", 3128), b"ana:p@ss")
    assert "ana" not in repr(proxy)
    for text in ("socks5://gate", "http://gate:port", "http://[", "http://", ""):
        assert proxy_for(target, {"https_proxy": text}) is None
