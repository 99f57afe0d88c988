"""Turns a stream on a node into a connection of this process, for front ends that read its bytes."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import AsyncGenerator, AsyncIterator
from typing import Final

from swarmlet.coordinator.control.workloads.streams import Upgrade
from swarmlet.coordinator.host.tasks import cancel_all
from swarmlet.coordinator.http.sockets import Connection
from swarmlet.errors import Code, error
from swarmlet.model import exec_frames
from swarmlet.model.exec_frames import Part, Parts

#: Bytes that are read at once; a part for a command may have twice as many.
PIECE: Final = 32 * 1024


@contextlib.asynccontextmanager
async def on_node(upgrade: Upgrade) -> AsyncIterator[Connection]:
    """Open a stream on a node for the length of a block; reading from it ends when the stream does.

    Raises:
        SwarmletError: The node cannot open the stream.
    """
    async with upgrade.node_stream as stream:
        ours, theirs = socket.socketpair()

        async def carry() -> None:
            try:
                await stream.carry(theirs.fileno(), theirs.fileno())
            finally:
                with contextlib.suppress(OSError):
                    theirs.shutdown(socket.SHUT_RDWR)

        with theirs:
            connection = Connection(*await asyncio.open_unix_connection(sock=ours))
            carrying = asyncio.create_task(carry())
            try:
                yield connection
            finally:
                connection.writer.transport.abort()
                await cancel_all([carrying])


async def send_or_drop(node: Connection, data: bytes) -> None:
    """Send bytes to a stream on a node, unless that reads no more: its last output may be on its way."""
    with contextlib.suppress(ConnectionError, RuntimeError):
        await node.send(data)


async def parts_from(node: Connection, name: str) -> AsyncGenerator[tuple[Part, bytes], None]:
    """Yield the parts that a command sends; raise its failure, also when it ends without an exit code."""
    reader = Parts()
    with contextlib.suppress(ConnectionError, ValueError):
        while data := await node.reader.read(PIECE):
            for part, payload in reader.feed(data):
                if part is Part.FAILED:
                    raise exec_frames.read_failure(payload)
                yield part, payload
    raise error(Code.EXEC_CUT_OFF, workload=name, detail="the connection to its node was closed")
