"""The peer of several coordinators: three members of ``etcd`` on loopback, with what it ships as defaults."""

from __future__ import annotations

import base64
import contextlib
import http.client
import json
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.fakes.ports import free_port
from tests.integration.harness import eventually

#: Seconds for one try: a member without a leader does not refuse, it waits.
_TRY_S = 0.25


class UnavailableError(Exception):
    """The peer cannot be run on this machine; the text says why."""


class Members:
    """The members by name, each with its port for clients."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self.ports = {name: free_port() for name in ("a", "b", "c")}
        self._peers = {name: f"http://127.0.0.1:{free_port()}" for name in self.ports}
        self._processes: dict[str, subprocess.Popen[bytes]] = {}

    def run(self, name: str) -> None:
        """Start one, or start it again."""
        client, peer = f"http://127.0.0.1:{self.ports[name]}", self._peers[name]
        words = [
            "etcd", "--name", name, "--data-dir", str(self._directory / name),
            "--listen-client-urls", client, "--advertise-client-urls", client,
            "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
            "--initial-cluster", ",".join(f"{one}={url}" for one, url in self._peers.items()),
        ]  # fmt: skip
        with (self._directory / f"{name}.log").open("ab") as log:
            self._processes[name] = subprocess.Popen(words, stdout=log, stderr=log)

    def kill(self, name: str) -> None:
        """End one as a power cut would."""
        self._processes[name].kill()
        self._processes[name].wait(10)

    def leader(self) -> str | None:
        """Return which one leads, if one does."""
        for name in self.ports:
            status = self._ask(name, "/v3/maintenance/status", {})
            if status.get("leader", "0") == status.get("header", {}).get("member_id"):
                return name
        return None

    def put(self, name: str) -> bool:
        """Write a value through a member; say whether that was acknowledged."""
        key = base64.b64encode(b"key").decode()
        return "header" in self._ask(name, "/v3/kv/put", {"key": key, "value": key})

    def _ask(self, name: str, path: str, body: Any) -> dict[str, Any]:
        connection = http.client.HTTPConnection("127.0.0.1", self.ports[name], timeout=_TRY_S)
        try:
            connection.request("POST", path, json.dumps(body))
            found: dict[str, Any] = json.loads(connection.getresponse().read())
        except (OSError, http.client.HTTPException, ValueError):
            return {}
        finally:
            connection.close()
        return found


@contextlib.contextmanager
def members(directory: Path) -> Iterator[Members]:
    """Run three members for the length of a block.

    Raises:
        UnavailableError: etcd is not installed.
    """
    if shutil.which("etcd") is None:
        raise UnavailableError("etcd is not installed (apt-get install etcd-server)")
    directory.mkdir(parents=True)
    made = Members(directory)
    try:
        for name in made.ports:
            made.run(name)
        eventually(made.leader, "etcd choosing a leader")
        yield made
    finally:
        for name in made.ports:
            made.kill(name)
