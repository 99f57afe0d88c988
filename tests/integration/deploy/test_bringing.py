"""Files are brought to the coordinator whole and once, whatever becomes of who brings them."""

from __future__ import annotations

import hashlib
import http.client
import json
import os
import socket
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from swarmlet.model import coordinator_paths
from tests.integration.harness import World, eventually

TEXT = os.urandom(20_000_000)


def digest_of(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


class Client(http.client.HTTPConnection):
    """Speaks to the admin socket of a world over one connection after the other."""

    def __init__(self, world: World) -> None:
        super().__init__("x", timeout=60)
        directory = world.cluster_dir
        self.path = coordinator_paths.admin_socket(str(directory.resolve()), directory.stat().st_uid)

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(60)
        self.sock.connect(self.path)

    def put(self, digest: str, data: bytes, offset: int = 0, size: int | None = None) -> dict[str, Any]:
        size = offset + len(data) if size is None else size
        path = f"/v1/content/{digest}?offset={offset}&size={size}"
        self.request("PUT", path, data, {"Idempotency-Key": os.urandom(8).hex()})
        return json.loads(self.getresponse().read())

    def held(self, digest: str) -> int:
        self.request("GET", f"/v1/content/{digest}")
        return json.loads(self.getresponse().read())["held"]


@pytest.fixture
def client(world: World) -> Client:
    world.start_coordinator()
    return Client(world)


def test_a_file_goes_on_where_it_was_cut(client: Client) -> None:
    digest = digest_of(TEXT)
    with socket.socket(socket.AF_UNIX) as cut:
        cut.connect(client.path)
        first = f"PUT /v1/content/{digest}?offset=0&size={len(TEXT)} HTTP/1.1"
        head = (first, "Host: x", "Idempotency-Key: k", f"Content-Length: {len(TEXT)}", "", "")
        cut.sendall("\r\n".join(head).encode() + TEXT[:7_654_321])
        eventually(lambda: client.held(digest) == 7_654_321, "what came being kept")
    assert client.put(digest, TEXT[7_654_321:], offset=7_654_321)["whole"]
    assert client.put(digest, TEXT)["whole"], "it may come again"


def test_another_file_than_its_digest_says_is_refused_and_the_client_goes_on(client: Client) -> None:
    wrong = "0" * 64
    assert client.put(wrong, TEXT)["error"]["code"] == "SWL-522"
    assert client.held(wrong) == 0
    assert client.put(digest_of(b"two"), b"two")["whole"]
    assert client.put(digest_of(b""), b"")["whole"]
    assert client.put(wrong, b"later part", offset=100)["held"] == 0


def test_several_who_bring_one_file_do_not_spoil_it(client: Client, world: World) -> None:
    digest = digest_of(TEXT)

    def bring(_: int) -> bool:
        mine, held = Client(world), 0
        while held < len(TEXT):
            held = mine.put(digest, TEXT[held:], offset=held)["held"]
        return True

    with ThreadPoolExecutor(4) as threads:
        assert all(threads.map(bring, range(4)))
    assert client.put(digest, TEXT)["whole"]
