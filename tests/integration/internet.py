"""The outside of a cluster with domains: names, an authority (Pebble), and visitors. All in namespaces."""

from __future__ import annotations

import contextlib
import http.client
import io
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import tarfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

import docker
import pytest

from tests.fakes.images import MAY_BIND
from tests.integration.harness import eventually
from tests.integration.home import Home, socket_on
from tests.integration.namespaces import Host


def caddy() -> str:
    """Return the program of Caddy; skip the test without it."""
    if not os.environ.get("CADDY"):
        pytest.skip('CADDY is not set: eval "$(scripts/caddy.sh)"')
    return os.environ["CADDY"]


def caddy_image(engine: docker.APIClient, name: str) -> None:
    """Give an engine an image like Caddy's own: it expects root, and its program has a capability."""
    listed = subprocess.run(
        ["readelf", "--program-headers", caddy()], capture_output=True, text=True, check=True
    )
    with io.BytesIO() as buffer:
        with tarfile.open(fileobj=buffer, mode="w", dereference=True) as tar:
            for loader in re.findall(r"interpreter: (\S+)\]", listed.stdout):  # it needs no library
                tar.add(loader)
            program = tar.gettarinfo(caddy(), "usr/bin/caddy")
            program.pax_headers = {"SCHILY.xattr.security.capability": MAY_BIND}
            with Path(caddy()).open("rb") as file:
                tar.addfile(program, file)
        changes = [
            "ENV PATH=/usr/bin XDG_DATA_HOME=/data XDG_CONFIG_HOME=/config",
            "WORKDIR /srv",
            'CMD ["caddy"]',
        ]
        engine.import_image_from_data(buffer.getvalue(), *name.split(":"), changes=changes)


def certificate(directory: Path, *names: str) -> tuple[Path, Path]:
    """Return the files of a certificate that signs itself and of its key; a name is as ``DNS:a.example``."""
    files = directory / f"{names[0][4:]}.pem", directory / f"{names[0][4:]}.key"
    words = (
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-subj",
        "/O=Own",
    )
    further = "-addext", f"subjectAltName={','.join(names)}", "-out", files[0], "-keyout", files[1]
    subprocess.run(["openssl", *words, *further], check=True, capture_output=True)
    return files


@contextlib.contextmanager
def names_for(hosts: list[Host], addresses: Mapping[str, str]) -> Iterator[None]:
    """Let the programs that start on some machines find these names, and ask no name server."""
    folders = [Path("/etc/netns", host.namespace) for host in hosts]
    try:
        for folder in folders:
            folder.mkdir(parents=True)
            lines = (
                f"{address} {name}\n" for name, address in {"localhost": "127.0.0.1", **addresses}.items()
            )
            (folder / "hosts").write_text("".join(lines))
            (folder / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        yield
    finally:
        for folder in folders:
            shutil.rmtree(folder, ignore_errors=True)


class Answer(NamedTuple):
    status: int
    headers: Mapping[str, str]
    body: bytes

    @property
    def json(self) -> Any:
        assert self.status == 200, self
        return json.loads(self.body)


class Visitor:
    """A browser on ``host`` for which all names lead to ``address``; it trusts ``roots``."""

    def __init__(self, host: Host, address: str, roots: str = "") -> None:
        self.host, self.address = host, address
        self.tls = ssl.create_default_context(cadata=roots or None)

    def connect(self, name: str, *, is_secure: bool = True, port: int = 0) -> socket.socket:
        connection = socket_on(self.host)
        try:
            connection.settimeout(30)
            connection.connect((self.address, port or (443 if is_secure else 80)))
            return self.tls.wrap_socket(connection, server_hostname=name) if is_secure else connection
        except OSError:
            connection.close()
            raise

    def ask(self, url: str, body: bytes | None = None, port: int = 0, **headers: str) -> Answer:
        scheme, _, name, *path = url.split("/")
        with contextlib.closing(http.client.HTTPConnection(name)) as client:
            client.sock = self.connect(name, is_secure=scheme == "https:", port=port)
            named = {key.replace("_", "-"): value for key, value in headers.items()}
            client.request("GET" if body is None else "POST", "/" + "/".join(path), body, named)
            with client.getresponse() as answer:
                return Answer(answer.status, dict(answer.headers), answer.read())


class Authority:
    """Pebble on a machine of its own. It checks each order, and refuses ``refused.example.com``."""

    def __init__(self, home: Home, host: Host) -> None:
        if shutil.which("pebble") is None:
            pytest.skip("pebble is not installed")
        self.own, key = certificate(home.directory, f"IP:{host.address}")
        settings = {
            "listenAddress": "0.0.0.0:14000", "managementListenAddress": "0.0.0.0:15000", "httpPort": 80,
            "tlsPort": 443, "certificate": str(self.own), "privateKey": str(key),
            "domainBlocklist": ["refused.example.com"],
        }  # fmt: skip
        (file := home.directory / "pebble.json").write_text(json.dumps({"pebble": settings}))
        quick = {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0"}
        self.running = home.start(["pebble", "-config", str(file)], "pebble.log", host, **quick)
        eventually(lambda: "ACME directory available" in self.running.output, "Pebble")
        manager = Visitor(host, host.address, self.own.read_text())

        def root() -> str:
            with contextlib.suppress(ConnectionError):
                return manager.ask(f"https://{host.address}/roots/0", port=15000).body.decode()
            return ""

        #: The certificate of the authority, which visitors trust.
        self.root = eventually(root, "the root of Pebble")
        #: The options of  stratoswarm domains on  that name it.
        self.options = "--authority", f"https://{host.address}:14000/dir", "--authority-root", str(self.own)

    @property
    def issued(self) -> int:
        """The number of certificates that it has issued."""
        return self.running.output.count("Issued certificate serial")
