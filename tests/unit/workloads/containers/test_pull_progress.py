"""Which failed pulls are tried again, by the words of Docker 20.10 and 29, containerd and Podman 4.3."""

from __future__ import annotations

import asyncio
import contextlib

import pytest

from swarmlet.errors import SwarmletError
from swarmlet.workloads.containers.pull_progress import may_pass, watch_pull


@pytest.mark.parametrize(
    "said",
    [
        "received unexpected HTTP status: 503 Service Unavailable",
        "received unexpected HTTP status: 500 Internal Server Error",
        "invalid status code from registry 502 (Bad Gateway)",
        "toomanyrequests: You have reached your pull rate limit.",
        'error parsing HTTP 429 response body: unexpected end of JSON input: ""',
        "reading manifest 1 in shop.test/denied/forbidden: StatusCode: 429, ",
        "unexpected status code https://shop.test/v2/a/1: 429 Too Many Requests - Server message: denied",
        'Get "https://registry-1.docker.io/v2/": dial tcp: lookup registry-1.docker.io: no such host',
        'Get "https://shop.test/v2/": dial tcp: lookup shop.test on 127.0.0.53:53: server misbehaving',
        'Get "https://shop.test/v2/": dial tcp 192.0.2.1:443: i/o timeout',
        'Get "https://shop.test/v2/": dial tcp 192.0.2.1:443: connect: connection refused',
        'Get "https://shop.test/v2/": net/http: TLS handshake timeout',
        'Get "https://shop.test/v2/": EOF',
        "read tcp 192.0.2.2:5123->192.0.2.1:443: read: connection reset by peer",
        # A clock that is set later, a hotel's page in place of the registry, a disk that is being tidied.
        "x509: certificate has expired or is not yet valid: current time 1970-01-01T00:01:02Z is before 2026",
        "error unmarshalling content: invalid character '<' looking for beginning of value",
        "failed to register layer: write /usr/lib/big: no space left on device",
    ],
)
def test_what_lies_between_the_node_and_the_image_may_pass(said: str) -> None:
    assert may_pass(said)


@pytest.mark.parametrize(
    "said",
    [
        "manifest unknown",
        "name unknown",
        "unauthorized",
        "denied",
        "unauthorized: authentication required",
        "manifest for timeout:latest not found: manifest unknown: manifest unknown",
        "404 pull access denied for shop, repository does not exist or may require 'docker login'",
        'failed to resolve reference "docker.io/library/shop:1": docker.io/library/shop:1: not found',
        "no matching manifest for linux/arm64/v8 in the manifest list entries",
        'no image found in image index for architecture arm64, variant "v8", OS linux',
        "error parsing HTTP 403 response body: invalid character '<' looking for beginning of value",
        "reading manifest 1 in 127.0.0.1:34293/some/image: StatusCode: 403, <html>forbidden</html>",
        "reading manifest 1 in 127.0.0.1:34293/some/image: StatusCode: 400, bad",
        "unexpected status from HEAD request to https://shop.test/v2/a/manifests/1: 403 Forbidden",
        "400 invalid reference format: repository name must be lowercase",
        'short-name "shop" did not resolve to an alias and no unqualified-search registries are defined',
    ],
)
def test_what_a_registry_says_of_the_image_or_of_who_asks_is_final(said: str) -> None:
    assert not may_pass(said)


async def test_a_layer_that_the_engine_cannot_unpack_is_final_and_names_the_version() -> None:
    @contextlib.asynccontextmanager
    async def answer(**_):
        lines = asyncio.StreamReader()
        lines.feed_data(b'{"error": "failed to register layer: archive/tar: invalid tar header"}\n')
        yield lines

    with pytest.raises(SwarmletError, match="zstd needs Docker 23"):
        await watch_pull(answer, "web")


@pytest.mark.parametrize(
    "line",
    [b'{"errorDetail": {"message": "denied"}}', b'{"errorDetail": {"message": "denied"}, "error": ""}'],
)
async def test_a_refusal_is_final_also_without_the_deprecated_field(line: bytes) -> None:
    @contextlib.asynccontextmanager
    async def answer(**_):
        lines = asyncio.StreamReader()
        lines.feed_data(line)
        lines.feed_eof()
        yield lines

    with pytest.raises(SwarmletError, match="denied") as refused:
        await watch_pull(answer, "web")
    assert refused.value.code == "SWL-502"
