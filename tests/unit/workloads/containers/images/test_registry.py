"""The registry of one pull gives an engine the parts of one image, and nobody else anything."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator

from swarmlet.errors import error
from swarmlet.workloads.containers.images.registry import Held, Registry

DATA = bytes(range(256)) * 10
DIGEST, BROKEN = "a" * 64, "b" * 64


async def read(digest: str, size: int, offset: int) -> AsyncIterator[bytes]:
    yield DATA[offset : offset + 100]
    if digest == BROKEN:
        raise error("SWL-521", digest=digest[:12], detail="it is gone")
    yield DATA[offset + 100 : size]


async def ask(place: str, request: bytes) -> tuple[bytes, bytes]:
    host, _, port = place.partition("/")[0].partition(":")
    reader, writer = await asyncio.open_connection(host, int(port))
    writer.write(request)
    async with asyncio.timeout(10):
        head, _, body = (await reader.read()).partition(b"\r\n\r\n")
    writer.close()
    with contextlib.suppress(OSError):
        await writer.wait_closed()
    return head, body


async def test_an_engine_gets_what_it_asks_for_also_from_the_middle() -> None:
    registry = Registry({DIGEST: Held("some/layer", len(DATA)), BROKEN: Held("x", len(DATA))}, read)
    async with registry.open() as place:
        path = place.partition("/")[2]

        async def get(what: str, more: str = "", method: str = "GET") -> tuple[bytes, bytes]:
            return await ask(place, f"{method} {what} HTTP/1.1\r\nHost: x\r\n{more}\r\n".encode())

        # What engines say first, when they try TLS.
        assert (await ask(place, b"\x16\x03\x01\x02\x00"))[0].startswith(b"HTTP/1.1 400")
        assert (await get("/v2/"))[0].startswith(b"HTTP/1.1 200")
        for wrong in (
            "/",
            "/v2/x",
            f"/v2/other/blobs/sha256:{DIGEST}",
            f"/v2/{path}/blobs/sha256:{'c' * 64}",
        ):
            assert (await get(wrong))[0].split()[1] in {b"400", b"404"}
        assert not registry.reached
        blob = f"/v2/{path}/blobs/sha256:{DIGEST}"
        head, body = await get(blob)
        assert body == DATA
        assert b"Content-Type: some/layer" in head
        assert (await get(blob, method="HEAD"))[1] == b""
        head, body = await get(blob, "Range: bytes=2000-\r\n")
        assert (head.split()[1], body) == (b"206", DATA[2000:])
        assert (await get(blob, method="PUT"))[0].startswith(b"HTTP/1.1 400")
        assert registry.reached
        assert registry.failure is None
        assert (await get(f"/v2/{path}/blobs/sha256:{BROKEN}"))[1] == DATA[:100]
        assert registry.failure is not None
