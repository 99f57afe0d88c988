"""Relays the data of a move or a restore from its sender to the node that receives it."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from typing import Final

from swarmlet.clock import Clock
from swarmlet.errors import SwarmletError
from swarmlet.link.node_stream import Carrier
from swarmlet.model.backups import INTERRUPTED

#: Seconds between two tries to copy.
_RETRY_S: Final = 1.0

Open = Callable[[], AbstractAsyncContextManager[Carrier]]


async def copy(sender: Open, receiver: Open, clock: Clock, patience_s: float) -> None:
    """Copy from a sender to a receiver, and go on after each interruption.

    Raises:
        SwarmletError: The failure of either end; also if they found no contact for ``patience_s``.
    """
    until = clock.boot() + patience_s
    while True:
        began = clock.boot()
        try:
            async with receiver() as receiving, sender() as sending:
                await _join(sending, receiving)
        except SwarmletError as failure:
            until += max(0.0, clock.boot() - began - _RETRY_S)
            if failure.code not in INTERRUPTED or clock.boot() >= until:
                raise
        else:
            return
        await asyncio.sleep(_RETRY_S)


async def _join(sending: Carrier, receiving: Carrier) -> None:
    """Connect two ends until both have ended; raise the failure that says most."""

    async def carry(end: Carrier, connection: socket.socket) -> None:
        try:
            await end.carry(connection.fileno(), connection.fileno())
        finally:
            connection.shutdown(socket.SHUT_RDWR)

    left, right = socket.socketpair()
    with left, right:
        ends: list[Awaitable[None]] = [carry(sending, left), carry(receiving, right)]
        failures = [end for end in await asyncio.gather(*ends, return_exceptions=True) if end is not None]
    if failures:
        raise min(failures, key=lambda failure: getattr(failure, "code", "") in INTERRUPTED)
