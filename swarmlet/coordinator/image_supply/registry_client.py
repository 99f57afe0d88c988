"""Reads manifests and layers from a registry (OCI distribution specification), only over verified HTTPS."""

from __future__ import annotations

import contextlib
import ipaddress
import urllib.request
from collections.abc import AsyncIterator, Mapping
from http import HTTPStatus
from typing import Final
from urllib.parse import urlsplit

import aiohttp
import msgspec

from swarmlet import decoding
from swarmlet.model import oci
from swarmlet.model.address import is_loopback
from swarmlet.model.names import is_digest

_ACCEPT: Final = {"Accept": f"{oci.INDEX}, {oci.MANIFEST}, {oci.OCI_INDEX}, {oci.OCI_MANIFEST}"}
_TIMEOUT: Final = aiohttp.ClientTimeout(connect=10, sock_read=60)
_PIECE: Final = 1024 * 1024


class RegistryError(Exception):
    """A registry does not give an image; the text says why."""


class BrokenOffError(RegistryError):
    """A registry was reached, and the connection did not last."""


class _Grant(msgspec.Struct):
    token: str = ""
    access_token: str = ""


def is_local_registry(image: str) -> bool:
    """Return whether the registry of an image is another one on each machine, as ``localhost:5000`` is."""
    host = urlsplit(f"//{oci.registry_of(image)}").hostname or ""
    if is_loopback(host):
        return True
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return False
    return address.is_link_local or address.is_unspecified


def find_repository(image: str) -> str:
    """Return the URL below which the registry of an image has its manifests and layers."""
    hosts, name = oci.registry_names(image), oci.untagged(image)
    path = name.partition("/")[2] if name.lower().startswith(f"{hosts[0]}/") else name
    if "docker.io" in hosts:
        return f"https://registry-1.docker.io/v2/{'' if '/' in path else 'library/'}{path}"
    return f"https://{hosts[0]}/v2/{path}"


def find_reference(image: str) -> str:
    """Return the digest in the name of an image, or else its tag."""
    return image.partition("@")[2] or image.removeprefix(oci.untagged(image)).removeprefix(":") or "latest"


async def _refuse_plain_http(
    request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType
) -> aiohttp.ClientResponse:
    if request.url.scheme != "https":
        raise RegistryError(f"the registry refers to {request.url.host} without HTTPS")
    return await send(request)


@contextlib.asynccontextmanager
async def connect(image: str, login: str) -> AsyncIterator[Repository]:
    """Yield the repository of an image; ``login`` is ``USER:PASSWORD``, or empty.

    Raises:
        RegistryError: For every failure of the network or the registry in the block.
    """
    host = oci.registry_of(image)
    proxy = None if urllib.request.proxy_bypass(host) else urllib.request.getproxies().get("https")
    try:
        async with aiohttp.ClientSession(
            timeout=_TIMEOUT, auto_decompress=False, proxy=proxy, middlewares=[_refuse_plain_http],
            headers={"Accept-Encoding": "identity"},
        ) as session:  # fmt: skip
            yield Repository(session, find_repository(image), login)
    except aiohttp.ClientResponseError as refusal:  # its text has the URL, which may be signed
        raise RegistryError(f"{host} answers {refusal.status} {refusal.message}") from None
    except aiohttp.ClientConnectorError as failure:
        raise RegistryError(f"the coordinator cannot connect to {failure.host}: {failure.os_error}") from None
    except aiohttp.ConnectionTimeoutError:
        raise RegistryError(f"{host} does not answer the coordinator") from None
    except (aiohttp.ClientError, TimeoutError) as failure:
        raise BrokenOffError(f"the connection to {host} broke off ({type(failure).__name__})") from None


class Repository:
    """The images with one name in a registry."""

    def __init__(self, session: aiohttp.ClientSession, url: str, login: str) -> None:
        self._session, self._url = session, url
        user, _, password = login.partition(":")
        self._basic = {"Authorization": aiohttp.encode_basic_auth(user, password)} if login else {}
        self._proof: Mapping[str, str] = {}

    async def resolve(self, tag: str) -> str:
        """Return the digest that a tag means, if the registry tells it without counting that as a pull."""
        async with await self._request("HEAD", f"manifests/{tag}", _ACCEPT) as answer:
            digest = answer.headers.get("Docker-Content-Digest", "").removeprefix("sha256:")
        return digest if is_digest(digest) else ""

    async def read_manifest(self, reference: str) -> bytes:
        """Return the manifest or index with a tag or digest."""
        async with await self._request("GET", f"manifests/{reference}", _ACCEPT) as answer:
            return await _read_text(answer)

    async def read_file(self, digest: str, offset: int) -> AsyncIterator[bytes]:
        """Yield a layer or a configuration from ``offset`` on."""
        wanted = {"Range": f"bytes={offset}-"} if offset else {}
        async with await self._request("GET", f"blobs/sha256:{digest}", wanted) as answer:
            unwanted = 0 if answer.status == HTTPStatus.PARTIAL_CONTENT else offset
            async for piece in answer.content.iter_chunked(_PIECE):
                yield piece[unwanted:]
                unwanted = max(0, unwanted - len(piece))

    async def _request(self, method: str, path: str, headers: Mapping[str, str]) -> aiohttp.ClientResponse:
        """Return a good answer; aiohttp takes no ``Authorization`` along to another host."""
        url = f"{self._url}/{path}"
        answer = await self._session.request(method, url, headers={**headers, **self._proof})
        if answer.status == HTTPStatus.UNAUTHORIZED:
            answer.release()
            self._proof = await self._prove(answer.headers.get("WWW-Authenticate", ""))
            answer = await self._session.request(method, url, headers={**headers, **self._proof})
        answer.raise_for_status()
        return answer

    async def _prove(self, challenge: str) -> Mapping[str, str]:
        """Return the header that answers a challenge: the login itself, or a token for it."""
        scheme, _, rest = challenge.partition(" ")
        if scheme.lower() != "bearer":
            return self._basic
        pairs = (item.partition("=") for item in urllib.request.parse_http_list(rest))
        fields = {name.lower(): value.strip('"') for name, _, value in pairs}
        query: dict[str, str] = {name: fields[name] for name in ("service", "scope") if name in fields}
        request = self._session.get(fields.get("realm", ""), params=query, headers=self._basic)
        async with request as answer:
            answer.raise_for_status()
            grant = decoding.from_json(await _read_text(answer), _Grant)
        return {"Authorization": f"Bearer {grant.token or grant.access_token}"}


async def _read_text(answer: aiohttp.ClientResponse) -> bytes:
    text = bytearray()
    async for piece in answer.content.iter_any():
        text += piece
        if len(text) > oci.MOST_BYTES:
            raise RegistryError("the registry's answer is too large")
    return bytes(text)
