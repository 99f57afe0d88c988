"""HTTP/1.1 as a client of the coordinator needs it, over any connected socket (RFC 9112).

``http.client`` and ``h11`` do the same and more, but would slow every command: h11 has 15 modules.
"""

from __future__ import annotations

import io
import socket
from collections.abc import Iterator, Mapping
from typing import Final

from swarmlet.client.endpoints import Way
from swarmlet.system import portable

#: The longest line of a head, the most lines of one, and the digits of a chunk's length.
_LONGEST, _MOST, _DIGITS = 65_536, 200, 16
_CONTINUE: Final = 100
SWITCHING: Final = 101
_BODILESS = frozenset({SWITCHING, 204, 304})
_HEX = frozenset(b"0123456789abcdefABCDEF")

Payload = bytes | Iterator[bytes] | None


class BrokenAnswerError(Exception):
    """The bytes that arrived are not, or not yet, a whole answer."""


class Answer:
    """The answer to a request; its body is read as it arrives.

    Args:
        reader: The stream of the answer; other answers may follow on it.

    Raises:
        BrokenAnswerError: It has no proper head.
        OSError: The connection broke.
    """

    def __init__(self, reader: io.BufferedReader) -> None:
        self._reader = reader
        self.status, self.headers, is_old = _head(reader)
        while self.status == _CONTINUE:
            self.status, self.headers, is_old = _head(reader)
        length = self.headers.get("content-length")
        self._is_chunked = "chunked" in self.headers.get("transfer-encoding", "").lower()
        #: Bytes that are left, of this chunk or in all; ``None``: until the connection ends.
        self._left = 0 if self._is_chunked or self.status in _BODILESS else _length(length)
        self._is_over = self.status in _BODILESS
        connection = self.headers.get("connection", "").lower()
        #: Whether the connection ends with this answer.
        self.will_close = (
            "close" in connection or (is_old and "keep-alive" not in connection) or self._left is None
        )

    def pieces(self) -> Iterator[bytes]:
        """Yield the body as it arrives.

        Raises:
            BrokenAnswerError: The connection ended within it.
            OSError: The connection broke.
        """
        while not self._is_over:
            if self._is_chunked and self._left == 0:
                self._left = self._next_chunk()
            if self._left == 0:
                self._is_over = True
                return
            data = self._reader.read1(_LONGEST if self._left is None else min(self._left, _LONGEST))
            if not data and self._left is not None:
                raise BrokenAnswerError("in the middle of the response")
            if self._left is None:
                self._is_over = not data
            else:
                self._left -= len(data)
                if self._is_chunked and self._left == 0:
                    _line(self._reader)
            if data:
                yield data

    def read(self) -> bytes:
        """Return the rest of the body; errors as :meth:`pieces`."""
        return b"".join(self.pieces())

    def _next_chunk(self) -> int:
        """Return the length of the next chunk; 0 behind the last one, whose trailers are read."""
        digits = _line(self._reader).partition(b";")[0].strip()
        if not digits or len(digits) > _DIGITS or not set(digits) <= _HEX:
            raise BrokenAnswerError("a chunk of the response has no length")
        length = int(digits, 16)
        if length == 0:
            _fields(self._reader)
        return length


class Connection:
    """A connection to a coordinator by one of its ways, for one request after the other.

    Args:
        way: The way to the coordinator.
        timeout_s: Seconds to wait for the connection, and for each part of an answer.
        is_patient: Wait for answers and their parts for ever.
    """

    def __init__(self, way: Way, timeout_s: float, *, is_patient: bool = False) -> None:
        self._way = way
        self._timeout_s = timeout_s
        self._is_patient = is_patient
        self._socket: socket.socket | None = None
        self._reader: io.BufferedReader | None = None

    def connect(self) -> None:
        """Connect to the coordinator, again if need be."""
        self.close()
        self._socket = self._way.connect(self._timeout_s)
        self._reader = self._socket.makefile("rb")

    def is_over(self) -> bool:
        """Return whether there is no connection, or the coordinator has ended it."""
        if self._socket is None:
            return True
        return portable.readiness(self._socket)()

    def request(self, method: str, path: str, payload: Payload, headers: Mapping[str, str]) -> None:
        """Send a request; for a payload in pieces, ``headers`` have its length."""
        fields = {"Host": self._way.host, "Accept-Encoding": "identity", **headers}
        if isinstance(payload, bytes):
            fields["Content-Length"] = str(len(payload))
        lines = [f"{method} {path} HTTP/1.1", *(f"{name}: {value}" for name, value in fields.items())]
        if any("\r" in line or "\n" in line for line in lines):
            raise ValueError("a request header contains a line break")
        head = "\r\n".join([*lines, "", ""]).encode("latin-1")
        if isinstance(payload, bytes):
            self._connected.sendall(head + payload)
            return
        self._connected.sendall(head)
        for piece in payload or ():
            self._connected.sendall(piece)

    def answer(self) -> Answer:
        """Return the answer to the last request.

        Raises:
            BrokenAnswerError: It has no proper head.
            OSError: The connection broke.
        """
        if self._is_patient:
            self._connected.settimeout(None)
        if self._reader is None:
            raise ConnectionResetError
        return Answer(self._reader)

    def detach(self) -> tuple[socket.socket, bytes]:
        """Return the connection for another protocol, and the bytes that already arrived over it."""
        if self._reader is None:
            raise ConnectionResetError
        self._connected.settimeout(0)
        buffered = self._reader.peek()  # what was read with the head
        duplicate = self._connected.dup()
        duplicate.settimeout(None)
        return duplicate, buffered

    def close(self) -> None:
        """End the connection, if there is one."""
        for resource in (self._reader, self._socket):
            if resource is not None:
                resource.close()
        self._reader = self._socket = None

    def __del__(self) -> None:
        """Close a connection that was kept for further requests."""
        self.close()

    @property
    def _connected(self) -> socket.socket:
        if self._socket is None:
            raise ConnectionResetError
        return self._socket


def _head(reader: io.BufferedReader) -> tuple[int, dict[str, str], bool]:
    """Return status, fields by their names in small letters, and whether it speaks HTTP/1.0."""
    line = _line(reader)
    version, _, rest = line.partition(b" ")
    code = rest[:3]
    if version not in {b"HTTP/1.0", b"HTTP/1.1"} or len(code) != 3 or not code.isdigit():
        raise BrokenAnswerError("the server does not speak HTTP" if line else "no response")
    return int(code), _fields(reader), version == b"HTTP/1.0"


def _fields(reader: io.BufferedReader) -> dict[str, str]:
    """Return the fields up to the empty line; values of one name are a list."""
    fields: dict[str, str] = {}
    for _ in range(_MOST):
        line = _line(reader)
        if not line:
            return fields
        name, _, value = line.decode("latin-1").partition(":")
        name, value = name.strip().lower(), value.strip()
        fields[name] = f"{fields[name]}, {value}" if name in fields else value
    raise BrokenAnswerError("the response has too many headers")


def _line(reader: io.BufferedReader) -> bytes:
    line = reader.readline(_LONGEST)
    if not line.endswith(b"\n"):
        why = (
            "a line of the response is too long" if len(line) == _LONGEST else "in the middle of the response"
        )
        raise BrokenAnswerError(why if line else "without a response")
    return line.rstrip(b"\r\n")


def _length(text: str | None) -> int | None:
    if text is None:
        return None
    if not (text.isascii() and text.isdigit() and len(text) <= _DIGITS):
        raise BrokenAnswerError("the response has an invalid length")
    return int(text)
