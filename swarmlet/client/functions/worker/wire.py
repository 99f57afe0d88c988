"""The frames between a client and a worker of the same version, and the proof that both have one key.

A frame is a kind, a length and a body. The client sends ``INITIALIZE`` or ``CALLS``, and waits for
``RESULTS`` or ``DIED``; ``OUT``, ``ERR`` and ``PING`` may come in between. Only the contents of frames are
pickled, so that a client can read all of them without trusting the node.
"""

from __future__ import annotations

import enum
import hmac
import os
import struct
from collections.abc import Iterator, Sequence
from typing import Final, Protocol

HEAD: Final = struct.Struct("!BQ")
#: The most bytes of a function, an input or a result.
MOST_BYTES: Final = 10**9
#: Calls or results that are sent together end after this many bytes.
CHUNK_BYTES: Final = 4 * 10**6
MOST_FRAME_BYTES: Final = MOST_BYTES + 2 * CHUNK_BYTES
#: Seconds between signs of life of a worker.
PING_S: Final = 2.0
KEY_VARIABLE: Final = "SWARM_WORKER_KEY"
_NONCE_BYTES: Final = 32

Bytes = bytes | bytearray | memoryview


class Kind(enum.IntEnum):
    """The kinds of frames."""

    INITIALIZE = enum.auto()  # a function without arguments, whose globals later functions share
    FUNCTION = enum.auto()  # the function of the next calls
    JSON_FUNCTION = enum.auto()  # the same, with results as JSON
    CALLS = enum.auto()  # frames of ``VALUE``, each with arguments and keywords
    RESULTS = enum.auto()  # a frame for each of the first calls; the others have not begun
    VALUE = enum.auto()
    RAISED = enum.auto()  # two frames of ``VALUE``: JSON that describes an exception, and its pickle
    UNSENT = enum.auto()  # why a result cannot be sent
    OUT = enum.auto()
    ERR = enum.auto()
    PING = enum.auto()
    DIED = enum.auto()  # the exit code of the process that called the function, negative for a signal


class Stream(Protocol):
    """A buffered connection."""

    def read(self, size: int, /) -> bytes:
        """Return so many bytes, or fewer at the end."""

    def write(self, data: Bytes, /) -> object:
        """Queue bytes."""

    def flush(self) -> None:
        """Send all queued bytes."""


class TooLargeError(Exception):
    """A value has more than :data:`MOST_BYTES`."""

    def __str__(self) -> str:
        return f"it has more than {MOST_BYTES / 1e9:g} GB"


class BoundedBuffer(bytearray):
    """A file for a pickler, which refuses a large value before it has copied it."""

    def write(self, data: Bytes) -> None:
        """Append bytes, or raise :class:`TooLargeError`."""
        if len(self) + memoryview(data).nbytes > MOST_BYTES:
            raise TooLargeError
        self.extend(data if isinstance(data, bytes | bytearray) else data.raw())  # type: ignore[attr-defined]


def frame(kind: Kind, body: Bytes) -> list[Bytes]:
    """Return the parts of a frame."""
    return [HEAD.pack(kind, len(body)), body]


def send(stream: Stream, kind: Kind, parts: Sequence[Bytes]) -> None:
    """Send a frame whose body has these parts."""
    stream.write(HEAD.pack(kind, sum(map(len, parts))))
    for part in parts:
        stream.write(part)
    stream.flush()


def receive(stream: Stream) -> tuple[int, bytes]:
    """Return the kind and the body of the next frame.

    Raises:
        OSError: The connection has ended, or the frame is too large.
    """
    kind, size = HEAD.unpack(_exactly(stream, HEAD.size))
    if size > MOST_FRAME_BYTES:
        raise ConnectionError("a message was too large")
    return kind, _exactly(stream, size)


def split(body: Bytes) -> Iterator[tuple[int, memoryview]]:
    """Yield the frames within a body; raise ``OSError`` if one is cut off."""
    rest = memoryview(body)
    while rest:
        kind, size = HEAD.unpack_from(rest) if len(rest) >= HEAD.size else (0, len(rest))
        if HEAD.size + size > len(rest):
            raise ConnectionError("a message was cut off")
        yield kind, rest[HEAD.size : HEAD.size + size]
        rest = rest[HEAD.size + size :]


def authenticate(stream: Stream, key: str, *, is_client: bool) -> None:
    """Prove the key, and check the peer's proof: other programs of a node can reach or take a worker's port.

    Raises:
        OSError: The peer has another key, or has gone.
    """
    own_role, peer_role = (b"client", b"worker") if is_client else (b"worker", b"client")
    stream.write(own := os.urandom(_NONCE_BYTES))
    stream.flush()
    peer = _exactly(stream, _NONCE_BYTES)
    stream.write(hmac.digest(key.encode(), own_role + peer + own, "sha256"))
    stream.flush()
    expected = hmac.digest(key.encode(), peer_role + own + peer, "sha256")
    if not hmac.compare_digest(_exactly(stream, len(expected)), expected):
        raise ConnectionError("another program has answered")


def _exactly(stream: Stream, size: int) -> bytes:
    data = stream.read(size)
    if len(data) < size:
        raise ConnectionError("the connection has ended")
    return data
