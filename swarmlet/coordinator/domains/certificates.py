"""Reads the certificates of domains: those in secrets, those that the proxy shows, and its failures. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final, NamedTuple

import msgspec
from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.x509.oid import NameOID

from swarmlet.coordinator.state.proxy_status import Certificate
from swarmlet.model.text import printable

_MOST_TEXT: Final = 300
#: What Caddy and its libraries put around the answer of an authority.
_NOISE: Final = re.compile(
    r"\A(\[[^\]]*\] )?(Obtain|Renew): (\[[^\]]*\] )?|HTTP 0 |urn:ietf:params:acme:error:| \(ca=\S*\)\Z"
)
_PEM: Final = serialization.Encoding.PEM


class KeyPair(NamedTuple):
    """Certificates and their key, as PEM."""

    chain: str
    key: str

    def __repr__(self) -> str:
        """Leave the key out."""
        return "KeyPair()"


class _LogLine(msgspec.Struct):
    identifier: str = ""
    msg: str = ""
    error: str = ""


def key_pair(name: str, pem: bytes, dashboard: str = "") -> KeyPair:
    """Return the certificates and the key for a domain; Caddy would refuse all domains for one bad pair.

    A certificate must not name the domain of the ``dashboard``, because Caddy could show it there.

    Raises:
        ValueError: They are of no use, with the reason.
    """
    try:
        chain = x509.load_pem_x509_certificates(pem)
        names = _names_in(chain[0])
    except (ValueError, x509.InvalidVersion, x509.DuplicateExtension, x509.UnsupportedGeneralNameType):
        raise ValueError("contains no certificate in PEM format") from None
    try:
        key = serialization.load_pem_private_key(pem, None)
        fits = key.public_key() == chain[0].public_key()
    except (ValueError, TypeError, UnsupportedAlgorithm):
        raise ValueError("contains no unencrypted private key in PEM format") from None
    is_usual = isinstance(key, rsa.RSAPrivateKey | ed25519.Ed25519PrivateKey) or (
        isinstance(key, ec.EllipticCurvePrivateKey)
        and key.curve.name in {"secp256r1", "secp384r1", "secp521r1"}
    )
    if not (fits and is_usual):
        raise ValueError(
            "contains a type of key that browsers do not support"
            if fits
            else "contains a key that does not match the certificate"
        )
    if names.isdisjoint({name, f"*.{name.partition('.')[2]}"}):
        raise ValueError(f"has a certificate for {printable(', '.join(sorted(names)), 80) or 'no name'}")
    if dashboard and dashboard in names:
        raise ValueError(f"has a certificate that includes {dashboard}, the domain of the dashboard")
    plain = key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return KeyPair(b"".join(one.public_bytes(_PEM) for one in chain).decode(), plain.decode())


def _names_in(certificate: x509.Certificate) -> set[str]:
    names = (
        one.value for one in certificate.extensions if isinstance(one.value, x509.SubjectAlternativeName)
    )
    return {name.lower() for listed in names for name in listed.get_values_for_type(x509.DNSName)}


def certificate_of(der: bytes) -> Certificate:
    """Return the facts of a certificate.

    Raises:
        ValueError: It is none.
    """
    leaf = x509.load_der_x509_certificate(der)
    issuers = (*map(leaf.issuer.get_attributes_for_oid, (NameOID.ORGANIZATION_NAME, NameOID.COMMON_NAME)),)
    issuer = next((str(found[0].value) for found in issuers if found), "")
    times = (
        int(moment.timestamp() * 1000) for moment in (leaf.not_valid_before_utc, leaf.not_valid_after_utc)
    )
    return Certificate(printable(issuer, 64), *times)


def failures_in(lines: Iterable[bytes]) -> dict[str, str]:
    """Return why the last order for each domain failed, from the output of Caddy; nothing after a success."""
    failures: dict[str, str] = {}
    for text in lines:
        try:
            line = msgspec.json.decode(text, type=_LogLine)
        except msgspec.DecodeError:
            continue
        if "context canceled" in line.error:  # a new configuration ends an order, and begins another one
            continue
        if line.identifier and line.msg == "could not get certificate from issuer":
            failures[line.identifier] = printable(_NOISE.sub("", line.error), _MOST_TEXT)
        elif line.identifier and line.msg.endswith("successfully"):
            failures[line.identifier] = ""
    return failures
