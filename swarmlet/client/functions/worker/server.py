"""Serves one client at a time: children call the functions, and this process relays frames and output.

So the client learns how a child has died, and hears of the worker while a function holds the interpreter.
"""

from __future__ import annotations

import contextlib
import gc
import json
import os
import selectors
import signal
import socket
import sys
import time
from collections.abc import Callable
from functools import partial
from typing import Final

from . import wire

_PIECE: Final = 256 * 1024
#: Seconds in which a client has to prove its key, and in which it has to take a piece of a frame.
_PROOF_S, _SEND_S = 10.0, 120.0


class _Relay:
    """A client with its child."""

    def __init__(
        self, client: socket.socket, listener: socket.socket, serve: Callable[[socket.socket], None]
    ) -> None:
        self._client = client
        self._child, inside = socket.socketpair()
        pipes = {kind: os.pipe() for kind in (wire.Kind.OUT, wire.Kind.ERR)}
        self._pid = os.fork()
        if not self._pid:
            try:
                os.setpgid(0, 0)
                for number, (_, end) in enumerate(pipes.values(), 1):
                    os.dup2(end, number)
                for connection in (client, listener, self._child):
                    connection.close()
                serve(inside)
            finally:
                os._exit(1)
        inside.close()
        self._output = {kind: read_end for kind, (read_end, _) in pipes.items()}
        # The ends for writing stay open, so that a child that closes its own ends nothing.
        self._descriptors = [descriptor for pipe in pipes.values() for descriptor in pipe]
        for descriptor in self._output.values():
            os.set_blocking(descriptor, False)

    def relay(self, listener: socket.socket, key: str) -> socket.socket | None:
        """Relay until the client or the child is gone; return a new client that replaces this one."""
        with selectors.DefaultSelector() as selector:
            selector.register(listener, selectors.EVENT_READ)
            selector.register(self._client, selectors.EVENT_READ, self._pass_request)
            selector.register(self._child, selectors.EVENT_READ, self._pass_results)
            for kind, descriptor in self._output.items():
                selector.register(descriptor, selectors.EVENT_READ, partial(self._pass_output, kind))
            pinged = time.monotonic()
            while True:
                for event, _ in selector.select(wire.PING_S):
                    if event.data is not None:
                        event.data()
                    elif successor := _accept(listener, key):
                        return successor
                if time.monotonic() - pinged >= wire.PING_S:
                    self._send(wire.Kind.PING, b"")
                    self._report_death(os.WNOHANG)  # its own children may hold its socket open
                    pinged = time.monotonic()

    def close(self) -> None:
        """End the child with its own children, and the connection."""
        with contextlib.suppress(OSError):
            os.killpg(self._pid, signal.SIGKILL)
        with contextlib.suppress(ChildProcessError):
            if not os.waitpid(self._pid, os.WNOHANG)[0]:
                os.kill(self._pid, signal.SIGKILL)
                os.waitpid(self._pid, 0)
        self._client.close()
        self._child.close()
        for descriptor in self._descriptors:
            os.close(descriptor)

    def _pass_request(self) -> None:
        if not (piece := self._client.recv(_PIECE)):
            raise ConnectionError
        with contextlib.suppress(ConnectionError):  # a dead child is reported when its socket is read
            self._child.sendall(piece)

    def _pass_results(self) -> None:
        head = b""
        with contextlib.suppress(ConnectionError):
            head = self._child.recv(wire.HEAD.size, socket.MSG_WAITALL)
        if len(head) < wire.HEAD.size:
            self._report_death(0)
        for kind in self._output:
            self._pass_output(kind)
        left = wire.HEAD.unpack(head)[1]
        while left:
            if not (piece := self._child.recv(min(left, _PIECE))):
                raise ConnectionError
            self._client.sendall(head + piece)
            head, left = b"", left - len(piece)

    def _pass_output(self, kind: wire.Kind) -> None:
        with contextlib.suppress(BlockingIOError):
            self._send(kind, os.read(self._output[kind], _PIECE))

    def _report_death(self, options: int) -> None:
        """Tell the client how the child has ended, and end the connection; nothing if it runs."""
        ended, status = os.waitpid(self._pid, options)
        if not ended:
            return
        for kind in self._output:
            self._pass_output(kind)
        self._send(wire.Kind.DIED, str(os.waitstatus_to_exitcode(status)).encode())
        self._client.settimeout(_PROOF_S)
        while self._client.recv(_PIECE):  # unread bytes would make the close drop this frame
            pass
        raise ConnectionError

    def _send(self, kind: wire.Kind, body: bytes) -> None:
        self._client.sendall(b"".join(wire.frame(kind, body)))


def _accept(listener: socket.socket, key: str) -> socket.socket | None:
    """Return the next connection, if it is one of the client."""
    client, _ = listener.accept()
    try:
        client.settimeout(_PROOF_S)
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # The client sends no frame before the first ping, so this buffer reads none.
        with client.makefile("rwb") as stream:
            wire.authenticate(stream, key, is_client=False)
            wire.send(stream, wire.Kind.PING, ())
    except OSError:
        client.close()
        return None
    client.settimeout(_SEND_S)
    return client


def main() -> None:
    """Serve clients at the workload's port, on this machine alone. The argument is JSON for the tree."""
    key, client = os.environ.pop(wire.KEY_VARIABLE), None
    sys.path.insert(1, os.getcwd())
    with socket.create_server(("127.0.0.1", int(os.environ["SWARM_PORT"]))) as listener:
        from . import project, sessions  # noqa: PLC0415 - after the port is open, while the client connects

        (tree := project.Tree(*json.loads(sys.argv[1]))).lock_targets()
        serve = partial(sessions.serve, tree)
        gc.freeze()  # a collection in a child would copy all pages
        gc.enable()
        while True:
            if client := client or _accept(listener, key):
                relay, client = _Relay(client, listener, serve), None
                with contextlib.closing(relay), contextlib.suppress(OSError):
                    client = relay.relay(listener, key)
