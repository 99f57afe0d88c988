"""Reaches a coordinator through the proxy in ``https_proxy``, by CONNECT (RFC 9110, section 9.3.6).

The proxy sees only TLS, which is checked as on a direct connection. Loaded only where a proxy is set.
"""

from __future__ import annotations

import asyncio
import binascii
import contextlib
import ipaddress
import socket
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Final
from urllib.parse import unquote_to_bytes, urlsplit

from swarmlet._native import NativeError
from swarmlet.link.splice import Splices
from swarmlet.model.address import Address, is_loopback

#: Seconds that a proxy has to connect, and the most bytes of its answer.
_PATIENCE_S: Final = 30.0
_MOST_ANSWER: Final = 16_384
_tunnels: set[asyncio.Task[None]] = set()


@dataclass(frozen=True)
class HttpProxy:
    """A proxy; ``login`` is ``USER:PASSWORD``, or empty."""

    address: Address
    login: bytes = field(default=b"", repr=False)


def proxy_for(target: Address, environ: Mapping[str, str]) -> HttpProxy | None:
    """Return the proxy that an environment names for a target, as curl reads it. Only ``http://`` works."""
    text = environ.get("https_proxy") or environ.get("HTTPS_PROXY") or ""
    exempt = (environ.get("no_proxy") or environ.get("NO_PROXY") or "").lower().replace(",", " ").split()
    if is_loopback(target.host) or any(_is_exempt(target, entry) for entry in exempt):
        return None
    try:
        url = urlsplit(text if "://" in text else f"http://{text}")
        port = url.port or 1080
    except ValueError:
        return None
    if url.scheme != "http" or not url.hostname:
        return None
    login = unquote_to_bytes(f"{url.username}:{url.password or ''}") if url.username else b""
    return HttpProxy(Address(url.hostname, port), login)


def _is_exempt(target: Address, entry: str) -> bool:
    """Return whether an entry of ``no_proxy`` names a target: a domain, an address, a network, or ``*``."""
    with contextlib.suppress(ValueError):
        return ipaddress.ip_address(target.host) in ipaddress.ip_network(entry.strip("[]"), strict=False)
    domain = entry.removesuffix(f":{target.port}").strip("*.[]")
    return entry == "*" or f".{target.host.rstrip('.')}".endswith(f".{domain}")


def open_tunnel(proxy: HttpProxy, target: Address, on_failure: Callable[[str], None]) -> str:
    """Return an address on loopback whose first connection leads to the target, or else tell why not.

    Raises:
        NativeError: ``address-unavailable``.
    """
    try:
        entrance = socket.create_server(("127.0.0.1", 0), backlog=1)
    except OSError as failure:
        raise NativeError("address-unavailable", str(failure)) from failure
    task = asyncio.ensure_future(_carry(entrance, proxy, target, on_failure))
    _tunnels.add(task)
    task.add_done_callback(_tunnels.discard)
    task.add_done_callback(lambda _: entrance.close())
    return f"127.0.0.1:{entrance.getsockname()[1]}"


async def _carry(
    entrance: socket.socket, proxy: HttpProxy, target: Address, on_failure: Callable[[str], None]
) -> None:
    loop, splices = asyncio.get_running_loop(), Splices()
    entrance.setblocking(False)  # noqa: FBT003 - the parameter has no name
    try:
        async with asyncio.timeout(_PATIENCE_S):
            near, _ = await loop.sock_accept(entrance)
            entrance.close()
            with near, await _connect(proxy.address) as far:
                await _ask(far, proxy, target)
                near.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                ended = splices.join(near.fileno(), far.fileno())
    except (OSError, NativeError) as failure:
        why = getattr(failure, "strerror", None) or str(failure) or "the connection timed out"
        on_failure(f"failed to connect through the proxy {proxy.address}: {why}")
    else:
        with contextlib.suppress(OSError, NativeError):  # the connection reports its own end
            await ended
    finally:
        splices.close()


async def _connect(address: Address) -> socket.socket:
    connection = await asyncio.to_thread(socket.create_connection, address, _PATIENCE_S / 3)
    connection.setblocking(False)  # noqa: FBT003 - as above
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


async def _ask(connection: socket.socket, proxy: HttpProxy, target: Address) -> None:
    """Ask a proxy for a tunnel. Nothing follows its answer: in TLS the client speaks first.

    Raises:
        OSError: It refuses.
    """
    loop, answer = asyncio.get_running_loop(), b""
    request = f"CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n".encode()
    if proxy.login:
        request += b"Proxy-Authorization: Basic " + binascii.b2a_base64(proxy.login, newline=False) + b"\r\n"
    await loop.sock_sendall(connection, request + b"\r\n")
    while b"\r\n\r\n" not in answer:
        part = await loop.sock_recv(connection, _MOST_ANSWER)
        if not part or len(answer) > _MOST_ANSWER:
            raise ConnectionError("the server is not an HTTP proxy")
        answer += part
    status = answer.partition(b" ")[2][:3].decode("ascii", "replace")
    if not status.startswith("2"):
        hint = (
            "set the proxy as http://USER:PASSWORD@HOST:PORT"
            if status == "407"
            else f"the proxy must allow port {target.port}"
        )
        raise ConnectionError(f"the proxy returned status {status}: {hint}")
