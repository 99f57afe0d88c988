"""Receivers of notifications on loopback: a web server, also behind a proxy's tunnel, and a mail server."""

from __future__ import annotations

import contextlib
import email
import email.policy
import socketserver
import ssl
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple


class Received(NamedTuple):
    target: str
    text: str


class Web(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if self.server.status == 200:
            self.server.received.append(Received(self.headers["Host"] + self.path, body))
        answer = b"ok" if "slack" in self.headers["Host"] else b'{"ok": true}'
        self.send_response(self.server.status)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    def do_CONNECT(self) -> None:
        """Answer in place of the host that is asked for; nothing leaves this machine."""
        self.send_response(200)
        self.end_headers()
        with (
            contextlib.suppress(OSError),
            self.server.tls.wrap_socket(self.connection, server_side=True) as inner,
        ):
            Web(inner, self.client_address, self.server)

    def log_message(self, *_args) -> None:
        pass


class Mail(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        self.wfile.write(b"220 here\r\n")
        for line in self.rfile:
            if line.upper().startswith(b"DATA"):
                self.wfile.write(b"354 go on\r\n")
                data = b"".join(iter(self.rfile.readline, b".\r\n"))
                mail = email.message_from_bytes(data, policy=email.policy.default)
                text = f"{mail['Subject']}\n{mail.get_content_type()}\n{mail.get_content()}"
                self.server.received.append(Received(mail["To"], text))
            self.wfile.write(b"221 bye\r\n" if line.upper().startswith(b"QUIT") else b"250 ok\r\n")


@contextlib.contextmanager
def receiver(handler: type = Web, tls: ssl.SSLContext | None = None) -> Iterator[ThreadingHTTPServer]:
    """Serve during a block; it has an ``address``, what it ``received``, and a ``status`` to answer."""
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        server.received, server.status, server.tls = [], 200, tls
        server.address = f"127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
