"""Issues certificates for HTTPS: the API port, and downloads. It uses ``cryptography``. Pure.

Browsers do not support Ed25519, so this authority is separate from that of the nodes, and uses ECDSA on
P-256. It signs only the coordinator's certificates for this port: node certificates are not valid there.
"""

from __future__ import annotations

import base64
import datetime as dt
import ipaddress
from collections.abc import Sequence
from typing import Final, NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_der_private_key,
)
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from swarmlet.coordinator.authority.ca import (
    DAY_MS,
    EARLY_MS,
    ROOT_MS,
    SIGNS_CERTIFICATES,
    SIGNS_HANDSHAKES,
    Authority,
    CheckedCsr,
    Role,
)
from swarmlet.model.address import is_ip
from swarmlet.model.digest import sha256

LEAF_MS: Final = 90 * DAY_MS
#: The end of a certificate that has none, in Unix milliseconds (RFC 5280, section 4.1.2.5).
_NEVER_MS: Final = 253_402_300_799_000
#: The number of points of P-256.
_ORDER: Final = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551


class ApiAuthority(NamedTuple):
    """A certificate and its key, both DER; the key is not sealed."""

    certificate: bytes
    key: bytes


class PinnedLeaf(NamedTuple):
    """A certificate and its key, both PEM, and the key's digest as ``curl --pinnedpubkey`` takes it."""

    certificate: bytes
    key: bytes
    pin: str


def pinned_leaf(secret: bytes) -> PinnedLeaf:
    """Return a certificate without an authority or an end, whose key follows from 32 secret bytes."""
    key = ec.derive_private_key(int.from_bytes(secret) % (_ORDER - 1) + 1, ec.SECP256R1())
    name = _name("StratoSwarm downloads")
    certificate = _draft(name, name, key.public_key(), EARLY_MS, _NEVER_MS - EARLY_MS).sign(key, SHA256())
    public = key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    pin = base64.b64encode(sha256(public).digest()).decode()
    return PinnedLeaf(certificate.public_bytes(Encoding.PEM), _bytes(key, Encoding.PEM), f"sha256//{pin}")


def found(cluster: str, now_ms: int) -> ApiAuthority:
    """Create an authority that is valid for ten years."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = _name(f"StratoSwarm {cluster}"[:64])
    certificate = (
        _draft(name, name, key.public_key(), now_ms, ROOT_MS)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(SIGNS_CERTIFICATES, critical=True)
        .sign(key, SHA256())
    )
    return ApiAuthority(certificate.public_bytes(Encoding.DER), _bytes(key, Encoding.DER))


def leaf(authority: ApiAuthority, hosts: Sequence[str], now_ms: int) -> tuple[bytes, bytes]:
    """Return a chain and its new key, both PEM, for a server with these names and addresses."""
    authority_key = load_der_private_key(authority.key, None)
    assert isinstance(authority_key, ec.EllipticCurvePrivateKey)  # noqa: S101 - made above
    authority_certificate = x509.load_der_x509_certificate(authority.certificate)
    key = ec.generate_private_key(ec.SECP256R1())
    names = [
        x509.IPAddress(ipaddress.ip_address(host.partition("%")[0])) if is_ip(host) else x509.DNSName(host)
        for host in hosts
    ]
    certificate = (
        _draft(_name("coordinator"), authority_certificate.subject, key.public_key(), now_ms, LEAF_MS)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(SIGNS_HANDSHAKES, critical=True)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(authority_key.public_key()), critical=False
        )
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .sign(authority_key, SHA256())
    )
    chain = certificate.public_bytes(Encoding.PEM) + pem(authority.certificate).encode()
    return chain, _bytes(key, Encoding.PEM)


def leaf_for_nodes(authority: Authority, now_ms: int) -> tuple[bytes, bytes]:
    """Return a chain and its new key, both PEM, by which nodes recognise a coordinator at the API port.

    Raises:
        SwarmletError: ``SWL-613``, see :meth:`~.ca.Authority.issue`.
    """
    key = Ed25519PrivateKey.generate()
    issued = authority.issue(CheckedCsr(key.public_key().public_bytes_raw()), Role.COORDINATOR, "", now_ms)
    return "".join(map(pem, issued.chain)).encode(), _bytes(key, Encoding.PEM)


def node_of(certificate: bytes) -> str:
    """Return the uid of the node in a certificate of the cluster; an empty text for any other certificate."""
    try:
        parsed = x509.load_der_x509_certificate(certificate)
        names = parsed.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except (ValueError, x509.ExtensionNotFound):
        return ""
    uris = [uri for uri in names.get_values_for_type(x509.UniformResourceIdentifier) if "/node/" in uri]
    return uris[0].rpartition("/")[2] if len(uris) == 1 else ""


def pem(certificate: bytes) -> str:
    """Return a DER certificate as PEM."""
    return x509.load_der_x509_certificate(certificate).public_bytes(Encoding.PEM).decode()


def _draft(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePublicKey, now_ms: int, lasts_ms: int
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(_date(now_ms - EARLY_MS))
        .not_valid_after(_date(now_ms + lasts_ms))
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )


def _name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])


def _bytes(key: ec.EllipticCurvePrivateKey | Ed25519PrivateKey, encoding: Encoding) -> bytes:
    return key.private_bytes(encoding, PrivateFormat.PKCS8, NoEncryption())


def _date(unix_ms: int) -> dt.datetime:
    return dt.datetime.fromtimestamp(unix_ms // 1000, dt.UTC)
