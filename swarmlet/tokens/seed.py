"""Makes join tokens and checks signatures as the native part does, on systems that have none.

``native/core/src/token.rs`` defines the text of a token.
"""

from __future__ import annotations

import base64
import os
import zlib
from typing import Final

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

from swarmlet.errors import Code, error

_PREFIX: Final = b"swarm_join_"
_VERSION: Final = b"\x01"
_SIGNATURE_BYTES: Final = 64


class TokenSeed:
    """The one-use key of a new token."""

    def __init__(self, seed: bytes) -> None:
        self._seed = seed
        self.public_key = Ed25519PrivateKey.from_private_bytes(seed).public_key().public_bytes_raw()

    @classmethod
    def generate(cls) -> TokenSeed:
        """Return a random one."""
        return cls(os.urandom(32))

    def assemble(self, signed: bytes) -> str:
        """Return the text of the token with these claims, which their signature follows.

        Raises:
            SwarmletError: The claims are for another key.
        """
        claims = signed[:-_SIGNATURE_BYTES]
        if self.public_key not in claims:
            raise error(Code.INTERNAL, detail="the coordinator signed a token for another key")
        text = _PREFIX + _coded(_VERSION + len(claims).to_bytes(2) + signed + self._seed)
        return (text + _coded(zlib.crc32(text).to_bytes(4))).decode()


def verify(key: bytes, message: bytes, signature: bytes) -> bool:
    """Return whether an Ed25519 key has signed a message."""
    try:
        Ed25519PublicKey.from_public_bytes(key).verify(signature, message)
    except (InvalidSignature, ValueError):
        return False
    return True


def _coded(data: bytes) -> bytes:
    return base64.urlsafe_b64encode(data).rstrip(b"=")
