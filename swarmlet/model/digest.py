"""SHA-256 (FIPS 180-4) by the native extension, which uses the processor's instructions for it.

``hashlib`` loads OpenSSL, which takes 4 MB of an agent's memory; in the images it has no assembler, and is
several times slower. Here it serves the clients for macOS and Windows, which have no extension.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import IO, TYPE_CHECKING, Final, cast

if TYPE_CHECKING:
    from swarmlet._native import Sha256, Xxh128

#: Bytes of a file that are read at a time.
_PIECE: Final = 256 * 1024


@cache
def _implementation() -> type[Sha256]:
    try:
        from swarmlet._native import Sha256  # noqa: PLC0415 - most clients hash nothing
    except ImportError:
        import hashlib  # noqa: PLC0415 - likewise

        return cast("type[Sha256]", hashlib.sha256)
    return Sha256


def sha256(data: bytes | bytearray | memoryview = b"") -> Sha256:
    """Return a hash that has begun with ``data``, as ``hashlib.sha256`` does."""
    digest = _implementation()()
    digest.update(data)
    return digest


@cache
def _quick_implementation() -> type[Xxh128] | None:
    try:
        from swarmlet._native import Xxh128  # noqa: PLC0415 - as above
    except ImportError:
        return None
    return Xxh128


def xxh128() -> Xxh128 | None:
    """Return a new hash that finds damage many times faster than SHA-256; ``None`` without the extension."""
    kind = _quick_implementation()
    return None if kind is None else kind()


@cache
def find_hash_functions() -> tuple[Callable[[bytes], bytes], Callable[[bytes], bytes] | None]:
    """Return functions for the SHA-256 and the XXH128 of bytes, each in a single call.

    Without the extension there is none for XXH128.
    """
    try:
        from swarmlet._native import hash_sha256, hash_xxh128  # noqa: PLC0415 - as above
    except ImportError:
        return lambda data: sha256(data).digest(), None
    return hash_sha256, hash_xxh128


def sha256_hex(data: bytes) -> str:
    """Return the SHA-256 of ``data`` as 64 small hexadecimal digits."""
    return sha256(data).hexdigest()


def sha256_of_file(file: IO[bytes]) -> Sha256:
    """Return the hash of an open file from its position to its end."""
    digest = sha256()
    while piece := file.read(_PIECE):
        digest.update(piece)
    return digest


class Growing:
    """The SHA-256 of a file that arrives in order, updated with each piece. For one thread at a time."""

    def __init__(self) -> None:
        self._digest = sha256()
        self._seen = 0

    def update(self, data: bytes | bytearray | memoryview) -> str:
        """Add the next bytes of the file; return the digest so far."""
        self._digest.update(data)
        self._seen += len(data)
        return self._digest.hexdigest()

    def follow(self, file: IO[bytes]) -> str:
        """Read the bytes that were not read before, up to the current end; return the digest of all bytes."""
        file.seek(self._seen)
        while piece := file.read(_PIECE):
            self.update(piece)
        return self._digest.hexdigest()
