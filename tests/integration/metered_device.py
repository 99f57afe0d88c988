"""A coordinator, one device with an engine of its own and a registry, in a network of their own."""

from __future__ import annotations

import base64
import contextlib
import gzip
import hashlib
import io
import json
import re
import socket
import ssl
import subprocess
import tarfile
import threading
from collections.abc import Iterator, Mapping, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from swarmlet.client.api import Api
from swarmlet.client.uploads import bring_open
from swarmlet.model import coordinator_paths, oci
from swarmlet.model.requests import ImageRequest
from tests.integration import own_engines as own
from tests.integration.harness import TODAY, Running, World, eventually

_HOST = "10.9.9.9"
#: The coordinator's port.
_PORT = 7946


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

    def __init__(self, listener: socket.socket, directory: Path) -> None:
        super().__init__((_HOST, 0), _Answer, bind_and_activate=False)
        self.certificate, key = directory / "registry.pem", directory / "registry.key"
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=registry", "-days", "2",
             "-addext", f"subjectAltName=IP:{_HOST}", "-keyout", key, "-out", self.certificate],
            check=True, capture_output=True,
        )  # fmt: skip
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate, key)
        listener.bind((_HOST, 0))
        listener.listen()
        self.socket.close()
        self.socket = context.wrap_socket(listener, server_side=True)
        self.address = f"{_HOST}:{self.socket.getsockname()[1]}"
        #: The ``USER:PASSWORD`` that it wants, if any.
        self.login = ""
        self.files: dict[str, bytes] = {}
        #: The digest of each file that it has sent.
        self.sent: list[str] = []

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
        return self._say(200 if data else 404, data or b"")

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


class MeteredDevice:
    """The device ``shop``, whose line is counted, and its cluster."""

    def __init__(self, world: World, cell: own.Cell, engine: Path, registry: TlsRegistry) -> None:
        self.world, self.cell, self.engine, self.registry = world, cell, engine, registry
        self.data_dir = world.directory / "shop"
        self.agent: Running

    def start_agent(self, *words: str) -> None:
        """Start the device's agent, and wait until it is connected."""
        command = [*self.world.of_devices.swarmlet, "join", "--data-dir", str(self.data_dir), *words]
        settings = {"SWARM_DOCKER_HOST": f"unix://{self.engine}", "SWARM_NODE_NAME": "shop"}
        self.agent = self.world.start(
            self.cell.in_network(command), "shop.log", SWARM_ALLOW_EXEC="true", **settings
        )
        eventually(lambda: "ready" in self.world.stratoswarm_ok("nodes", "ls"), "the device")

    def push(self, name: str, image: tuple[str, dict[str, bytes]]) -> str:
        """Push an image to the cluster, and return its name."""
        directory = self.world.cluster_dir.resolve()
        api = Api(coordinator_paths.admin_socket(str(directory), directory.stat().st_uid))
        for data in image[1].values():
            bring_open(api, io.BytesIO(data), name)
        api.images.push(ImageRequest(name=name, digest=image[0]))
        return name

    def deploy(self, image: str, *words: str, is_fleet: bool = True) -> subprocess.CompletedProcess[str]:
        """Deploy the app ``till``, whose service ``web`` has an image."""
        update = {"update_config": {"monitor": "0s"}}
        app = {
            "name": "till",
            "services": {"web": {"image": image, **({} if is_fleet else {"deploy": update})}},
        }
        fleet = {"x-fleet": {"where": "name==shop", "update": {"healthy_for": "0s"}}} if is_fleet else {}
        file = self.world.directory / "compose.json"
        file.write_text(json.dumps(app | fleet))
        return self.world.stratoswarm("deploy", str(file), *words, timeout_s=300)

    def update(self, image: str, *words: str, is_fleet: bool = True) -> tuple[int, str]:
        """Deploy an image; return the bytes that have arrived on the device's line, and the output."""
        before = self.count_received()
        done = self.deploy(image, *words, is_fleet=is_fleet)
        assert done.returncode == 0, done.stdout + done.stderr
        return self.count_received() - before, done.stdout + done.stderr

    def count_received(self) -> int:
        """Return the bytes of TCP that have arrived over the agent's connection."""
        words = self.cell.in_network(["ss", "-tinH", "state", "established", f"dport = :{_PORT}"])
        (count,) = re.findall(r"bytes_received:(\d+)", subprocess.check_output(words, text=True))
        return int(count)

    def hash_file(self, path: str) -> str:
        """Return the SHA-256 of a file in the running container."""
        return self.world.stratoswarm_ok("exec", "till/web", "--node", "shop", "--", "sha256sum", path)[:64]


@contextlib.contextmanager
def connect_device(
    world: World, engine: str = "dockerd", *, is_apart: bool = False
) -> Iterator[MeteredDevice]:
    """Yield a device with ``dockerd`` or ``podman``; one that ``is_apart`` cannot reach the agent."""
    with contextlib.ExitStack() as stack:
        cell = stack.enter_context(own.cell(is_quiet=True))
        home = stack.enter_context(own.cell(is_quiet=True)) if is_apart else cell
        path = own.dockerd(home, bridges=True) if engine == "dockerd" else own.podman(home)
        subprocess.run(cell.in_network(["ip", "address", "add", f"{_HOST}/32", "dev", "lo"]), check=True)
        registry = stack.enter_context(TlsRegistry(cell.new_socket(socket.SOCK_STREAM), world.directory))
        threading.Thread(target=registry.serve_forever, daemon=True).start()
        stack.callback(registry.shutdown)
        words = [*TODAY.stratoswarm, "up", "--no-node", "--data-dir", str(world.cluster_dir)]
        settings = {"SSL_CERT_FILE": str(registry.certificate), "STRATOSWARM_FETCH_IMAGES": "true"}
        up = world.start(cell.in_network(words), "up.log", no_proxy="*", **settings)
        eventually(lambda: "the cluster is up" in up.output, "the cluster")
        own.answering(path, home.place / "log").close()
        device = MeteredDevice(world, cell, path, registry)
        device.start_agent("--token", world.token("--allow", "docker"))
        yield device
