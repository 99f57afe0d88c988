"""A registry on loopback with images, which it gives or refuses."""

from __future__ import annotations

import contextlib
import gzip
import hashlib
import json
import socket
import threading
from collections.abc import Iterator, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import docker
import docker.errors

from tests.fakes.images import build_program, image_tar
from tests.fakes.waiting import eventually

_MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"
_INDEX = "application/vnd.docker.distribution.manifest.list.v2+json"


def _digest(data: bytes) -> str:
    return "sha256:" + hashlib.sha256(data).hexdigest()


def image_parts(
    program: Path, processor: str = "amd64", words: Sequence[str] = (), *, mark: str = "", level: int = 1
) -> tuple[bytes, dict[str, bytes]]:
    """Return the manifest of the image whose entry point is the program, and its parts by digest.

    ``mark`` makes its layer one that no other test has unpacked; ``level`` is that of gzip.
    """
    root = image_tar(program, files={"mark": mark.encode()})
    layer = gzip.compress(root, level, mtime=0)
    config = json.dumps({
        "architecture": processor, "os": "linux", "config": {"Entrypoint": ["/probe", *words]},
        "rootfs": {"type": "layers", "diff_ids": [_digest(root)]},
    }).encode()  # fmt: skip
    parts = {
        "application/vnd.docker.container.image.v1+json": config,
        "application/vnd.docker.image.rootfs.diff.tar.gzip": layer,
    }
    told = [{"mediaType": kind, "size": len(data), "digest": _digest(data)} for kind, data in parts.items()]
    manifest = {"schemaVersion": 2, "mediaType": _MANIFEST, "config": told[0], "layers": told[1:]}
    return json.dumps(manifest).encode(), {_digest(data): data for data in parts.values()}


def _error(code: str, message: str) -> bytes:
    return json.dumps({"errors": [{"code": code, "message": message}]}).encode()


class Registry(ThreadingHTTPServer):
    """``image`` is the name to pull; while ``refusal`` is a status, that is all it says of it."""

    daemon_threads = True

    def __init__(self, program: Path, refusal: int) -> None:
        super().__init__(("127.0.0.1", 0), _Answer)
        self.image = f"127.0.0.1:{self.server_address[1]}/swarmlet/probe:1"
        self.refusal = refusal
        #: The ``Authorization`` that it wants, if any.
        self.login = ""
        self.manifests: dict[str, bytes] = {}
        self.parts: dict[str, bytes] = {}
        #: The method of each request for a manifest.
        self.questions: list[str] = []
        self._program = program
        self.publish("1")

    def publish(self, tag: str, *words: str, processor: str = "amd64", level: int = 1) -> str:
        """Let a tag mean an image whose program begins with ``words``; return the name to pull."""
        manifest, parts = image_parts(self._program, processor, words, mark=self.image, level=level)
        self.parts |= parts
        self.manifests |= {tag: manifest, _digest(manifest): manifest}
        return f"{self.image.rpartition(':')[0]}:{tag}"

    def add_processor(self, tag: str, *words: str) -> None:
        """Let a tag mean an index: its image for amd64 as before, and one for arm64 with ``words``."""
        own = self.manifests[tag]
        if listed := json.loads(own).get("manifests"):
            own = self.manifests[listed[0]["digest"]]
        other, parts = image_parts(self._program, "arm64", words, mark=self.image)
        entries = [
            {"mediaType": _MANIFEST, "size": len(data), "digest": _digest(data),
             "platform": {"os": "linux", "architecture": processor}}
            for processor, data in (("amd64", own), ("arm64", other))
        ]  # fmt: skip
        index = json.dumps({"schemaVersion": 2, "mediaType": _INDEX, "manifests": entries}).encode()
        self.parts |= parts
        self.manifests |= {tag: index, _digest(index): index, _digest(other): other}


class _Answer(BaseHTTPRequestHandler):
    server: Registry

    def handle(self) -> None:
        """Answer TLS with a status, as real registries do: only then containerd tries without it."""
        if self.connection.recv(1, socket.MSG_PEEK) != b"\x16":
            return super().handle()
        self.connection.recv(65536)
        return self.connection.sendall(b"HTTP/1.0 400 Bad Request\r\n\r\n")

    def do_GET(self) -> None:
        if self.server.login and self.headers["Authorization"] != self.server.login:
            return self._say(401, _error("UNAUTHORIZED", "authentication required"), "application/json")
        if self.path == "/v2/":
            return self._say(200, b"{}")
        if "/manifests/" in self.path:
            self.server.questions.append(self.command)
            if self.server.refusal:
                return self._say(self.server.refusal, b"busy")
            if manifest := self.server.manifests.get(self.path.rpartition("/")[2]):
                return self._say(200, manifest, json.loads(manifest)["mediaType"])
            return self._say(404, _error("MANIFEST_UNKNOWN", "manifest unknown"), "application/json")
        return self._say(200, self.server.parts[self.path.rpartition("/")[2]])

    def do_HEAD(self) -> None:
        self.do_GET()

    def _say(self, status: int, body: bytes, kind: str = "application/octet-stream") -> None:
        self.send_response(status)
        self.send_header("Docker-Content-Digest", _digest(body))
        self.send_header("WWW-Authenticate", 'Basic realm="tests"')
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - the name it has there
        """Say nothing."""


@contextlib.contextmanager
def registry(program_in: Path, refusal: int) -> Iterator[Registry]:
    """Serve the image whose program is built in a directory."""
    with Registry(build_program(program_in), refusal) as made:
        threading.Thread(target=made.serve_forever, daemon=True).start()
        try:
            yield made
        finally:
            made.shutdown()


@contextlib.contextmanager
def forgotten(made: Registry, engine: docker.APIClient) -> Iterator[None]:
    """Remove the images of a registry from an engine at the end."""
    repository = made.image.rpartition(":")[0]

    def listed() -> tuple[list[dict]] | None:
        with contextlib.suppress(docker.errors.NotFound):  # another test has removed an image meanwhile
            return (engine.images(),)
        return None

    try:
        yield
    finally:
        for found in eventually(listed, "the list of images")[0]:
            for name in (*(found["RepoTags"] or ()), *(found["RepoDigests"] or ())):
                with contextlib.suppress(docker.errors.APIError):
                    if name.startswith(repository):
                        engine.remove_image(name, force=True)
