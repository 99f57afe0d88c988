"""A cluster with a proxy, and certificates."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from swarmlet.link.network_messages import NetworkReport
from swarmlet.model.network_spec import Domain, Proxy
from tests.fakes.network import Named, service

SHOP = "shop.example.com"
PROXY = "own-domains"


def with_proxy(*domains: Domain) -> Named:
    """Return a cluster with the proxy on ``gate``, and ``shop/web`` with these domains on ``far``."""
    named = Named()
    named.node("gate", capabilities=("ports",))
    named.run(service("own/domains", proxy=Proxy()), "gate")
    named.state.put_report("gate", NetworkReport(PROXY, opened=(80, 443)))
    named.run(service("shop/web", domains=domains, port=80), "far")
    return named


def self_signed(*names: str, curve: type[ec.EllipticCurve] = ec.SECP256R1) -> tuple[bytes, bytes]:
    """Return a certificate that is valid for 90 days from 2030 on, and its key, as PEM."""
    key, since = ec.generate_private_key(curve()), datetime(2030, 1, 1, tzinfo=UTC)
    owner = x509.Name.from_rfc4514_string("O=Own")
    builder = x509.CertificateBuilder(owner, owner, key.public_key(), 1, since, since + timedelta(90))
    builder = builder.add_extension(x509.SubjectAlternativeName(map(x509.DNSName, names)), critical=False)
    pem, plain = serialization.Encoding.PEM, serialization.NoEncryption()
    return (
        builder.sign(key, hashes.SHA256()).public_bytes(pem),
        key.private_bytes(pem, serialization.PrivateFormat.TraditionalOpenSSL, plain),
    )
