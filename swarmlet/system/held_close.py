"""Keeps a local connection from closing until its owner has been looked up.

The kernel forgets who made a socket as soon as its close (FIN) is acknowledged, after about 40 ms. A socket
filter drops that packet meanwhile, and TCP sends it again.
"""

from __future__ import annotations

import array
import contextlib
import socket
import struct
from typing import Final

from swarmlet.system.socket_table import SocketTable

_ATTACH_FILTER, _DETACH_FILTER = 26, 27
#: Classic BPF: load the flags of the TCP header, test for FIN, drop the packet, or accept all of it.
_DROP_FIN: Final = ((0x30, 0, 0, 13), (0x45, 0, 1, 0x01), (0x06, 0, 0, 0), (0x06, 0, 0, 0xFFFFFFFF))


def hold_closes(server: socket.socket) -> None:
    """Hold the close of each connection to a listener. Updated kernels need ``CAP_NET_ADMIN`` for it."""
    program = array.array("B", b"".join(struct.pack("HBBI", *step) for step in _DROP_FIN))
    pointer = struct.pack("HP", len(_DROP_FIN), program.buffer_info()[0])
    with contextlib.suppress(OSError):
        server.setsockopt(socket.SOL_SOCKET, _ATTACH_FILTER, pointer)


def release_close(connection: socket.socket, sockets: SocketTable) -> None:
    """Let an accepted connection close again."""
    with contextlib.suppress(OSError):  # it has no filter, or has ended
        connection.setsockopt(socket.SOL_SOCKET, _DETACH_FILTER, 0)
        if sockets.peer_has_sent_all(connection):
            connection.shutdown(socket.SHUT_RD)  # its reader would wait 200 ms for the second FIN
