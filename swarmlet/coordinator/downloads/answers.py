"""Answers one HTTP request for a file, of which a client may have the beginning. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from http import HTTPStatus
from typing import Final, NamedTuple

#: The end of a request's head.
END: Final = b"\r\n\r\n"

_REQUEST: Final = re.compile(rb"([A-Z]{1,16}) ([!-~]{1,256}) HTTP/1\.[01]\r\n")
#: The only range that resuming needs; for any other the whole file is a valid answer (RFC 9110, 14.2).
_REST: Final = re.compile(rb"\r\nrange: *bytes=([0-9]{1,12})- *\r\n", re.IGNORECASE)
_ABOUT: Final = (
    b"This is the port of a StratoSwarm cluster for its devices.\n"
    b"To add a device: stratoswarm cluster create-join-token\n"
)


class Answer(NamedTuple):
    """The first bytes to send, and the file that follows them from the offset ``start``, if one does."""

    head: bytes
    path: str = ""
    start: int = 0


def answer(request: bytes, sizes: Mapping[str, int]) -> Answer:
    """Return the answer to the head of a request; ``sizes`` has the bytes of each file by its path."""
    line = _REQUEST.match(request)
    if line is None or END not in request:
        return _refusal(HTTPStatus.BAD_REQUEST)
    method, path = line[1].decode(), line[2].decode()
    if method not in {"GET", "HEAD"}:
        return _refusal(HTTPStatus.METHOD_NOT_ALLOWED, "Allow: GET, HEAD")
    if path not in sizes:
        return _refusal(HTTPStatus.NOT_FOUND)
    size, rest = sizes[path], _REST.search(request)
    start = int(rest[1]) if rest else 0
    if start >= size:
        return _refusal(HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE, f"Content-Range: bytes */{size}")
    fields = ["Content-Type: application/octet-stream", "Accept-Ranges: bytes"]
    if rest:
        fields.append(f"Content-Range: bytes {start}-{size - 1}/{size}")
    head = _head(HTTPStatus.PARTIAL_CONTENT if rest else HTTPStatus.OK, size - start, *fields)
    return Answer(head, path if method == "GET" else "", start)


def _refusal(status: HTTPStatus, *fields: str) -> Answer:
    return Answer(_head(status, len(_ABOUT), "Content-Type: text/plain", *fields) + _ABOUT)


def _head(status: HTTPStatus, length: int, *fields: str) -> bytes:
    lines = [f"HTTP/1.1 {status.value} {status.phrase}", f"Content-Length: {length}", "Connection: close"]
    return "\r\n".join([*lines, *fields]).encode() + END
