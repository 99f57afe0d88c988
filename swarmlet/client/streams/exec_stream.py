"""Exchanges input, output and the exit code with a command in a replica (``model/exec_frames.py``)."""

from __future__ import annotations

import queue
import socket
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from functools import partial

from swarmlet.client.api import Api
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model import exec_frames
from swarmlet.model.exec_frames import Part, Parts

PIECE = 32 * 1024
#: Sockets refuse much longer timeouts.
_LONGEST_WAIT_S = 2_000_000


class PartSender:
    """Sends parts to a command, each of them whole."""

    def __init__(self, connection: socket.socket) -> None:
        """Send parts from a thread of its own, because a signal's handler must not wait."""
        self._connection = connection
        self._waiting: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        #: Holds back input that arrives faster than the command reads it.
        self._room = threading.Semaphore(4)
        self._is_broken = False
        threading.Thread(target=self._send, daemon=True).start()

    def send(self, data: bytes) -> None:
        """Queue a part behind earlier ones, and return at once."""
        self._waiting.put(data)

    def pass_on(self, data: bytes) -> None:
        """Send input once there is room for it."""
        self._room.acquire()
        self._waiting.put(exec_frames.packed(Part.INPUT, data))

    def send_all(self, pieces: Iterable[bytes]) -> None:
        """Send all input and its end, from another thread that ends with this sender's."""

        def send() -> None:
            waiting = bytearray()
            try:
                for piece in pieces:
                    waiting += piece
                    while len(waiting) >= exec_frames.MOST and not self._is_broken:
                        self.pass_on(bytes(waiting[: exec_frames.MOST]))
                        del waiting[: exec_frames.MOST]
                    if self._is_broken:
                        return
                if waiting:
                    self.pass_on(bytes(waiting))
                self.pass_on(b"")
            finally:
                self._waiting.put(None)

        threading.Thread(target=send, daemon=True).start()

    def _send(self) -> None:
        while (data := self._waiting.get()) is not None:
            try:
                if not self._is_broken:
                    self._connection.sendall(data)
            except OSError:
                self._is_broken = True
            if data[0] == Part.INPUT:
                self._room.release()


def received(
    connection: socket.socket, buffered: bytes, workload: str, api: Api, until: float | None = None
) -> Iterator[tuple[Part, bytes]]:
    """Yield the parts that a command sends, up to its exit code.

    Args:
        connection: The connection to the command.
        buffered: The bytes that already arrived over it.
        workload: The workload in which the command runs.
        api: Finds out why a connection ended.
        until: The time of ``time.monotonic`` after which to raise ``TimeoutError``.

    Raises:
        SwarmletError: The command did not reach its end.
    """
    return read_parts(connection, buffered, partial(explain_cut, workload, api), until)


def read_parts(
    connection: socket.socket,
    buffered: bytes,
    explain: Callable[[], SwarmletError],
    until: float | None = None,
) -> Iterator[tuple[Part, bytes]]:
    """Yield the parts on a connection, beginning with the ``buffered`` bytes, up to an exit code.

    Raises:
        SwarmletError: The command's failure, or the result of ``explain`` if the connection ended early.
        TimeoutError: The time ``until`` of ``time.monotonic`` has passed.
    """
    reader = Parts()
    while True:
        for kind, data in reader.feed(buffered):
            if kind is Part.FAILED:
                raise exec_frames.read_failure(data)
            yield kind, data
            if kind is Part.EXIT:
                return
        if until is not None:
            if (left_s := until - time.monotonic()) <= 0:
                raise TimeoutError
            connection.settimeout(left_s if left_s < _LONGEST_WAIT_S else None)
        try:
            buffered = connection.recv(PIECE)
        except ConnectionResetError:
            buffered = b""
        if not buffered:
            raise explain()


def explain_cut(workload: str, api: Api) -> SwarmletError:
    """Return the error for a connection to a command in a workload that ended before the command."""
    try:
        api.workloads.get(workload)
    except SwarmletError as failure:
        return failure  # the coordinator itself has gone
    return error(Code.EXEC_CUT_OFF, workload=workload, detail="the connection to the node was lost")
