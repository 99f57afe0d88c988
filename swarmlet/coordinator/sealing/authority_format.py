"""Defines the stored form of the certificate authority, and checks the key that encrypts it. Pure.

``authority/ca.py`` encrypts; this module converts its data to text and back.
"""

from __future__ import annotations

import base64
import dataclasses
from typing import Final

#: Length of the key that seals the CA's keys.
KEK_BYTES: Final = 32

BEGIN: Final = "-----BEGIN SWARMLET SEALED KEY-----\n"
END: Final = "-----END SWARMLET SEALED KEY-----\n"


class SealError(ValueError):
    """A sealed key cannot be unsealed: the key file is a different one, or the sealed text was changed."""


@dataclasses.dataclass(frozen=True, slots=True)
class Sealed:
    """The stored files, as PEM. ``root_key`` may be stored elsewhere; it is needed every second month.

    Attributes:
        root: The root certificate.
        root_key: The sealed root key; ``None`` when it is stored elsewhere.
        intermediate: The certificate of the signing intermediate, earlier ones, then its sealed key. One
            text, so that certificate and key change together.
    """

    root: str
    root_key: str | None
    intermediate: str


def checked(kek: bytes) -> bytes:
    """Return ``kek``; refuse a weak one.

    A missing key must never be used as an empty one (GHSA-cxm9-4m6p-24mc).

    Raises:
        SealError: The key is empty, all zero, or of the wrong length.
    """
    if len(kek) != KEK_BYTES or not any(kek):
        raise SealError("the encryption key is empty or has the wrong length")
    return kek


def armour(closed: bytes) -> str:
    """Return sealed bytes as text in the style of PEM (RFC 7468)."""
    return f"{BEGIN}{base64.b64encode(closed).decode()}\n{END}"


def armoured(text: str) -> bytes:
    """Return the sealed bytes in ``text``.

    Raises:
        ValueError: The text has no sealed bytes, or they are damaged.
    """
    _, begin, rest = text.partition(BEGIN)
    body, end, _ = rest.partition(END)
    if not begin or not end:
        raise ValueError("the file contains no encrypted key")
    return base64.b64decode(body.strip(), validate=True)
