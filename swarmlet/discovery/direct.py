"""Returns the addresses that the user, the token or the cluster gave.

These are only candidates; the pin in the handshake decides whether the cluster answers there (T12). This
module must not connect to coordinators.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import threading
from collections.abc import Iterable

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.address import Address, parse_address

#: The most addresses of one name that are tried: a name with hundreds would keep a node busy for hours.
MAX_PER_NAME = 4
#: Seconds for the neighbours to answer for a name in ``.local``: they do not repeat an answer within a second
#: (RFC 6762, section 6), and datagrams get lost.
NEIGHBOURS_S = 5.0


def candidates(default_port: int, *sources: Iterable[str]) -> tuple[str, ...]:
    """Return the names to try, best source first, each once, as ``host:port``.

    Args:
        default_port: The port for addresses without one.
        sources: Addresses by their source, most trusted first. Invalid addresses are left out: one bad entry
            in a token must not hide the good ones.
    """
    names: dict[str, None] = {}
    for source in sources:
        for text in source:
            try:
                names[str(parse_address(text, default_port))] = None
            except ValueError:
                continue
    return tuple(names)


def literal(address: Address) -> str | None:
    """Return ``ip:port`` when the host is already an IP address, else ``None``."""
    for family in (socket.AF_INET, socket.AF_INET6):
        try:
            socket.inet_pton(family, address.host)
        except OSError:
            continue
        return str(address)
    return None


class Resolver:
    """Looks up names without blocking the event loop or the end of the program.

    The system's resolver may hang for half a minute. It runs in daemon threads, which do not delay an exit;
    each name has at most one lookup at a time, so that there are no more threads than names.
    """

    def __init__(self) -> None:
        self._running: dict[Address, asyncio.Future[tuple[str, ...]]] = {}

    async def resolve(self, name: str) -> tuple[str, ...]:
        """Return the addresses of ``name`` as ``ip:port``, in the system's order (RFC 6724), at most four.

        The caller sets the deadline; a cancelled lookup ends by itself.

        Raises:
            UnreachableError: ``SWL-204``; the name has no address.
        """
        address = parse_address(name)
        numeric = literal(address)
        if numeric is not None:
            return (numeric,)
        future = self._running.get(address)
        if future is None:
            future = self._start(address)
        return await asyncio.shield(future)

    def _start(self, address: Address) -> asyncio.Future[tuple[str, ...]]:
        loop = asyncio.get_running_loop()
        future: asyncio.Future[tuple[str, ...]] = loop.create_future()
        self._running[address] = future

        def settle(result: tuple[str, ...] | SwarmletError) -> None:
            self._running.pop(address, None)
            if future.done():
                return
            if isinstance(result, SwarmletError):
                future.set_exception(result)
                future.exception()  # the caller may have given up, which is no error
            else:
                future.set_result(result)

        def look_up() -> None:
            result = _look_up(address)
            with contextlib.suppress(RuntimeError):  # the loop was closed meanwhile
                loop.call_soon_threadsafe(settle, result)

        threading.Thread(target=look_up, name="resolve", daemon=True).start()
        return future


def _look_up(address: Address) -> tuple[str, ...] | SwarmletError:
    try:
        entries = socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM)
    except (
        OSError,
        UnicodeError,
        LookupError,
        ImportError,
    ) as fault:  # a small Python may lack the idna codec
        neighbours_answer = _ask_neighbours(address)
        if neighbours_answer:
            return neighbours_answer
        detail = getattr(fault, "strerror", None) or str(fault)
        return error(Code.NAME_UNRESOLVED, host=address.host, detail=detail.lower())
    addresses = dict.fromkeys(
        _text(entry[4]) for entry in entries if entry[0] in {socket.AF_INET, socket.AF_INET6}
    )
    return tuple(addresses)[:MAX_PER_NAME] or error(
        Code.NAME_UNRESOLVED, host=address.host, detail="no address"
    )


def _ask_neighbours(address: Address) -> tuple[str, ...]:
    """Ask the link for a name in ``.local``, if the system's resolver cannot (musl has no mDNS)."""
    if not address.host.rstrip(".").endswith(".local"):
        return ()
    from swarmlet.discovery import mdns  # noqa: PLC0415 - four megabytes that few devices need

    try:
        hosts = asyncio.run(mdns.look_up(address.host, NEIGHBOURS_S))
    except OSError:
        return ()
    return tuple(str(Address(host, address.port)) for host in hosts[:MAX_PER_NAME])


def _text(sockaddr: tuple[object, ...]) -> str:
    host, port = str(sockaddr[0]).partition("%")[0], sockaddr[1]
    if ":" not in host:
        return f"{host}:{port}"
    scope = f"%{sockaddr[3]}" if len(sockaddr) > 3 and sockaddr[3] else ""
    return f"[{host}{scope}]:{port}"
