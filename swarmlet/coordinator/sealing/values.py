"""Encrypts the users' secrets that the cluster stores. One of the few modules that use ``cryptography``.

All secrets have one format in records, in the log of commands and between coordinators::

    version (1 byte) | id of the key (8) | nonce (12) | AES-256-GCM of the value

The encryption binds a value to its context (*about*): its owner and its name. A value that was moved to
another workload or name cannot be decrypted. Nonces are random, which is safe for 2^32 values per key.
"""

from __future__ import annotations

import hmac
import os
from collections.abc import Callable, Sequence
from typing import Final, Self

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDFExpand

from swarmlet.coordinator.sealing.authority_format import SealError, armour, armoured, checked

_VERSION: Final = b"\x01"
_ID: Final = 8
_NONCE: Final = 12
_HEAD: Final = len(_VERSION) + _ID + _NONCE
_KEY: Final = 32
#: Most keys of one cluster: enough for years with one new key a day.
MOST: Final = 1000
_FILE: Final = b"swarmlet/data-keys/v1\0"
_VALUE: Final = b"swarmlet/value/v1\0"

Random = Callable[[int], bytes]


class DataKeys:
    """The keys for values: the newest one encrypts, and each decrypts its own values.

    All parts of a coordinator share one object, so that :meth:`turn` applies to all of them.

    Args:
        keys: The keys of 32 random bytes each, the newest first.
        random: Returns random bytes.
    """

    def __init__(self, keys: Sequence[bytes], random: Random = os.urandom) -> None:
        if not keys:
            raise ValueError("there is no key")
        self._random = random
        self._use(tuple(map(checked, keys)))

    def _use(self, keys: tuple[bytes, ...]) -> None:
        # Other threads may be encrypting, so the new cipher must be there before its id is used.
        self._ciphers = {_derived(key, b"id")[:_ID]: AESGCM(_derived(key, b"close")) for key in keys}
        self._id = next(iter(self._ciphers))
        self._mark = _derived(keys[0], b"mark")
        self._keys = keys

    @classmethod
    def new(cls, random: Random = os.urandom) -> Self:
        """Return keys with one new key."""
        return cls([random(_KEY)], random)

    def seal(self, value: bytes, *about: str) -> bytes:
        """Return ``value`` encrypted; decrypting it takes the same ``about``."""
        key, nonce = self._id, self._random(_NONCE)
        return _VERSION + key + nonce + self._ciphers[key].encrypt(nonce, value, _bound(about))

    def unseal(self, closed: bytes, *about: str) -> bytes:
        """Return the value in ``closed``.

        Raises:
            SealError: No key here encrypted it, ``about`` differs, or it was changed.
        """
        cipher = self._ciphers.get(closed[len(_VERSION) : len(_VERSION) + _ID])
        if cipher is None or not closed.startswith(_VERSION):
            raise SealError("the value was encrypted with a different key")
        try:
            return cipher.decrypt(closed[_HEAD - _NONCE : _HEAD], closed[_HEAD:], _bound(about))
        except (InvalidTag, ValueError) as failure:
            raise SealError("the value was modified, or belongs to another record") from failure

    def mark(self, data: bytes) -> str:
        """Return a keyed digest of ``data``, which reveals nothing about the data without the key."""
        return hmac.digest(self._mark, data, "sha256").hex()

    def turn(self, keep: Callable[[DataKeys], None]) -> None:
        """Encrypt with a new key from now on. Every earlier key stays for decryption.

        Args:
            keep: Stores all keys on disk, before the new one is used.

        Raises:
            OverflowError: There are :data:`MOST` keys already.
        """
        if len(self._keys) >= MOST:
            raise OverflowError(f"the cluster has {MOST} keys")
        new_keys = (self._random(_KEY), *self._keys)
        keep(DataKeys(new_keys, self._random))
        self._use(new_keys)

    # ---- the file

    def to_text(self, kek: bytes) -> str:
        """Return all keys encrypted with ``kek``, in their form on disk."""
        nonce = self._random(_NONCE)
        return armour(nonce + AESGCM(checked(kek)).encrypt(nonce, b"".join(self._keys), _FILE))

    @classmethod
    def from_text(cls, text: str, kek: bytes, random: Random = os.urandom) -> Self:
        """Return the keys that :meth:`to_text` encrypted.

        Raises:
            SealError: ``kek`` is not the key that encrypted them.
            ValueError: The text is damaged.
        """
        closed = armoured(text)
        try:
            keys = AESGCM(checked(kek)).decrypt(closed[:_NONCE], closed[_NONCE:], _FILE)
        except InvalidTag as failure:
            raise SealError("the data encryption keys cannot be decrypted") from failure
        return cls([keys[start : start + _KEY] for start in range(0, len(keys), _KEY)], random)


def _derived(key: bytes, purpose: bytes) -> bytes:
    """Return the key for one purpose (RFC 5869); ``key`` is random, so there is nothing to extract."""
    return HKDFExpand(SHA256(), _KEY, b"swarmlet/data-key/v1/" + purpose).derive(key)


def _bound(about: Sequence[str]) -> bytes:
    return _VALUE + msgspec.msgpack.encode(about)
