"""Forwards the connections of a port of this machine to a port of a replica."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Callable
from typing import NoReturn

from swarmlet.client.transport import Joined
from swarmlet.errors import SwarmletError

_PIECE = 64 * 1024


def forward_all(
    listener: socket.socket, connect: Callable[[], Joined], say: Callable[[str], None]
) -> NoReturn:
    """Forward each connection of a listener on a thread of its own; ``say`` gets the failures."""
    while True:
        client, _ = listener.accept()
        threading.Thread(target=_forward, args=(client, connect, say), daemon=True).start()


def _forward(client: socket.socket, connect: Callable[[], Joined], say: Callable[[str], None]) -> None:
    """Forward the bytes of one connection in both directions."""
    with client:
        try:
            remote, buffered = connect()
        except SwarmletError as failure:
            say(str(failure))
            return
        with remote:
            answers = threading.Thread(target=_copy, args=(remote, client, buffered), daemon=True)
            answers.start()
            _copy(client, remote)
            answers.join()


def _copy(source: socket.socket, sink: socket.socket, buffered: bytes = b"") -> None:
    with contextlib.suppress(OSError):
        sink.sendall(buffered)
        while data := source.recv(_PIECE):
            sink.sendall(data)
    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_WR)
