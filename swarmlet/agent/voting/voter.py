"""Lets a node vote for as long as its cluster wants it to. Only nodes that vote load the other modules."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from pathlib import Path

from swarmlet.agent.connection.node import Node

_log = logging.getLogger("swarmlet.agent.voting.seat")


async def keep_seat(node: Node) -> None:
    """Start and stop this node's vote as the cluster wants, until cancelled."""
    data_dir = node.data_dir
    while True:
        wanted = node.credentials.memory.settings.vote
        if wanted is not None:
            from swarmlet.agent.voting.connections import vote  # noqa: PLC0415 - see above

            task = asyncio.create_task(vote(data_dir, wanted, node))
        else:
            task = asyncio.create_task(asyncio.to_thread(_vacate, Path(data_dir, "identity/votes")))
        try:
            while node.credentials.memory.settings.vote == wanted:
                node.news.clear()
                await node.news.wait()
        finally:
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task


def _vacate(directory: Path) -> None:
    """Remove the files of an earlier vote."""
    if directory.exists():
        from swarmlet.agent.voting.log import forget  # noqa: PLC0415 - see above

        try:
            forget(directory)
            _log.info("this node no longer votes in coordinator elections")
        except OSError as failure:
            _log.warning("failed to delete this node's copy of the coordinators' replicated log: %s", failure)
