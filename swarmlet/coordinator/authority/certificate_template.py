"""Creates certificates quickly by filling the variable fields of a template. Pure.

DER writes the length of each value before the value (X.690, 8.1). So if every variable field has a fixed
length, two certificates differ only in the bytes of these fields.
"""

from __future__ import annotations

import datetime as dt
import functools
from collections.abc import Mapping
from itertools import pairwise
from typing import Final, NamedTuple

#: From the year 2050 on dates have a longer form (RFC 5280, section 4.1.2.5).
_LONG_DATES_MS: Final = 2_524_608_000_000
_DAY_MS: Final = 86_400_000

#: ``AlgorithmIdentifier`` of Ed25519 (RFC 8410, section 3).
_ED25519: Final = bytes.fromhex("300506032b6570")
_SEQUENCE: Final = 0x30
_BITS: Final = 0x03


class Leaf(NamedTuple):
    """The variable fields of a certificate; a coordinator's has no ``node_uid``."""

    public_key: bytes
    node_uid: str
    serial: int
    from_ms: int
    until_ms: int

    def fields(self) -> dict[str, bytes]:
        """Return the fields in their encoded form."""
        fields = {
            "serial": self.serial.to_bytes(16, "big"),
            "beginning": _date(self.from_ms),
            "end": _date(self.until_ms),
            "key": self.public_key,
        }
        return {**fields, "node": self.node_uid.encode()} if self.node_uid else fields

    @property
    def shape(self) -> tuple[bool, bool, bool]:
        """Return the properties that certificates from one template must share."""
        return bool(self.node_uid), self.from_ms < _LONG_DATES_MS, self.until_ms < _LONG_DATES_MS

    def model(self) -> Leaf:
        """Return fields of the same shape with values that are unique in the template certificate."""
        _, short_beginning, short_end = self.shape
        return Leaf(
            public_key=bytes(range(32)),
            node_uid="ffffffff-ffff-ffff-ffff-ffffffffffff" if self.node_uid else "",
            serial=(1 << 127) - 1,
            from_ms=0 if short_beginning else _LONG_DATES_MS,
            until_ms=_DAY_MS if short_end else _LONG_DATES_MS + _DAY_MS,
        )


class Stamp:
    """The signed part of a certificate, as a template with variable fields.

    Args:
        body: The ``tbsCertificate`` of the template certificate.
        marks: The value of each field in ``body``; each must occur, and none may overlap another.
    """

    def __init__(self, body: bytes, marks: Mapping[str, bytes]) -> None:
        places = []
        for name, mark in marks.items():
            offset = body.find(mark)
            if offset < 0:
                raise ValueError(f"the certificate has no {name}")
            while offset >= 0:
                places.append((offset, offset + len(mark), name))
                offset = body.find(mark, offset + len(mark))
        places.sort()
        if any(span[1] > next_span[0] for span, next_span in pairwise(places)):
            raise ValueError("fields of the certificate overlap")
        self._lengths = {name: len(mark) for name, mark in marks.items()}
        self._fields = [name for _, _, name in places]
        edges = [0, *(edge for begin, end, _ in places for edge in (begin, end)), len(body)]
        self._between = [body[begin:end] for begin, end in zip(edges[::2], edges[1::2], strict=True)]

    def body(self, fields: Mapping[str, bytes]) -> bytes:
        """Return the signed part of the certificate with these fields.

        Raises:
            ValueError: A field has the wrong length.
        """
        for name, length in self._lengths.items():
            if len(fields[name]) != length:
                raise ValueError(f"{name} is {len(fields[name])} bytes long, but must be {length}")
        parts = [self._between[0]]
        for name, text in zip(self._fields, self._between[1:], strict=True):
            parts += (fields[name], text)
        return b"".join(parts)


def signed(body: bytes, signature: bytes) -> bytes:
    """Return the certificate with a body and its Ed25519 signature (RFC 5280, section 4.1)."""
    return _der(_SEQUENCE, body + _ED25519 + _der(_BITS, b"\0" + signature))


def _der(tag: int, content: bytes) -> bytes:
    length = len(content)
    if length < 0x80:
        return bytes((tag, length)) + content
    size = (length.bit_length() + 7) // 8
    return bytes((tag, 0x80 | size)) + length.to_bytes(size, "big") + content


def _date(unix_ms: int) -> bytes:
    form = "%y%m%d%H%M%SZ" if unix_ms < _LONG_DATES_MS else "%Y%m%d%H%M%SZ"
    return _formatted(unix_ms // 1000, form)


@functools.lru_cache(maxsize=4)  # the certificates of one second have the same dates
def _formatted(unix_s: int, form: str) -> bytes:
    return dt.datetime.fromtimestamp(unix_s, dt.UTC).strftime(form).encode()
