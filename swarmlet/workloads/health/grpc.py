"""Encodes ``grpc.health.v1.Health/Check`` in cleartext HTTP/2 (RFC 9113), and judges its answer. Pure.

Headers of the answer are not decoded: no call that fails has a message with the status ``SERVING``.
"""

from __future__ import annotations

from typing import Final

_PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_DATA, _HEADERS, _RESET, _SETTINGS, _PING = 0, 1, 3, 4, 6
#: Flags; settings and pings use the first one as their acknowledgement.
_END, _END_HEADERS, _PADDED = 1, 4, 8
#: Bytes of the head of a frame, and of a message.
_HEAD, _PREFIX = 9, 5
#: The most bytes that are read of an answer.
MOST_BYTES: Final = 64 * 1024
_STATUS: Final = {
    0: "returned UNKNOWN, or the server has no service with that name",
    1: "",
    2: "returned NOT_SERVING",
    3: "returned SERVICE_UNKNOWN",
}
_NO_GRPC: Final = "did not get a plaintext gRPC response"


def request(service: str, authority: str) -> bytes:
    """Return all that a client sends first on a new connection to ask about ``service``."""
    headers = {
        ":method": "POST",
        ":scheme": "http",
        ":path": "/grpc.health.v1.Health/Check",
        ":authority": authority,
        "content-type": "application/grpc",
        "te": "trailers",
    }
    # Literals of less than 127 bytes each, without an index (RFC 7541, 6.2.2).
    block = "".join(f"\0{len(name):c}{name}{len(text):c}{text}" for name, text in headers.items()).encode()
    name = service.encode()
    high, low = divmod(len(name), 128)
    message = bytes((0x0A, low | 128, high) if high else (0x0A, low)) + name
    return (
        _PREFACE
        + _frame(_SETTINGS, 0, 0, b"")
        + _frame(_HEADERS, _END_HEADERS, 1, block)
        + _frame(_DATA, _END, 1, len(message).to_bytes(_PREFIX) + message)
    )


def _frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3) + bytes((kind, flags)) + stream.to_bytes(4) + payload


class Answer:
    """Reads the answer of a server in parts of any size.

    Attributes:
        problem: The problem in words, empty for ``SERVING``; ``None`` until the answer is complete.
    """

    def __init__(self) -> None:
        self.problem: str | None = None
        self._unread = self._message = b""
        self._used = 0

    def feed(self, part: bytes) -> bytes:
        """Read the next part, which is empty at the connection's end; return the bytes to send in reply."""
        self._unread += part
        reply = b""
        while self.problem is None and len(self._unread) >= _HEAD:
            size, kind, flags = _HEAD + int.from_bytes(self._unread[:3]), self._unread[3], self._unread[4]
            if self._used + size > MOST_BYTES or (not self._used and kind != _SETTINGS):
                self.problem = _NO_GRPC
            elif size > len(self._unread):
                break
            else:
                frame, self._unread, self._used = self._unread[:size], self._unread[size:], self._used + size
                if kind in {_SETTINGS, _PING} and not flags & _END:
                    reply += _frame(kind, _END, 0, frame[_HEAD:] if kind == _PING else b"")
                elif int.from_bytes(frame[5:_HEAD]) == 1:
                    self._read(kind, flags, frame[_HEAD:])
        if self.problem is None and not part:
            self.problem = "closed the connection without a response" if self._used else _NO_GRPC
        return reply

    def _read(self, kind: int, flags: int, payload: bytes) -> None:
        """Read a frame of the call's own stream."""
        if kind == _DATA:
            is_padded = flags & _PADDED and payload
            self._message += payload[1 : len(payload) - payload[0]] if is_padded else payload
        if kind == _RESET or (kind in {_DATA, _HEADERS} and flags & _END):
            self.problem = _judged(self._message)


def _judged(message: bytes) -> str:
    """Return the problem by the whole body of an answer; the status is the first field of its message."""
    if not message:
        return "was refused: the server has no health service, or no service with that name"
    prefix, fields = message[:_PREFIX], message[_PREFIX:]
    if prefix != len(fields).to_bytes(_PREFIX):
        return _NO_GRPC
    return _STATUS.get(fields[1] if fields[1:] and fields[0] == 0x08 else 0, _STATUS[0])
