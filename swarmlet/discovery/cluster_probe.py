"""Finds out which cluster answers at an address, if any.

This module only starts a TLS handshake, which checks the key; it sends nothing else, and has nothing of a
token but the pinned keys (T3, T12). Without wanted keys it expects a random one: the handshake then fails by
design, and reports the server's key.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Awaitable, Callable
from typing import Final

import msgspec

from swarmlet._native import NativeError
from swarmlet.clock import Clock
from swarmlet.errors import SwarmletError
from swarmlet.link.engine import Connection, ConnectionClosedError
from swarmlet.link.events import keys_in
from swarmlet.link.messages import Challenge
from swarmlet.model.announcement import MOST_NAME

#: Starts a connection to ``ip:port`` that accepts only a server with one of these keys: address, keys,
#: seconds.
Dial = Callable[[str, tuple[bytes, ...], float], Connection]
#: Returns the addresses of ``host:port`` as ``ip:port``.
Resolve = Callable[[str], Awaitable[tuple[str, ...]]]

#: Seconds for one address: on a link a coordinator answers in milliseconds.
PATIENCE_S: Final = 2.5
#: The most addresses of a name that are tried.
MOST_OF_NAME: Final = 2
_GREETING_S: Final = 1.0

_WORDS: Final = {
    "connection-refused": "connection refused",
    "unreachable": "no route to host",
    "address-unavailable": "this machine has no IP address that can reach that host",
    "timed-out": "the connection timed out",
    "reset": "the connection was reset",
    "closed": "the server closed the connection without responding",
    "certificate-role": "the server has the certificate of a node, not of the coordinator",
    "certificate-invalid": "the server's certificate is not valid",
}


class Proof(msgspec.Struct, frozen=True):
    """The result of trying an address.

    ``trusted`` is true when the address proved a wanted key, false when it has another, ``None`` when no key
    is wanted or nothing answered. ``key`` is 64 hex digits; an unwanted key is only reported, not proven. The
    cluster's id and name are its own statements, once trusted.
    """

    address: str
    tried: str = ""
    ms: float | None = None
    key: str = ""
    trusted: bool | None = None
    cluster_id: str = ""
    cluster_name: str = ""
    problem: str = ""


class Prover:
    """Tries addresses.

    Args:
        pins: The wanted keys; empty to find out the keys of all.
        dial: Starts connections.
        resolve: Looks up names.
        clock: Measures times.
    """

    def __init__(self, pins: tuple[bytes, ...], dial: Dial, resolve: Resolve, clock: Clock) -> None:
        self._pins = pins
        self._dial = dial
        self._resolve = resolve
        self._clock = clock

    async def prove(self, address: str) -> Proof:
        """Try an address; for a name with several addresses return the best result."""
        try:
            async with asyncio.timeout(2 * PATIENCE_S):
                addresses = await self._resolve(address)
        except SwarmletError as failure:
            return Proof(address, problem=f"cannot resolve the host name: {failure.fields.get('detail', '')}")
        except TimeoutError:
            return Proof(address, problem="the DNS lookup timed out")
        best = Proof(address, problem="cannot resolve the host name")
        for candidate in addresses[:MOST_OF_NAME]:
            proof = await self._try(address, candidate)
            if proof.trusted or (proof.key and not best.key) or not best.tried:
                best = proof
            if best.trusted:
                break
        return best

    async def _try(self, address: str, tried: str) -> Proof:
        pins = self._pins or (os.urandom(32),)
        began = self._clock.boot()
        try:
            connection = self._dial(tried, pins, PATIENCE_S)
        except NativeError as fault:
            return Proof(address, tried, problem=_WORDS.get(fault.args[0], str(fault.args[-1])))
        try:
            await connection.opened(PATIENCE_S + 0.5)
            ms = (self._clock.boot() - began) * 1000
            greeting = await _greeting(connection)
        except ConnectionClosedError as ended:
            ms = (self._clock.boot() - began) * 1000
            return self._refused(Proof(address, tried, ms), ended)
        except TimeoutError:
            return Proof(address, tried, problem=_WORDS["timed-out"])
        finally:
            connection.close()
        key = self._pins[0].hex() if len(self._pins) == 1 else ""
        return Proof(
            address,
            tried,
            ms,
            key=key,
            trusted=True,
            cluster_id=greeting.cluster_id if greeting else "",
            cluster_name=greeting.cluster_name[:MOST_NAME] if greeting else "",
        )

    def _refused(self, attempt: Proof, ended: ConnectionClosedError) -> Proof:
        reason, detail = ended.closed.reason, ended.closed.detail
        if reason != "pin-mismatch":
            problem = _WORDS.get(reason, f"the server is not a coordinator ({detail or reason})")
            return Proof(attempt.address, attempt.tried, problem=problem)
        key = keys_in(detail).get("found", "").removeprefix("SHA256:")
        trusted = False if self._pins else None
        problem = "the server has a different cluster key" if self._pins else ""
        return Proof(attempt.address, attempt.tried, attempt.ms, key=key, trusted=trusted, problem=problem)


async def _greeting(connection: Connection) -> Challenge | None:
    """Return the first message of a coordinator whose key is already proven."""
    try:
        message = await connection.receive(_GREETING_S)
    except (TimeoutError, ConnectionClosedError, msgspec.MsgspecError):
        return None
    return message if isinstance(message, Challenge) else None
