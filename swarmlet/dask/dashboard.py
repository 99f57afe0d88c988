"""Serves the scheduler's dashboard on loopback of this machine, through Dask's own TLS connections."""

from __future__ import annotations

import asyncio
from typing import Any, Final

from distributed.comm import connect

from swarmlet.dask.node_program import DASHBOARD, relay

_HOST: Final = "127.0.0.1"
#: Dask's usual port.
_PORT: Final = 8787


class Dashboard:
    """Forwards each local connection to the scheduler at ``address``.

    Attributes:
        link: The URL of the dashboard, once it is open.
    """

    def __init__(self, address: str, connection_args: dict[str, Any]) -> None:
        self._address = address
        self._connection_args = connection_args
        self._server: asyncio.Server | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self.link = ""

    async def open(self) -> None:
        """Listen on Dask's usual port, or on any other if that is taken."""
        try:
            self._server = await asyncio.start_server(self._accept, _HOST, _PORT)
        except OSError:
            self._server = await asyncio.start_server(self._accept, _HOST, 0)
        self.link = f"http://{_HOST}:{self._server.sockets[0].getsockname()[1]}/status"

    async def close(self) -> None:
        """Close the port and its connections."""
        if self._server is not None:
            self._server.close()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(self._forward(reader, writer))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            comm = await connect(self._address, **self._connection_args)
            await comm.write({"op": DASHBOARD})
            await relay(comm, reader, writer)
        except OSError:
            pass  # the browser shows that the connection ended
        finally:
            writer.close()
