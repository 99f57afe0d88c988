"""``mirror.py SOCKET``: downloads packages for a lab, which has no network. Exits when the socket is gone."""

from __future__ import annotations

import shutil
import socketserver
import sys
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler
from pathlib import Path

_REGISTRIES = (
    "http://deb.debian.org/",
    "https://pypi.org/",
    "https://files.pythonhosted.org/",
    "https://conda.anaconda.org/conda-forge/",
)


class Mirror(BaseHTTPRequestHandler):
    """Answers GET and HEAD requests for the package registries, and refuses all others."""

    def do_GET(self) -> None:
        """Send one file of a registry."""
        urls = (f"{scheme}://{self.headers['Host']}{self.path}" for scheme in ("https", "http"))
        url = next((url for url in urls if url.startswith(_REGISTRIES)), None)
        if url is None:
            self.send_error(404)
            return
        headers = {"Accept": self.headers.get("Accept", "*/*")}
        request = urllib.request.Request(url, headers=headers, method=self.command)  # noqa: S310
        try:
            with urllib.request.urlopen(request, timeout=60) as answer:  # noqa: S310 - one of the registries
                self.send_response(answer.status)
                for name in ("Content-Type", "Content-Length"):
                    if name in answer.headers:
                        self.send_header(name, answer.headers[name])
                self.end_headers()
                shutil.copyfileobj(answer, self.wfile)
        except urllib.error.HTTPError as error:
            self.send_error(error.code)

    def do_HEAD(self) -> None:
        """Send the headers of one file."""
        self.do_GET()

    def address_string(self) -> str:
        """Return the client's name for the log; a Unix socket gives it no address."""
        return "lab"


if __name__ == "__main__":
    with socketserver.ThreadingUnixStreamServer(sys.argv[1], Mirror) as server:
        server.timeout = 1
        while Path(sys.argv[1]).exists():
            server.handle_request()
