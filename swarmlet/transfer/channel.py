"""Sends and receives the messages of a transfer over a socket, each behind its length."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Callable, Iterator
from typing import Final, TypeVar

import msgspec

from swarmlet.errors import Code, SwarmletError, error, retold
from swarmlet.system import portable
from swarmlet.transfer.messages import (
    CHUNK,
    LENGTH,
    MOST_BYTES,
    AnyMessage,
    Entry,
    Failed,
    Message,
    Page,
    Tree,
    packed,
)

#: Seconds in which the other side may read a failure.
_PARTING_S: Final = 10.0
#: Room for a chunk and the start of the next message, so that little has to be moved.
_BUFFER_BYTES: Final = CHUNK + 4096
_DECODER: Final = msgspec.msgpack.Decoder(AnyMessage)

_Expected = TypeVar("_Expected", bound=Message)


def read_message(read: Callable[[int], bytes | memoryview]) -> AnyMessage | None:
    """Return the next message that ``read`` gives; ``None`` if its bytes end before the message does.

    Raises:
        SwarmletError: ``SWL-576``: the bytes are no message.
    """
    head = read(LENGTH.size)
    if len(head) < LENGTH.size:
        return None
    (length,) = LENGTH.unpack(head)
    if length > MOST_BYTES:
        raise error(
            Code.TRANSFER_FAILED, detail="the data is larger than 1 TB, or has more than four million files"
        )
    data = read(length)
    try:
        return None if len(data) < length else _DECODER.decode(data)
    except (msgspec.MsgspecError, UnicodeDecodeError) as failure:
        raise error(Code.TRANSFER_FAILED, detail=f"a message is damaged ({failure})") from failure


def read_pages(read: Callable[[int], bytes]) -> Iterator[list[Tree | Entry]]:
    """Yield the trees and entries of a stored listing, many at a time; raise ``SWL-576`` if it is damaged."""
    while isinstance(message := read_message(read), Page | Tree | Entry):
        yield message.parts if isinstance(message, Page) else [message]


def interrupted() -> SwarmletError:
    """Return the error of a transfer whose connection ended."""
    return error(Code.TRANSFER_INTERRUPTED)


class Channel:
    """One end of a transfer. One thread uses it; another may :meth:`abort` it."""

    def __init__(self, connection: socket.socket, received: bytes = b"") -> None:
        """Use ``connection``, from which ``received`` was read already; the caller closes it."""
        connection.settimeout(None)
        self._connection = connection
        self._buffer = memoryview(bytearray(received))
        #: The part of the buffer that was received and not yet read.
        self._start, self._end = 0, len(received)
        self._is_readable = portable.readiness(connection)
        self._is_aborted = False

    def send(self, data: bytes | bytearray) -> None:
        """Send packed messages.

        Raises:
            SwarmletError: The failure of the other side; ``SWL-570``: the connection ended.
        """
        try:
            self._connection.sendall(data)
        except OSError:
            self.check()
            raise interrupted() from None

    def check(self) -> None:
        """Return at once, unless the other side has failed or gone while it should only read.

        Raises:
            SwarmletError: As :meth:`send`.
        """
        self.check_aborted()
        if self._is_readable():
            self.expect(Failed)

    def check_aborted(self) -> None:
        """Raise ``SWL-570`` after :meth:`abort`."""
        if self._is_aborted:
            raise interrupted()

    def receive(self) -> AnyMessage:
        """Return the next message.

        Raises:
            SwarmletError: As :meth:`send`.
        """
        message = read_message(self._read)
        if message is None:
            raise interrupted()
        if isinstance(message, Failed):
            raise retold(message.code, message.fields)
        return message

    def receive_many(self) -> list[AnyMessage]:
        """Return the next message, and those that have arrived whole with it.

        Raises:
            SwarmletError: The failure of the other side; ``SWL-570``: the connection ended.
        """
        messages = [self.receive()]
        buffer, start, end = self._buffer, self._start, self._end
        read_length, decode, head = LENGTH.unpack_from, _DECODER.decode, LENGTH.size
        with contextlib.suppress(msgspec.MsgspecError, UnicodeDecodeError):  # the next call reports it
            while start + head <= end and (stop := start + head + read_length(buffer, start)[0]) <= end:
                if type(message := decode(buffer[start + head : stop])) is Failed:
                    break
                messages.append(message)
                start = stop
        self._start = start
        return messages

    def expect(self, kind: type[_Expected]) -> _Expected:
        """Return the next message, which has to be of ``kind``.

        Raises:
            SwarmletError: As :meth:`send`; ``SWL-576`` for another message.
        """
        message = self.receive()
        if not isinstance(message, kind):
            raise error(
                Code.TRANSFER_FAILED,
                detail=f"received the message {type(message).__name__} instead of {kind.__name__}",
            )
        return message

    def fail(self, failure: SwarmletError) -> None:
        """Send a failure, and discard what arrives until the other side has read it."""
        with contextlib.suppress(OSError):
            self._connection.settimeout(_PARTING_S)
            self._connection.sendall(packed(Failed(failure.code, failure.fields)))
            self._connection.shutdown(socket.SHUT_WR)
            while self._connection.recv(CHUNK):
                pass

    @contextlib.contextmanager
    def reporting(self) -> Iterator[None]:
        """Send the failure of a block to the other side, and raise it."""
        try:
            yield
        except SwarmletError as failure:
            self.fail(failure)
            raise

    def abort(self) -> None:
        """End the transfer: the thread that uses this channel fails at its next step."""
        self._is_aborted = True
        with contextlib.suppress(OSError):
            self._connection.shutdown(socket.SHUT_RDWR)

    def _read(self, count: int) -> memoryview:
        """Return the next bytes, fewer if the connection ends. The next call may overwrite them."""
        if self._start + count > len(self._buffer):
            self._make_room(count)
        with contextlib.suppress(OSError):
            while self._end - self._start < count:
                if not (size := self._connection.recv_into(self._buffer[self._end :])):
                    break
                self._end += size
        data = self._buffer[self._start : min(self._start + count, self._end)]
        self._start += len(data)
        return data

    def _make_room(self, count: int) -> None:
        """Move the unread bytes to the start of a buffer that holds ``count`` bytes."""
        unread, size = self._buffer[self._start : self._end], max(count, _BUFFER_BYTES)
        if len(self._buffer) != size:
            self._buffer = memoryview(bytearray(size))
        self._buffer[: len(unread)] = unread
        self._start, self._end = 0, len(unread)
