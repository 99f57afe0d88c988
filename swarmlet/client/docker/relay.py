"""Connects to an engine through ``docker system dial-stdio``, where Python has no unix sockets.

Docker's program opens the named pipe of Windows. Two threads join it to a pair of sockets, because only a
socket has timeouts there.
"""

from __future__ import annotations

import contextlib
import errno
import http.client
import shutil
import socket
import subprocess
import threading
from typing import Any, Final

_CHUNK: Final = 256 * 1024
#: Most bytes of the program's own error that are shown.
_MOST_ERROR: Final = 1000


class RelayedConnection(http.client.HTTPConnection):
    """A connection to the engine at an address of the form of ``DOCKER_HOST``."""

    def __init__(self, address: str, timeout_s: float) -> None:
        super().__init__("engine", timeout=timeout_s)
        self._address = address
        self._error = ""

    def connect(self) -> None:
        """Start the program, which ends when the connection and its last response are closed."""
        program = shutil.which("docker")
        if program is None:
            raise FileNotFoundError(errno.ENOENT, "the program  docker  is needed, and was not found")
        command = [program, "--host", self._address, "system", "dial-stdio"]
        relay = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE
        )
        self.sock, peer = socket.socketpair()
        self.sock.settimeout(self.timeout)
        threading.Thread(target=self._carry_requests, args=(peer, relay), daemon=True).start()

    def getresponse(self) -> http.client.HTTPResponse:
        """Return the response, or raise ``OSError`` with the program's reason why there is none."""
        try:
            return super().getresponse()
        except ConnectionError as failure:
            raise ConnectionError(self._error or str(failure)) from failure

    def _carry_requests(self, peer: socket.socket, relay: Any) -> None:
        answers = threading.Thread(target=self._carry_answers, args=(relay, peer), daemon=True)
        answers.start()
        with contextlib.suppress(OSError), peer, relay:
            try:
                while data := peer.recv(_CHUNK):
                    relay.stdin.write(data)
                    relay.stdin.flush()
            finally:
                relay.kill()
                with contextlib.suppress(OSError):
                    relay.stdin.close()  # ends the real program too, if this one only started it
                answers.join()

    def _carry_answers(self, relay: Any, peer: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := relay.stdout.read1(_CHUNK):
                peer.sendall(data)
            self._error = " ".join(relay.stderr.read(_MOST_ERROR).decode(errors="replace").split())
            peer.shutdown(socket.SHUT_WR)
