"""Reads and writes the frames of SPDY/3 that Kubernetes clients use. Pure.

kubectl before 1.30 runs commands over SPDY, and every version forwards ports over it. These clients use no
flow control and no settings, so such frames are skipped.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterator
from typing import Final, NamedTuple

_HEAD: Final = struct.Struct(">II")
_NUMBER: Final = struct.Struct(">I")
_CONTROL: Final = 0x8003_0000
_SYN_STREAM, _SYN_REPLY, _RST_STREAM, _PING, _HEADERS = 1, 2, 3, 6, 8
_FIN: Final = 1
_STREAM_MASK: Final = 0x7FFF_FFFF
#: Most bytes of a frame, and of the headers of a stream; clients send 32 KiB, and some dozen bytes.
LONGEST: Final = 1 << 20
_LONGEST_HEADERS: Final = 16 * 1024

_WORDS: Final = (
    "options head post put delete trace accept accept-charset accept-encoding accept-language accept-ranges"
    " age allow authorization cache-control connection content-base content-encoding content-language"
    " content-length content-location content-md5 content-range content-type date etag expect expires from"
    " host if-match if-modified-since if-none-match if-range if-unmodified-since last-modified location"
    " max-forwards pragma proxy-authenticate proxy-authorization range referer retry-after server te trailer"
    " transfer-encoding upgrade user-agent vary via warning www-authenticate method get status 200_OK version"
    " HTTP/1.1 url public set-cookie keep-alive origin"
)
#: The dictionary for the compression of headers, as the specification fixes it (section 2.6.10.1).
DICTIONARY: Final = b"".join(
    _NUMBER.pack(len(word)) + word.replace("_", " ").encode() for word in _WORDS.split()
) + (
    b"100101201202205206300302303304305306307402405406407408409410411412413414415416417502504505"
    b"203 Non-Authoritative Information204 No Content301 Moved Permanently400 Bad Request401 Unauthorized"
    b"403 Forbidden404 Not Found500 Internal Server Error501 Not Implemented503 Service Unavailable"
    b"Jan Feb Mar Apr May Jun Jul Aug Sept Oct Nov Dec 00:00:00 Mon, Tue, Wed, Thu, Fri, Sat, Sun, GMT"
    b"chunked,text/html,image/png,image/jpg,image/gif,application/xml,application/xhtml+xml,text/plain,"
    b"text/javascript,publicprivatemax-age=gzip,deflate,sdchcharset=utf-8charset=iso-8859-1,utf-,*,enq=0."
)


class Opened(NamedTuple):
    """A new stream of the client; the names of its headers are in lower case."""

    stream: int
    headers: dict[str, str]


class Data(NamedTuple):
    """Bytes of a stream; with ``is_last`` the client sends no more on it."""

    stream: int
    data: bytes
    is_last: bool = False


class Reset(NamedTuple):
    """A stream that the client has given up in both directions."""

    stream: int


class Ping(NamedTuple):
    """A request for the same frame."""

    data: bytes


Frame = Opened | Data | Reset | Ping


class Framing:
    """The frames of one connection, whose headers share the state of their compression."""

    def __init__(self) -> None:
        self._held = bytearray()
        self._inflate = zlib.decompressobj(zdict=DICTIONARY)
        self._deflate = zlib.compressobj(zdict=DICTIONARY)

    def feed(self, data: bytes) -> Iterator[Frame]:
        """Yield the frames that are complete now.

        Raises:
            ValueError: The bytes are no frames, or one is too long.
        """
        self._held += data
        while len(self._held) >= _HEAD.size:
            first, second = _HEAD.unpack_from(self._held)
            is_last, length = bool(second >> 24 & _FIN), second & 0xFF_FFFF
            if length > LONGEST:
                raise ValueError(f"a frame of {length} bytes")
            if len(self._held) < _HEAD.size + length:
                return
            payload = bytes(self._held[_HEAD.size : _HEAD.size + length])
            del self._held[: _HEAD.size + length]
            if first <= _STREAM_MASK:
                yield Data(first, payload, is_last)
                continue
            try:
                frames = list(self._control(first ^ _CONTROL, payload, is_last=is_last))
            except (struct.error, zlib.error) as damage:
                raise ValueError(f"a damaged frame: {damage}") from None
            yield from frames

    def reply(self, stream: int) -> bytes:
        """Return the frame that accepts a stream."""
        headers = self._deflate.compress(_NUMBER.pack(0)) + self._deflate.flush(zlib.Z_SYNC_FLUSH)
        return _frame(_CONTROL | _SYN_REPLY, _NUMBER.pack(stream) + headers)

    def _control(self, kind: int, payload: bytes, *, is_last: bool) -> Iterator[Frame]:
        if kind > 0xFFFF:
            raise ValueError("another version than SPDY/3")
        if kind == _PING:
            yield Ping(payload)
        elif kind in {_SYN_STREAM, _RST_STREAM, _HEADERS}:
            stream = _NUMBER.unpack_from(payload)[0] & _STREAM_MASK
            if kind == _RST_STREAM:
                yield Reset(stream)
                return
            headers = self._headers(payload[10 if kind == _SYN_STREAM else 4 :])
            if kind == _SYN_STREAM:
                yield Opened(stream, headers)
            if is_last:
                yield Data(stream, b"", is_last=True)

    def _headers(self, compressed: bytes) -> dict[str, str]:
        block = self._inflate.decompress(compressed, _LONGEST_HEADERS)
        if self._inflate.unconsumed_tail or self._inflate.eof:
            raise ValueError("the headers of a stream are too long")
        texts, at = [], _NUMBER.size
        for _ in range(2 * _NUMBER.unpack_from(block)[0]):
            start = at + _NUMBER.size
            at = start + _NUMBER.unpack_from(block, at)[0]
            texts.append(block[start:at].decode())
        return {name.lower(): value for name, value in zip(texts[::2], texts[1::2], strict=True)}


def data_frame(stream: int, data: bytes, *, is_last: bool = False) -> bytes:
    """Return the frame with bytes of a stream."""
    return _frame(stream, data, _FIN if is_last else 0)


def pong(ping: Ping) -> bytes:
    """Return the answer to a ping."""
    return _frame(_CONTROL | _PING, ping.data)


def _frame(first: int, payload: bytes, flags: int = 0) -> bytes:
    return _HEAD.pack(first, flags << 24 | len(payload)) + payload
