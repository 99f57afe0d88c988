"""Sends blocking requests to a container engine over its unix socket."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Iterable, Iterator, Mapping
from typing import IO, NamedTuple

from swarmlet.model.engine_http import LIMIT, body_headers, is_refusal, message_of, request_head, status_of


class Answer(NamedTuple):
    """The headers of an answer by their names in lower case, its unread body, and its connection."""

    headers: dict[bytes, bytes]
    body: IO[bytes]
    connection: socket.socket


class RefusalError(OSError):
    """An engine has refused a request with this ``status``; ``strerror`` is its message."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(0, message)
        self.status = status


@contextlib.contextmanager
def request(  # noqa: PLR0913 - the parts of a request
    path: str,
    method: str,
    target: str,
    body: bytes | Iterable[bytes] = b"",
    *,
    silence_s: float,
    headers: Mapping[str, str] | None = None,
) -> Iterator[Answer]:
    """Send a request, and yield the answer.

    Args:
        path: The engine's socket.
        method: The method of the request.
        target: Its target.
        body: JSON, or pieces whose type and length are in ``headers``.
        silence_s: Seconds for which the engine may be silent.
        headers: More headers.

    Raises:
        RefusalError: The engine refuses.
        OSError: No engine answers.
    """
    text, pieces = (body, ()) if isinstance(body, bytes) else (b"", body)
    with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as stream:
        connection.settimeout(silence_s)
        connection.connect(path)
        connection.sendall(
            request_head(method, target, {**body_headers(method, text), **(headers or {})}) + text
        )
        for piece in pieces:
            connection.sendall(piece)
        yield Answer(_read_head(stream), stream, connection)


def _read_head(stream: IO[bytes]) -> dict[bytes, bytes]:
    status, headers = status_of(stream.readline(LIMIT)), {}
    if status is None:
        raise OSError("the response is not from a container engine")
    while line := stream.readline(LIMIT).strip():
        name, _, value = line.partition(b":")
        headers[name.lower()] = value.strip()
    if is_refusal(status):
        # After a refused upgrade the engine keeps the connection open.
        length = headers.get(b"content-length", b"")
        raise RefusalError(
            status, message_of(stream.read(min(4096, int(length[:9])) if length.isdigit() else 4096))
        )
    return headers
