"""Runs one end of a transfer in the coordinator itself, on a thread."""

from __future__ import annotations

import contextlib
import os
import socket
from collections.abc import Callable
from functools import partial

from swarmlet.coordinator.transfers.node_copy import Open
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.threads import in_thread


class LocalEnd:
    """A sender or a receiver that is joined with another one as the stream of a node is."""

    def __init__(self, work: Callable[[Channel], None]) -> None:
        self._work = work

    async def carry(self, source: int | None, _sink: int | None) -> None:
        """Do the work over a socket; its failure is sent to the other end, and raised."""
        with socket.socket(fileno=os.dup(source or 0)) as connection:
            channel = Channel(connection)
            await in_thread(partial(self._run, channel), channel.abort)

    def _run(self, channel: Channel) -> None:
        with channel.reporting():
            self._work(channel)


def local_end(work: Callable[[Channel], None]) -> Open:
    """Return a function that opens an end which does ``work``, anew for each try."""
    return lambda: contextlib.nullcontext(LocalEnd(work))
