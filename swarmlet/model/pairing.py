"""Pairing without a token: the short code that both ends show, and its calculation. Pure.

A device without a token and a coordinator that never met agree on six characters that a person compares
(short authentication strings: Vaudenay, CRYPTO 2005; ZRTP, RFC 6189, section 4.4). The device commits to its
random value before it sees the coordinator's, so that an attacker between the two has one guess in 2^30 for
each exchange: the attacker cannot try values until two codes are equal.
"""

from __future__ import annotations

import hmac
from typing import Final, NamedTuple

import msgspec

from swarmlet.model.digest import sha256

#: Bytes of each side's random value, and of a commitment.
RANDOM: Final = 32
#: The most characters of a device's hardware description.
MOST_HARDWARE: Final = 120

_COMMIT: Final = b"swarmlet/pair-commit/v1\0"
_CODE: Final = b"swarmlet/pair-code/v1\0"
#: Crockford's base 32: without letters that look like digits or other letters.
_ALPHABET: Final = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
_SYMBOLS: Final = 6
_READ: Final = str.maketrans("OIL", "011", "- ")

_encoder = msgspec.msgpack.Encoder()


class Transcript(NamedTuple):
    """All values that both ends must have received alike for their codes to be equal.

    Attributes:
        cluster_id: 32 hex digits.
        key: SHA-256 of the cluster's public key, 32 bytes: the device's pin, the coordinator's own.
        public_key: Public half of the key for the device's token, 32 bytes.
        name: The node name the device asks for.
        node_class: The class that the device determined for itself.
        hardware: The device's description of its hardware, for people.
        exporter: TLS exporter of the connection, 32 bytes.
        theirs: The device's random value.
        ours: The coordinator's random value.
    """

    cluster_id: str
    key: bytes
    public_key: bytes
    name: str
    node_class: str
    hardware: str
    exporter: bytes
    theirs: bytes
    ours: bytes


def commitment(value: bytes) -> bytes:
    """Return the commitment that a device sends before it receives the coordinator's random value."""
    return sha256(_COMMIT + value).digest()


def opens(value: bytes, committed: bytes) -> bool:
    """Return whether ``committed`` is the commitment to ``value``."""
    return len(value) == RANDOM and hmac.compare_digest(commitment(value), committed)


def code_of(transcript: Transcript) -> str:
    """Return the code, as ``7KD-2QF``: 30 bits of a hash over everything."""
    digest = sha256(_CODE + _encoder.encode(tuple(transcript))).digest()
    number = int.from_bytes(digest[:4], "big") >> 2
    symbols = "".join(_ALPHABET[number >> shift & 31] for shift in range(25, -1, -5))
    return f"{symbols[:3]}-{symbols[3:]}"


def read_code(text: str) -> str | None:
    """Return a typed code in the form of :func:`code_of`; ``None`` when the text is no code."""
    plain = text.strip().upper().translate(_READ)
    if len(plain) != _SYMBOLS or not set(plain) <= set(_ALPHABET):
        return None
    return f"{plain[:3]}-{plain[3:]}"
