"""Signs the certificates of nodes and coordinators, and seals the authority's keys. Uses ``cryptography``.

All keys are Ed25519. The root (ten years) signs only intermediates, and may be stored offline. The
intermediate (90 days) signs leaves (24 hours for a node). Only :meth:`Authority.issue` signs leaves, and it
accepts only results of :func:`check_csr`. From a certificate request only the public key is used, after the
request's own signature was verified (C2). Everything else is a template.

This module uses no files and no clock: time is an argument, and randomness an argument of the constructor.
``files.py`` reads and writes. The CA's keys are the only private keys in Python memory, and stay sealed
outside this module.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
import enum
from collections.abc import Callable
from typing import Final

from cryptography import x509
from cryptography.exceptions import InvalidTag, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID, SignatureAlgorithmOID

from swarmlet import _native
from swarmlet.coordinator.authority.certificate_template import Leaf, Stamp, signed
from swarmlet.coordinator.sealing.authority_format import BEGIN, Sealed, SealError, armour, armoured, checked
from swarmlet.errors import Code, error
from swarmlet.model.digest import sha256, sha256_hex
from swarmlet.tokens.durations import instant

#: The longest certificate request that is parsed, in bytes (C2).
MAX_CSR: Final = 4096

DAY_MS: Final = 86_400_000
ROOT_MS: Final = 3650 * DAY_MS
INTERMEDIATE_MS: Final = 90 * DAY_MS
LEAF_MS: Final = DAY_MS
#: Certificates are valid from an hour before their issue, for clocks that are a little behind (C4).
EARLY_MS: Final = 3_600_000
#: An intermediate is renewed once less than this time is left, if the root key is there.
RENEW_INTERMEDIATE_MS: Final = 30 * DAY_MS

_SEAL_DOMAIN: Final = b"swarmlet/ca-key/v1\0"
_NONCE: Final = 12

Random = Callable[[int], bytes]


class Role(enum.Enum):
    """The role of a leaf, with its extended key usages."""

    NODE = (ExtendedKeyUsageOID.CLIENT_AUTH,)
    COORDINATOR = (ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH)


class BadCsrError(ValueError):
    """A certificate request is refused; the message has the reason."""


@dataclasses.dataclass(frozen=True, slots=True)
class CheckedCsr:
    """A public key whose owner signed its request. Only :func:`check_csr` creates it."""

    public_key: bytes

    @property
    def key_digest(self) -> str:
        """Return the hex SHA-256 of the public key, by which a repeated request of a device is recognised."""
        return sha256_hex(self.public_key)


@dataclasses.dataclass(frozen=True, slots=True)
class Issued:
    """A new leaf. ``chain`` is DER, leaf first, root last; ``serial`` is hex, 32 digits."""

    leaf: bytes
    chain: tuple[bytes, ...]
    serial: str
    not_after_ms: int


def check_csr(csr: bytes) -> CheckedCsr:
    """Return the public key of a certificate request (RFC 2986), and ignore everything else in it.

    Args:
        csr: The untrusted request in DER.

    Returns:
        The key; names, extensions and attributes of the request are not even parsed.

    Raises:
        BadCsrError: The request is too long, unreadable, not for Ed25519, or not signed by its own key
            (strictly: no small-order key, no second form of a signature).
    """
    if len(csr) > MAX_CSR:
        raise BadCsrError(f"the certificate request is {len(csr)} bytes long, and the limit is {MAX_CSR}")
    try:
        parsed = x509.load_der_x509_csr(csr)
        # Check this before loading the key, because loading a 16,384-bit RSA key is expensive.
        is_ed25519 = parsed.signature_algorithm_oid == SignatureAlgorithmOID.ED25519
        key = parsed.public_key() if is_ed25519 else None
        signed, signature = parsed.tbs_certrequest_bytes, parsed.signature
    except (ValueError, TypeError, UnsupportedAlgorithm, x509.InvalidVersion) as failure:
        raise BadCsrError("the certificate request cannot be parsed") from failure
    if not isinstance(key, Ed25519PublicKey):
        raise BadCsrError("the certificate request must be for an Ed25519 key, and signed with that key")
    public_key = key.public_bytes_raw()
    if not _native.verify(public_key, signed, signature):
        raise BadCsrError("the certificate request is not signed by its own key")
    return CheckedCsr(public_key)


def spki_pin(certificate: bytes) -> bytes:
    """Return the SHA-256 of a DER certificate's SubjectPublicKeyInfo, which tokens pin."""
    key = x509.load_der_x509_certificate(certificate).public_key()
    return sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).digest()


class Authority:
    """The signing intermediate with its chain. Created by :func:`found` or :func:`restore`.

    Args:
        root: The root certificate.
        intermediates: The signing one first; earlier ones complete the chains of their leaves.
        key: The key of the signing intermediate.
        random: Returns random bytes.
    """

    def __init__(
        self,
        root: x509.Certificate,
        intermediates: tuple[x509.Certificate, ...],
        key: Ed25519PrivateKey,
        random: Random,
    ) -> None:
        self._key = key
        self._random = random
        self._issuer = intermediates[0]
        self._began_ms = _ms(intermediates[0].not_valid_before_utc)
        self._until_ms = _ms(intermediates[0].not_valid_after_utc)
        self._root_until_ms = _ms(root.not_valid_after_utc)
        self._authority_key = x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(
            x509.SubjectKeyIdentifier.from_public_key(intermediates[0].public_key())
        )
        self._usages = {role: x509.ExtendedKeyUsage(role.value) for role in Role}
        self._stamps: dict[tuple[bool, ...], Stamp] = {}
        self._intermediates_by_key = {
            _key_id(certificate): certificate.public_bytes(Encoding.DER) for certificate in intermediates
        }
        self.root = root.public_bytes(Encoding.DER)
        self.intermediate = intermediates[0].public_bytes(Encoding.DER)
        self.cluster_id = _cluster_id(root)
        self.pin = spki_pin(self.root)

    @property
    def until_ms(self) -> int:
        """Return the expiry of the signing intermediate, in Unix milliseconds; no leaf outlives it."""
        return self._until_ms

    def should_renew(self, now_ms: int, believed_ms: int = 0) -> bool:
        """Return whether the root should sign a new intermediate.

        That is so if the current one is two months old, or begins in the future, or expires too soon for
        members whose clock shows ``believed_ms``.
        """
        oldest_ms = now_ms - EARLY_MS - INTERMEDIATE_MS + RENEW_INTERMEDIATE_MS
        needed_ms = max(now_ms, believed_ms) + RENEW_INTERMEDIATE_MS
        if not oldest_ms <= self._began_ms <= now_ms:
            return now_ms < self._root_until_ms
        return self._until_ms < min(needed_ms, self._root_until_ms)

    def issue(self, csr: CheckedCsr, role: Role, node_uid: str, now_ms: int) -> Issued:
        """Sign a leaf. No other function signs leaves.

        Args:
            csr: The key of the new leaf.
            role: ``NODE`` or ``COORDINATOR``.
            node_uid: The UUID text that the coordinator chose; empty for a coordinator.
            now_ms: Unix milliseconds by the coordinator's clock.

        Returns:
            The certificate, valid from an hour ago. A node's lasts 24 hours, a coordinator's as long as the
            intermediate, because members check it with the last time that they got, which may be wrong. The
            coordinator's key lives no longer than its process.

        Raises:
            StateError: ``SWL-613`` if the intermediate has expired.
        """
        if now_ms >= self._until_ms:
            raise error(Code.CA_EXPIRED, at=instant(self._until_ms // 1000), path="ca/root.key")
        serial = _serial(self._random)
        # If the intermediate begins in the future, the leaf lasts a day from that time.
        ends_ms = max(now_ms, self._began_ms + EARLY_MS) + LEAF_MS
        not_after_ms = (
            self._until_ms if role is Role.COORDINATOR else min(ends_ms, self._until_ms) // 1000 * 1000
        )
        leaf_fields = Leaf(csr.public_key, node_uid, serial, now_ms - EARLY_MS, not_after_ms)
        stamp = self._stamps.get(leaf_fields.shape)
        if stamp is None:
            model = leaf_fields.model()
            stamp = self._stamps[leaf_fields.shape] = Stamp(self.body(model, role), model.fields())
        body = stamp.body(leaf_fields.fields())
        leaf = signed(body, self._key.sign(body))
        chain = (leaf, self.intermediate, self.root)
        return Issued(leaf, chain, f"{serial:032x}", not_after_ms)

    def body(self, leaf: Leaf, role: Role) -> bytes:
        """Return the signed part of a certificate from the library, the template for all others."""
        path = f"node/{leaf.node_uid}" if role is Role.NODE else "coordinator"
        certificate = (
            x509.CertificateBuilder()
            .subject_name(_name(leaf.node_uid or "coordinator", self.cluster_id))
            .issuer_name(self._issuer.subject)
            .public_key(Ed25519PublicKey.from_public_bytes(leaf.public_key))
            .serial_number(leaf.serial)
            .not_valid_before(_moment(leaf.from_ms))
            .not_valid_after(_moment(leaf.until_ms))
            .add_extension(_IS_LEAF, critical=True)
            .add_extension(SIGNS_HANDSHAKES, critical=True)
            .add_extension(self._usages[role], critical=False)
            .add_extension(_uri(f"swarmlet://{self.cluster_id}/{path}"), critical=False)
            .add_extension(self._authority_key, critical=False)
        )
        # The library returns a body only with a signature, so sign with a temporary key.
        return certificate.sign(Ed25519PrivateKey.generate(), None).tbs_certificate_bytes

    def complete(self, leaf: bytes) -> tuple[bytes, ...]:
        """Return the chain of an earlier leaf, with the intermediate that signed it."""
        certificate = x509.load_der_x509_certificate(leaf)
        authority_key_id = certificate.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier).value
        return (
            leaf,
            self._intermediates_by_key.get(authority_key_id.key_identifier or b"", self.intermediate),
            self.root,
        )


# ---- founding, restoring, renewing


def found(cluster_id: str, kek: bytes, now_ms: int, random: Random) -> Sealed:
    """Create a root and its first intermediate.

    Args:
        cluster_id: 32 hex digits.
        kek: :data:`KEK_BYTES` random bytes that seal both keys.
        now_ms: Unix milliseconds.
        random: Returns random bytes for serial numbers and nonces.
    """
    key = Ed25519PrivateKey.generate()
    name = _name("root", cluster_id)
    root = (
        _authority_builder(key.public_key(), name, name, now_ms, now_ms + ROOT_MS, random)
        .add_extension(x509.BasicConstraints(ca=True, path_length=1), critical=True)
        .sign(key, None)
    )
    intermediate = _sign_intermediate(root, key, (), kek, (now_ms, now_ms), random)
    return Sealed(_pem(root), _seal(kek, "root", key, random), intermediate)


def restore(sealed: Sealed, kek: bytes, random: Random) -> Authority:
    """Return the authority in ``sealed`` with its signing key unsealed. The root key stays sealed.

    Raises:
        SealError: ``kek`` is not the key that sealed it.
        ValueError: A text is damaged.
    """
    root = x509.load_pem_x509_certificate(sealed.root.encode())
    certificates, sealed_key = _split(sealed.intermediate)
    key = _unseal(kek, "intermediate", certificates[0], sealed_key)
    return Authority(root, certificates, key, random)


def renew(sealed: Sealed, kek: bytes, now_ms: int, random: Random, believed_ms: int = 0) -> Sealed:
    """Return ``sealed`` with a new intermediate that the root signed; the two newest old ones stay listed.

    The new one expires 90 days after the latest time that a member may have: now, ``believed_ms``, or the
    start of the root or of the previous intermediate, which released agents use to check a chain.

    Raises:
        SealError: ``kek`` is not the key that sealed the root key, or the root key is missing.
        ValueError: A text is damaged.
    """
    if sealed.root_key is None:
        raise SealError("the root key is missing")
    root = x509.load_pem_x509_certificate(sealed.root.encode())
    key = _unseal(kek, "root", root, armoured(sealed.root_key))
    earlier, _ = _split(sealed.intermediate)
    began_ms = (_ms(certificate.not_valid_before_utc) for certificate in (root, *earlier[:1]))
    latest_ms = max(now_ms, believed_ms, *began_ms)
    return dataclasses.replace(
        sealed, intermediate=_sign_intermediate(root, key, earlier[:2], kek, (now_ms, latest_ms), random)
    )


def _sign_intermediate(  # noqa: PLR0913, PLR0917 - one parameter for each part
    root: x509.Certificate,
    root_key: Ed25519PrivateKey,
    earlier: tuple[x509.Certificate, ...],
    kek: bytes,
    times_ms: tuple[int, int],
    random: Random,
) -> str:
    """Sign an intermediate that begins at the first of ``times_ms`` and lasts 90 days from the second."""
    key = Ed25519PrivateKey.generate()
    name = _name("intermediate", _cluster_id(root))
    now_ms, latest_ms = times_ms
    until_ms = min(latest_ms + INTERMEDIATE_MS, _ms(root.not_valid_after_utc))
    certificate = (
        _authority_builder(key.public_key(), name, root.subject, now_ms, until_ms, random)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_identifier_of(root), critical=False)
        .sign(root_key, None)
    )
    return "".join(map(_pem, (certificate, *earlier))) + _seal(kek, "intermediate", key, random)


def _authority_builder(  # noqa: PLR0913, PLR0917 - one parameter for each part
    key: Ed25519PublicKey, subject: x509.Name, issuer: x509.Name, now_ms: int, until_ms: int, random: Random
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(_serial(random))
        .not_valid_before(_moment(now_ms - EARLY_MS))
        .not_valid_after(_moment(until_ms))
        .add_extension(SIGNS_CERTIFICATES, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )


# ---- parts of certificates


def _usage(*, handshakes: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=handshakes,
        key_cert_sign=not handshakes,
        crl_sign=not handshakes,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


_IS_LEAF: Final = x509.BasicConstraints(ca=False, path_length=None)
SIGNS_HANDSHAKES: Final = _usage(handshakes=True)
SIGNS_CERTIFICATES: Final = _usage(handshakes=False)


def _name(common_name: str, cluster_id: str) -> x509.Name:
    return x509.Name(
        [
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, cluster_id),
            x509.NameAttribute(NameOID.COMMON_NAME, common_name),
        ]
    )


def _cluster_id(certificate: x509.Certificate) -> str:
    attributes = certificate.subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)
    if len(attributes) != 1:
        raise ValueError("the root certificate does not contain a cluster id")
    return str(attributes[0].value)


def _uri(text: str) -> x509.SubjectAlternativeName:
    return x509.SubjectAlternativeName([x509.UniformResourceIdentifier(text)])


def _identifier_of(issuer: x509.Certificate) -> x509.AuthorityKeyIdentifier:
    identifier = issuer.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
    return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(identifier)


def _key_id(certificate: x509.Certificate) -> bytes:
    return certificate.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value.digest


def _serial(random: Random) -> int:
    """Return a random serial number that always encodes to 16 bytes: top bits 01, 126 random bits (C2)."""
    return (int.from_bytes(random(16), "big") >> 2) | (1 << 126)


def _moment(unix_ms: int) -> dt.datetime:
    return dt.datetime.fromtimestamp(unix_ms // 1000, dt.UTC)


def _ms(moment: dt.datetime) -> int:
    return int(moment.timestamp() * 1000)


def _pem(certificate: x509.Certificate) -> str:
    return certificate.public_bytes(Encoding.PEM).decode()


# ---- sealing


def _seal(kek: bytes, label: str, key: Ed25519PrivateKey, random: Random) -> str:
    """Return ``key`` encrypted under ``kek`` (AES-256-GCM), bound to its label and its public half.

    ``kek`` has 32 random bytes, so no slow key derivation is needed.
    """
    nonce = random(_NONCE)
    bound = _bound(label, key.public_key())
    closed = nonce + AESGCM(checked(kek)).encrypt(nonce, key.private_bytes_raw(), bound)
    return armour(closed)


def _unseal(kek: bytes, label: str, certificate: x509.Certificate, closed: bytes) -> Ed25519PrivateKey:
    public_key = certificate.public_key()
    if not isinstance(public_key, Ed25519PublicKey) or len(closed) <= _NONCE:
        raise ValueError("the certificate or its encrypted key does not belong to this certificate authority")
    try:
        key_bytes = AESGCM(checked(kek)).decrypt(closed[:_NONCE], closed[_NONCE:], _bound(label, public_key))
    except InvalidTag as failure:
        raise SealError(f"the key of the {label} cannot be decrypted") from failure
    return Ed25519PrivateKey.from_private_bytes(key_bytes)


def _bound(label: str, key: Ed25519PublicKey) -> bytes:
    return _SEAL_DOMAIN + label.encode() + b"\0" + key.public_bytes_raw()


def _split(text: str) -> tuple[tuple[x509.Certificate, ...], bytes]:
    certificates = x509.load_pem_x509_certificates(text.partition(BEGIN)[0].encode())
    return tuple(certificates), armoured(text)
