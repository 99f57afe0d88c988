"""The client's connection to one worker, through the coordinator."""

from __future__ import annotations

import contextlib
import io
import json
import re
import selectors
import socket
import threading
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from swarmlet.client.environment.project import Project
from swarmlet.client.functions.outcomes import death_of
from swarmlet.client.functions.pickling import Function
from swarmlet.client.functions.pieces import Pickled, Sent
from swarmlet.client.functions.session import Session
from swarmlet.client.functions.worker import wire
from swarmlet.client.functions.worker.wire import Kind
from swarmlet.client.transport import Joined
from swarmlet.model.causes import Why

#: Seconds without a sign of life after which a worker is lost.
_SILENCE_S: Final = 30.0
#: Bytes of a line after which it is shown without its end.
_LONGEST_LINE: Final = 64 * 1024
_PIECE: Final = 64 * 1024
#: Frames that are read between two calls; a thread on the node may print without end.
_MOST_PENDING: Final = 100
#: The sessions whose processes a worker keeps beside the one that it serves.
_MOST_PAUSED: Final = 3


class DiedError(ConnectionError):
    """The process that called the function has ended; its worker goes on."""

    def __init__(self, why: Why) -> None:
        super().__init__(why.reason)
        self.why = why


@dataclass
class _Process:
    """The process of a session on a worker, with its pieces, its function and its output folders."""

    pieces: Sent
    function: Function | None = None
    folders: tuple[str, ...] = ()


class _Socket(io.RawIOBase):
    """A socket after bytes that were read from it already. A timeout holds for each piece."""

    def __init__(self, connection: socket.socket, earlier: bytes) -> None:
        self._connection = connection
        self._earlier = io.BytesIO(earlier)

    def readable(self) -> bool:
        return True

    def writable(self) -> bool:
        return True

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        return self._earlier.readinto(buffer) or self._connection.recv_into(buffer)

    def write(self, data: memoryview) -> int:  # type: ignore[override]
        return self._connection.send(data[:_PIECE])


class Connection:
    """Sends calls to a worker, and shows what they print. All methods raise ``OSError`` when it is lost."""

    def __init__(
        self, joined: Joined, node: str, project: Project, show: Callable[[str, bool], None]
    ) -> None:
        """Take a connection to a worker on ``node``; ``show`` gets lines, and whether they are errors."""
        self._socket = joined[0]
        self._socket.settimeout(_SILENCE_S)
        raw = _Socket(*joined)
        self._stream = io.BufferedRWPair(raw, raw, _PIECE)  # type: ignore[type-var]
        self._node = node
        self._show = show
        #: The project, and the version of it that the worker has.
        self._project, self._version = project, 0
        #: The pieces of the process that forks the others, and those by their sessions; the last one serves.
        self._inherited = Sent()
        self._processes: dict[Session, _Process] = {}
        self._begun: dict[int, bytes] = {Kind.OUT: b"", Kind.ERR: b""}
        self._closing = threading.Lock()

    def authenticate(self, key: str) -> None:
        """Check that the worker has the key, and wait until it takes frames."""
        wire.authenticate(self._stream, key, is_client=True)
        wire.receive(self._stream)

    def add_packages(self, body: bytes) -> None:
        """Send further packages, before the first session."""
        wire.send(self._stream, Kind.PACKAGES, [body])

    def send_project(self, since_s: float) -> None:
        """Give the worker all changes of the project before a monotonic time; raise as ``Project`` does."""
        self._project.refresh(since_s)
        self._version, batches = self._project.read_changes(self._version)
        for batch in batches:
            wire.send(self._stream, Kind.CHANGES, [batch])

    def prepare_outputs(self, folders: tuple[str, ...]) -> None:
        """Let the calls of the chosen process find these folders in the outputs."""
        if (process := next(reversed(self._processes.values()))).folders != folders:
            wire.send(self._stream, Kind.OUTPUTS, [json.dumps(folders).encode()])
            process.folders = folders

    def choose(
        self, session: Session, first: Iterable[Function], waiting: Collection[Session], *, is_json: bool
    ) -> bool:
        """Let the process of a session take the next calls; return whether it is new.

        Args:
            session: The session.
            first: The functions with which it begins. Their pieces stay for later sessions.
            waiting: The sessions that have waiting calls. They keep their processes, as open ones do.
            is_json: Whether its results are JSON.
        """
        if session is next(reversed(self._processes), None):
            return False
        if self._processes:
            wire.send(self._stream, Kind.PAUSE, ())
        process = self._processes.pop(session, None)
        others = [one for one in self._processes if one.is_open or one in waiting][-_MOST_PAUSED:]
        if process is None:
            self._send_pieces(self._inherited, (function.pickled for function in first))
        self._processes = {one: self._processes[one] for one in others}
        self._processes[session] = process or _Process(Sent(self._inherited))
        request = {"number": session.number, "others": [one.number for one in others], "is_json": is_json}
        body = json.dumps(request | {"surroundings": session.surroundings})
        wire.send(self._stream, Kind.SESSION, [body.encode()])
        return process is None

    def initialize(self, initializer: Function) -> tuple[int, memoryview]:
        """Call the initializer in a new process, and return the frame of its outcome."""
        wire.send(self._stream, Kind.INITIALIZE, initializer.pickled.frame())
        return self._results(1)[0]

    def call(self, function: Function, arguments: Sequence[Pickled]) -> list[tuple[int, memoryview]]:
        """Make calls, and return the frames of their outcomes: those of the first ones, and at least one."""
        process = next(reversed(self._processes.values()))
        self._send_pieces(process.pieces, (function.pickled, *arguments))
        if function != process.function:
            kind = Kind.FRESH_FUNCTION if function.is_fresh else Kind.FUNCTION
            wire.send(self._stream, kind, function.pickled.frame())
            process.function = function
        wire.send(self._stream, Kind.CALLS, [part for one in arguments for part in one.frame()])
        return self._results(len(arguments))

    def _send_pieces(self, sent: Sent, needed: Iterable[Pickled]) -> None:
        for kind, parts in sent.frames(needed):
            wire.send(self._stream, kind, parts)

    def read_pending(self) -> None:
        """Read the frames that an idle worker has sent, and so learn whether it is still there."""
        with selectors.DefaultSelector() as selector:
            selector.register(self._socket, selectors.EVENT_READ)
            for _ in range(_MOST_PENDING):
                if not selector.select(0):
                    return
                self._read_frame()

    def interrupt(self) -> None:
        """Make the thread that uses this connection fail; the worker ends its function."""
        with self._closing, contextlib.suppress(OSError):
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)  # that of TLS would go on in plain text

    def close(self) -> None:
        """Close the connection, and drop what is not sent."""
        self.interrupt()
        with self._closing, self._socket, contextlib.suppress(OSError, ValueError):
            self._stream.close()

    def _results(self, most: int) -> list[tuple[int, memoryview]]:
        try:
            while (body := self._read_frame()) is None:
                pass
        finally:
            for stream in [one for one, begun in self._begun.items() if begun]:
                self._print(stream, b"\n")
        results = [result for result, _ in zip(wire.split(body), range(most + 1), strict=False)]
        if not 0 < len(results) <= most:
            raise ConnectionError("the worker sent results for other calls")
        return results

    def _read_frame(self) -> bytes | None:
        """Read a frame, and return its body if it has results."""
        kind, body = wire.receive(self._stream)
        if kind == Kind.DIED:
            raise DiedError(death_of(int(body) if re.fullmatch(rb"-?\d{1,3}", body) else 1))
        if kind == Kind.FINDINGS and self._processes:
            next(reversed(self._processes)).differences.check(body, self._project)
        if kind in self._begun:
            self._print(kind, body)
        return body if kind == Kind.RESULTS else None

    def _print(self, kind: int, data: bytes) -> None:
        *lines, begun = (self._begun[kind] + data).split(b"\n")
        if len(begun) > _LONGEST_LINE:
            lines, begun = [*lines, begun], b""
        self._begun[kind] = begun
        if lines:
            self._show(
                "".join(f"[{self._node}] {line.decode(errors='replace')}\n" for line in lines),
                kind == Kind.ERR,
            )
