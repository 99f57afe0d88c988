"""Tells the former coordinators of a restored cluster that they are outranked, so that they stop deciding.

A former coordinator that somebody starts again would hear of no node that has moved, and start their work a
second time on the nodes that it still has. So members keep calling at the cluster's earlier addresses.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import random
from typing import Final, NoReturn

import msgspec

from swarmlet._native import NativeError
from swarmlet.agent.connection.node import Node
from swarmlet.errors import SwarmletError
from swarmlet.link.engine import ConnectionClosedError
from swarmlet.link.messages import Challenge, Outranked
from swarmlet.model.restores import outranks

_log = logging.getLogger("swarmlet.agent.member")

#: Least and most seconds between two rounds of calls.
_PAUSE_S: Final = (5.0, 25.0)
#: For so long after a restore a member calls.
_CALLING_MS: Final = 90 * 86_400_000
#: Seconds for each step of a call.
_PATIENCE_S: Final = 5.0
_UNANSWERED: Final = (SwarmletError, NativeError, ConnectionClosedError, TimeoutError, msgspec.MsgspecError)


async def tell(node: Node, address: str) -> bool:
    """Tell the coordinator at ``ip:port`` if it is outranked; return whether it has the node's own rank."""
    known = node.restore
    with contextlib.suppress(*_UNANSWERED):
        connection = node.dial(address, node.tls_identity().tls, _PATIENCE_S)
        with contextlib.closing(connection):
            challenge = await connection.receive(2 * _PATIENCE_S)
            if known is None or not isinstance(challenge, Challenge):
                return False
            if outranks(known, challenge.restore):
                _log.debug(
                    "notifying an old coordinator that a restore has replaced it",
                    extra={"coordinator": address},
                )
                await connection.send(Outranked(known))
                await connection.closed(_PATIENCE_S)  # it drops the messages of a peer that has hung up
            return challenge.restore == known
    return False


async def call_former_coordinators(node: Node, dice: random.Random) -> NoReturn:
    """Call at the earlier addresses of a restored cluster until cancelled; others cost no connection."""
    known, current = node.restore, set[str]()  # earlier addresses that lead to today's coordinator
    while True:
        await asyncio.sleep(dice.uniform(*_PAUSE_S))
        if node.restore != known:
            known, current = node.restore, set()
        if known is None or node.now_ms() - known.at_ms > _CALLING_MS:
            continue
        names = [name for name in node.credentials.memory.earlier if name not in current]
        answers = await asyncio.gather(*(_call(node, name) for name in names))
        current.update(name for name, is_current in zip(names, answers, strict=True) if is_current)


async def _call(node: Node, name: str) -> bool:
    """Call at each address of a name; return whether all of them lead to today's coordinator."""
    try:
        async with asyncio.timeout(_PATIENCE_S):
            addresses = await node.resolve(name)
    except (SwarmletError, TimeoutError):
        return False
    return all(await asyncio.gather(*(tell(node, address) for address in addresses)))
