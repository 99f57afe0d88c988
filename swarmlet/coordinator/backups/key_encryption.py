"""Encrypts the keys in a backup with a passphrase. One of the modules that use ``cryptography``.

scrypt (RFC 7914) makes guessing slow, and needs 32 MB for a moment. AES-256-GCM binds the keys to the
database and the manifest of the backup, so that these cannot be replaced without the passphrase.
"""

from __future__ import annotations

import os
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.kdf.scrypt import Scrypt

from swarmlet.coordinator.sealing.authority_format import SealError

_DOMAIN: Final = b"swarmlet/backup-keys/v1\0"
_SALT: Final = 16
_NONCE: Final = 12
# As strong as OWASP's first choice (2024) with a quarter of its memory, for small machines.
_COST, _BLOCK, _TIMES = 1 << 15, 8, 3


def seal(passphrase: bytes, keys: bytes, beside: bytes) -> bytes:
    """Return ``keys`` encrypted with ``passphrase``; decrypting them takes the same ``beside``."""
    salt, nonce = os.urandom(_SALT), os.urandom(_NONCE)
    return salt + nonce + _cipher(passphrase, salt).encrypt(nonce, keys, _DOMAIN + beside)


def unseal(passphrase: bytes, closed: bytes, beside: bytes) -> bytes:
    """Return the decrypted keys.

    Raises:
        SealError: The passphrase is wrong, or ``beside`` differs.
    """
    salt, nonce, rest = closed[:_SALT], closed[_SALT : _SALT + _NONCE], closed[_SALT + _NONCE :]
    try:
        return _cipher(passphrase, salt).decrypt(nonce, rest, _DOMAIN + beside)
    except (InvalidTag, ValueError) as failure:
        raise SealError("the keys cannot be decrypted with this passphrase") from failure


def _cipher(passphrase: bytes, salt: bytes) -> AESGCM:
    if not passphrase:
        raise SealError("the passphrase must not be empty")
    return AESGCM(Scrypt(salt=salt, length=32, n=_COST, r=_BLOCK, p=_TIMES).derive(passphrase))
