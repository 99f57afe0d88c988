"""Images of given layers, and a registry that gives them over HTTPS."""

from __future__ import annotations

import base64
import contextlib
import gzip
import hashlib
import io
import json
import socket
import ssl
import subprocess
import tarfile
import threading
from collections.abc import Iterator, Mapping, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from swarmlet.model import oci


def make_layer(files: Mapping[str, bytes]) -> bytes:
    """Return a plain layer with some files."""
    with tarfile.open(fileobj=(archive := io.BytesIO()), mode="w") as layer:
        for name, data in files.items():
            info = tarfile.TarInfo(name)
            info.size = len(data)
            layer.addfile(info, io.BytesIO(data))
    return archive.getvalue()


def hash_bytes(data: bytes) -> str:
    """Return the SHA-256 of some bytes, hex."""
    return hashlib.sha256(data).hexdigest()


def make_image(layers: Sequence[bytes], number: int, level: int = 1) -> tuple[str, dict[str, bytes]]:
    """Return the digest of an image that sleeps, and its files by their digests; ``number`` is its age."""
    config = json.dumps({
        "architecture": "amd64", "os": "linux", "created": f"2026-01-{number:02}T00:00:00Z",
        "config": {"Cmd": ["/bin/sleep", "9999"], "Env": ["PATH=/bin"], "StopSignal": "SIGKILL"},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hash_bytes(layer)}" for layer in layers]},
        "history": [{"created_by": "test"} for _ in layers],
    }).encode()  # fmt: skip
    parts = [(oci.CONFIG, config), *((oci.LAYER, gzip.compress(layer, level, mtime=0)) for layer in layers)]
    told = [
        {"mediaType": kind, "size": len(data), "digest": f"sha256:{hash_bytes(data)}"} for kind, data in parts
    ]
    manifest = json.dumps(
        {"schemaVersion": 2, "mediaType": oci.MANIFEST, "config": told[0], "layers": told[1:]}
    )
    files = [manifest.encode(), *(data for _, data in parts)]
    return hash_bytes(files[0]), {hash_bytes(data): data for data in files}


class TlsRegistry(ThreadingHTTPServer):
    """A registry that wants a token, as Docker Hub does. Only the coordinator trusts its ``certificate``."""

    daemon_threads = True

    def __init__(self, listener: socket.socket, host: str, directory: Path) -> None:
        super().__init__((host, 0), _Answer, bind_and_activate=False)
        self.certificate, key = directory / "registry.pem", directory / "registry.key"
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=registry", "-days", "2",
             "-addext", f"subjectAltName=IP:{host}", "-keyout", key, "-out", self.certificate],
            check=True, capture_output=True,
        )  # fmt: skip
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate, key)
        listener.bind((host, 0))
        listener.listen()
        self.socket.close()
        self.socket = context.wrap_socket(listener, server_side=True)
        self.address = f"{host}:{self.socket.getsockname()[1]}"
        #: The ``USER:PASSWORD`` that it wants, if any.
        self.login = ""
        self.files: dict[str, bytes] = {}
        #: The digest of each file that it has sent.
        self.sent: list[str] = []
        #: After how many bytes the next answers for layers break off, and where those for layers began.
        self.cuts: list[int] = []
        self.offsets: list[int] = []
        #: Where it sends those who ask for a layer, if anywhere.
        self.elsewhere = ""
        #: Layers wait while this is cleared.
        self.flowing = threading.Event()
        self.flowing.set()

    @contextlib.contextmanager
    def serving(self) -> Iterator[TlsRegistry]:
        """Answer for the length of a block."""
        with self:
            threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()
            try:
                yield self
            finally:
                self.shutdown()

    def publish(self, tag: str, image: tuple[str, dict[str, bytes]]) -> str:
        """Let a tag mean an index with an image and one for another processor; return the name to pull."""
        digest, files = image
        entries = [
            {"mediaType": oci.MANIFEST, "size": len(files[digest]), "digest": f"sha256:{own_digest}",
             "platform": {"os": "linux", "architecture": processor}}
            for processor, own_digest in (("arm64", "0" * 64), ("amd64", digest))
        ]  # fmt: skip
        index = json.dumps({"schemaVersion": 2, "mediaType": oci.INDEX, "manifests": entries}).encode()
        self.files |= {**files, tag: index, hash_bytes(index): index}
        return f"{self.address}/shop/web:{tag}"


class _Answer(BaseHTTPRequestHandler):
    server: TlsRegistry
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        proof, login = self.headers["Authorization"], base64.b64encode(self.server.login.encode()).decode()
        if self.path.startswith("/token?service=tests&scope=repository"):
            is_known = not login or proof == f"Basic {login}"
            return self._say(200 if is_known else 401, b'{"token": "granted"}')
        if proof != "Bearer granted":
            return self._say(401, b"")
        data = self.server.files.get(self.path.rpartition("/")[2].removeprefix("sha256:"))
        if data and self.command == "GET":
            self.server.sent.append(hash_bytes(data))
        if data and data.startswith(b"\x1f\x8b"):
            return self._send_layer(data)
        return self._say(200 if data else 404, data or b"")

    def _send_layer(self, data: bytes) -> None:
        offset = int(self.headers.get("Range", "bytes=0-")[6:-1])
        self.server.offsets.append(offset)
        self.server.flowing.wait()
        self.send_response(307 if self.server.elsewhere else 206 if offset else 200)
        self.send_header("Location", self.server.elsewhere)
        self.send_header("Content-Length", str(len(data) - offset))
        self.end_headers()
        self.close_connection = bool(self.server.cuts)
        self.wfile.write(data[offset : self.server.cuts.pop(0) if self.server.cuts else None])

    def do_HEAD(self) -> None:
        self.do_GET()

    def _say(self, status: int, body: bytes) -> None:
        challenge = (
            f'realm="https://{self.server.address}/token",service="tests",scope="repository:shop/web:pull"'
        )
        self.send_response(status)
        self.send_header("WWW-Authenticate", f"Bearer {challenge}")
        self.send_header("Docker-Content-Digest", f"sha256:{hash_bytes(body)}")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body if self.command == "GET" else b"")

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - the name it has there
        """Say nothing."""
