"""The frames between a client and a worker of the same version, and the proof that both have one key.

A frame is a kind, a length and a body. After ``INITIALIZE`` or ``CALLS`` the client waits for ``RESULTS`` or
``DIED``; ``OUT``, ``ERR`` and ``PING`` may come in between. Other frames have no answer. Only the contents of
frames are pickled, so that a client can read all of them without trusting the node.
"""

from __future__ import annotations

import enum
import hmac
import io
import os
import struct
from collections.abc import Iterator, Sequence
from typing import Final, Protocol

HEAD: Final = struct.Struct("!BQ")
#: The most bytes of a function, an input or a result.
MOST_BYTES: Final = 10**9
#: Calls or results that are sent together end after this many bytes.
CHUNK_BYTES: Final = 4 * 10**6
#: A result may come with as many bytes of files.
MOST_FRAME_BYTES: Final = 2 * (MOST_BYTES + CHUNK_BYTES)
#: Seconds between signs of life of a worker.
PING_S: Final = 2.0
KEY_VARIABLE: Final = "SWARM_WORKER_KEY"
#: Reasons in a frame of ``UNSENT`` for which the client has advice.
OUT_OF_MEMORY: Final = "out of memory"
NOT_AWAITED: Final = "the function is async, and nothing has awaited it"
NOT_RUN: Final = "it is a generator, which has not run"
HAS_NODE_PATHS: Final = "it holds absolute paths of the node where they cannot be translated, as in a table"
#: A mark before the path of an output: a new file, what Dask has appended, or what other code has.
MADE, ADDED, CONTINUED = b"=", b"+", b"?"
STILL_OPEN: Final = "is still open"
OUTPUTS_TOO_LARGE: Final = "the files that it wrote have more than 1 GB"
#: Bytes of the name of a piece.
NAME_BYTES: Final = 16
_NONCE_BYTES: Final = 32
_COPIED_BYTES: Final = 64 * 1024

Bytes = bytes | bytearray | memoryview


class Kind(enum.IntEnum):
    """The kinds of frames."""

    SESSION = enum.auto()  # JSON that chooses or starts the process for the next frames (``sessions.py``)
    PAUSE = enum.auto()  # that process waits until its session is chosen again
    PIECE = enum.auto()  # a name, and a large part of pickles to keep
    DROP = enum.auto()  # the names of pieces that are no longer needed
    INITIALIZE = enum.auto()  # a pickle: a function without arguments, whose globals later functions share
    FUNCTION = enum.auto()  # a pickle: the function of the next calls
    FRESH_FUNCTION = enum.auto()  # the same, but calls could change it, so it is unpickled for each
    CALLS = enum.auto()  # a pickle for each call, with its arguments (``Form``)
    RESULTS = enum.auto()  # a frame for each of the first calls; the others have not begun
    VALUE = enum.auto()  # a pickle in one part, or a result
    PARTS = enum.auto()  # a pickle in several parts: frames of ``VALUE``, and of ``PIECE`` with only a name
    RAISED = enum.auto()  # two frames of ``VALUE``: JSON that describes an exception, and its pickle
    UNSENT = enum.auto()  # why a result cannot be sent
    OUT = enum.auto()
    ERR = enum.auto()
    PING = enum.auto()
    DIED = enum.auto()  # the exit code of the process that called the function, negative for a signal
    PACKAGES = enum.auto()  # before the first session: further packages (``packages.py``)
    FINDINGS = enum.auto()  # before results: JSON with what may differ from the client (``watch.py``)
    CHANGES = enum.auto()  # a pickle with changes of the project (``project.py``)
    OUTPUTS = enum.auto()  # JSON with the folders that the next calls find in the outputs
    FILES = enum.auto()  # a frame with the path and one with the content of each output, then the outcome


class Form:
    """The forms of arguments. Their pickle begins with a pair: the form, and what is said here."""

    #: The positional arguments.
    WHOLE: Final = 0
    #: The keyword of each argument, or ``None``. Each argument follows as a pickle of its own, so that a
    #: large one has the same pieces in all calls.
    APART: Final = 1
    #: The positional arguments of several calls, whose result is one list.
    ROWS: Final = 2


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


class _Joined(io.RawIOBase):
    def __init__(self, parts: Sequence[Bytes]) -> None:
        self._parts = [memoryview(part) for part in reversed(parts) if part]

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        part = self._parts.pop() if self._parts else memoryview(b"")
        size = min(len(part), len(buffer))
        buffer[:size] = part[:size]
        self._parts += [part[size:]] if size < len(part) else []
        return size


def joined(parts: Sequence[Bytes]) -> io.BufferedIOBase:
    """Return a file that reads some parts in turn, and holds no copy of large ones."""
    if len(parts) == 1 and len(parts[0]) < _COPIED_BYTES:
        return io.BytesIO(parts[0])
    return io.BufferedReader(_Joined(parts))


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
        raise ConnectionError("another program responded instead of the worker")


def _exactly(stream: Stream, size: int) -> bytes:
    data = stream.read(size)
    if len(data) < size:
        raise ConnectionError("the connection was closed")
    return data
