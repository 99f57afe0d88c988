"""Packs and unpacks a delta: an xz stream of blocks (``native/core/src/delta.rs``), each after its length."""

from __future__ import annotations

import lzma
import struct
from collections.abc import Iterable, Iterator
from typing import IO, Final

from swarmlet import _native

_LENGTH: Final = struct.Struct(">I")
#: A larger dictionary gains less than 1%, and a node needs memory for all of it.
_DICTIONARY: Final = 2 << 20
_MOST_MEMORY: Final = _DICTIONARY + (1 << 20)
#: The thorough search packs 10% better and takes four times as long, which is 20 s for these bytes.
_THOROUGH_BYTES: Final = 32 << 20
_PIECE: Final = 64 * 1024


def encode_block(encoder: _native.DeltaEncoder, new: bytes) -> bytes:
    """Return the part of a delta that yields at most ``DELTA_BLOCK`` new bytes, not packed yet."""
    block = encoder.encode(new)
    return _LENGTH.pack(len(block)) + block


def pack(pieces: Iterable[bytes], size: int) -> Iterator[bytes]:
    """Yield a delta for the ``size`` bytes of its encoded blocks."""
    preset = 6 if size <= _THOROUGH_BYTES else 1
    packer = lzma.LZMACompressor(
        filters=[{"id": lzma.FILTER_LZMA2, "preset": preset, "dict_size": _DICTIONARY}]
    )
    yield from map(packer.compress, pieces)
    yield packer.flush()


def rebuild(delta: IO[bytes], decoder: _native.DeltaDecoder, size: int) -> Iterator[bytes]:
    """Yield the ``size`` bytes that a delta describes, in less than 10 MB of memory.

    Raises:
        ValueError: The delta is damaged or cut off, or describes more bytes.
    """
    unpacker = lzma.LZMADecompressor(lzma.FORMAT_XZ, _MOST_MEMORY)

    def read(count: int) -> bytes:
        pieces = []
        while count:
            packed = delta.read(_PIECE) if unpacker.needs_input else b""
            if unpacker.eof or (unpacker.needs_input and not packed):
                raise ValueError("it ends too early")
            pieces.append(unpacker.decompress(packed, count))
            count -= len(pieces[-1])
        return b"".join(pieces)

    try:
        while size:
            (length,) = _LENGTH.unpack(read(_LENGTH.size))
            new = decoder.decode(read(length)) if length <= _native.DELTA_MOST_BYTES else b""
            if not 0 < len(new) <= size:
                raise ValueError("a block has a wrong size")
            size -= len(new)
            yield new
    except (lzma.LZMAError, _native.NativeError) as fault:
        raise ValueError(fault.args[-1].lower()) from fault
