"""Connects to a coordinator on another machine: the caller gets a plain socket, the network carries TLS.

The socket behaves like one of this machine: with timeouts, by descriptor, and with one direction closed while
the other continues. Two threads copy the bytes until both sides have closed the connection.
"""

from __future__ import annotations

import contextlib
import errno
import socket
import threading
from typing import Final, Protocol

from swarmlet.link.tls import Context, Tunnel
from swarmlet.model.address import Address
from swarmlet.system import portable

_PIECE: Final = 64 * 1024
#: Seconds of silence after which the kernel probes the other machine, seconds between probes, and their
#: number.
_KEEP: Final = portable.keepalive_options(20, 10, 4)


class Options(Protocol):
    """A socket, or the event loop's view of one."""

    def setsockopt(self, level: int, option: int, value: int, /) -> None:
        """Set an option."""
        ...


def dial(address: Address, context: Context, timeout_s: float) -> socket.socket:
    """Return a socket that is connected to a server.

    Raises:
        OSError: The server cannot be reached.
        TlsError: The server does not use TLS, or has another identity.
    """
    server = socket.create_connection(address, timeout_s)
    try:
        tunnel = Tunnel(context, address.host)
        _shake(tunnel, server)
        server.settimeout(None)
        server.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        notice_silence(server)
    except BaseException:
        server.close()
        raise
    client, relayed = socket.socketpair()
    threading.Thread(target=_Relay(tunnel, server, relayed).run, daemon=True).start()
    return portable.interruptible(client)


def notice_silence(connection: Options) -> None:
    """Let the kernel end a connection whose other machine has disappeared."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in _KEEP:
        try:
            connection.setsockopt(socket.IPPROTO_TCP, option, value)
        except OSError as failure:
            if failure.errno != errno.ENOPROTOOPT:  # an older system keeps its own times
                raise


def _shake(tunnel: Tunnel, server: socket.socket) -> None:
    received = b""
    while not tunnel.handshake(received):
        server.sendall(tunnel.to_send())
        received = server.recv(_PIECE)
        if not received:
            raise ConnectionResetError("the server closed the connection")
    server.sendall(tunnel.to_send())


class _Relay:
    """Copies bytes between two sockets of a connection. Only one thread sends, so that data stays ordered."""

    def __init__(self, tunnel: Tunnel, server: socket.socket, client: socket.socket) -> None:
        self._tunnel = tunnel
        self._server = server
        self._client = client
        self._tunnel_lock = threading.Lock()

    def run(self) -> None:
        """Copy bytes in both directions until the end."""
        outward = threading.Thread(target=self._outward, daemon=True)
        outward.start()
        with contextlib.suppress(OSError):
            self._inward()
        # The other thread waits for one of the sockets.
        with contextlib.suppress(OSError):
            self._server.shutdown(socket.SHUT_RDWR)
        with contextlib.suppress(OSError):
            portable.end_pair(self._client)
        outward.join()
        self._client.close()
        self._server.close()

    def _inward(self) -> None:
        received, is_shut = b"", False
        while True:
            with self._tunnel_lock:
                data, ended = self._tunnel.decrypt(received), self._tunnel.ended
            self._client.sendall(data)
            if ended and not is_shut:
                self._client.shutdown(socket.SHUT_WR)
                is_shut = True
            received = self._server.recv(_PIECE)
            if not received:
                return

    def _outward(self) -> None:
        with contextlib.suppress(OSError):
            while data := self._client.recv(_PIECE):
                with self._tunnel_lock:
                    encrypted = self._tunnel.encrypt(data)
                self._server.sendall(encrypted)
            with self._tunnel_lock:
                encrypted = self._tunnel.end()
            self._server.sendall(encrypted)
            if portable.wait_for_close(self._client):  # the reader of the other end may still read
                self._server.shutdown(socket.SHUT_RDWR)
