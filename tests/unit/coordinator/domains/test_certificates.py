"""Certificates from secrets, and the failures of orders in the output of Caddy."""

from __future__ import annotations

import json

import pytest
from cryptography.hazmat.primitives.asymmetric import ec

from swarmlet.coordinator.domains.certificates import failures_in, key_pair
from tests.unit.coordinator.domains.samples import SHOP, self_signed

CHAIN, KEY = self_signed("*.Example.com")


@pytest.mark.parametrize("name", [SHOP, "*.example.com"])
def test_a_pair_has_the_certificates_apart_from_the_key_which_it_never_shows(name) -> None:
    pair = key_pair(name, KEY + b"a remark\n" + CHAIN)
    assert (pair.chain, pair.key.splitlines()[0]) == (CHAIN.decode(), "-----BEGIN PRIVATE KEY-----")
    assert "BEGIN" not in repr({name: pair})


@pytest.mark.parametrize(
    ("name", "pem", "why"),
    [
        (SHOP, KEY, "no certificate"),
        (SHOP, CHAIN, "no unencrypted private key"),
        (SHOP, CHAIN + self_signed(SHOP)[1], "a key that does not match the certificate"),
        (SHOP, b"".join(self_signed(SHOP, curve=ec.SECP256K1)), "a type of key that browsers do not support"),
        ("example.com", CHAIN + KEY, r"a certificate for \*.example.com"),
        (f"www.{SHOP}", CHAIN + KEY, r"a certificate for \*.example.com"),
    ],
    ids=["key", "certificate", "other key", "curve", "above", "below"],
)
def test_a_secret_that_caddy_or_browsers_would_refuse_is_named_with_the_reason(name, pem, why) -> None:
    with pytest.raises(ValueError, match=f"(has|contains) {why}"):
        key_pair(name, pem)


def test_the_last_order_of_each_name_counts_in_the_words_of_the_authority() -> None:
    failed = {
        "msg": "could not get certificate from issuer",
        "error": "[a] Obtain: [a] HTTP 0 urn:ietf:params:acme:error:dns - no record (ca=https://ca)",
    }
    obtained = {"msg": "certificate obtained successfully"}
    lines = [line | {"identifier": name} for name, line in (("a", failed), ("b", failed), ("b", obtained))]
    output = [b"no JSON", b'{"error": 1}', *(json.dumps(line).encode() for line in lines)]
    assert failures_in(output) == {"a": "dns - no record", "b": ""}
