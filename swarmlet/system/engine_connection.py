"""Connects to a container engine behind its unix socket, for code that may block."""

from __future__ import annotations

import http.client
import socket


class EngineConnection(http.client.HTTPConnection):
    """A connection to the engine behind a unix socket."""

    def __init__(self, path: str, timeout_s: float) -> None:
        super().__init__("engine", timeout=timeout_s)
        self._path = path

    def connect(self) -> None:
        """Connect to the socket."""
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self._path)
