"""``GET /v1/workloads/{ref}/shell``: a shell in a replica, over a WebSocket, for browsers.

Binary messages are what is typed and what is shown. The page also says ``{"rows": 24, "columns": 80}`` when
its size changes, and ``{"shown": BYTES}`` for output that it has drawn. The last message to it is
``{"exit": CODE}`` or an error.
"""

from __future__ import annotations

import asyncio
import contextlib
from typing import Annotated, Final

import msgspec
from aiohttp import WSMsgType, web

from swarmlet.coordinator.api.live import Shell
from swarmlet.coordinator.control.workloads import streams
from swarmlet.coordinator.host.tasks import wait_for_first
from swarmlet.coordinator.http.node_streams import on_node, parts_from
from swarmlet.coordinator.http.sockets import Connection
from swarmlet.errors import Code, error
from swarmlet.model import exec_frames
from swarmlet.model.exec_frames import Part, Size
from swarmlet.model.requests import ExecRequest

_COMMAND: Final = (
    "sh",
    "-c",
    "export LANG=${LANG:-C.UTF-8}; command -v bash >/dev/null && exec bash; exec sh",
)
_USUAL_SIZE: Final = (24, 80)
#: Most bytes of output that the page has not drawn: browsers would take any amount, and Ctrl+C wait for it.
WINDOW: Final = 256 * 1024
#: Most bytes of input that the shell has not read.
_MOST_UNREAD: Final = 4 * 1024 * 1024
_Count = Annotated[int, msgspec.Meta(ge=0)]


class _Said(msgspec.Struct):
    rows: _Count = 0
    columns: _Count = 0
    shown: _Count = 0


async def converse(page: web.WebSocketResponse, shell: Shell) -> None:
    """Join a page with a new shell until one of them ends, or the coordinator stops.

    Raises:
        SwarmletError: The shell cannot begin, or is cut off.
    """
    request = ExecRequest(command=_COMMAND, terminal=_USUAL_SIZE, replica=shell.replica)
    async with on_node(await streams.execute(shell.context, shell.ref, request)) as node:
        terminal = _Terminal(page, node, shell.ref)
        await wait_for_first(terminal.show(), terminal.listen(), shell.context.services.stopping.wait())


class _Terminal:
    """Passes input and output between a page and a command."""

    def __init__(self, page: web.WebSocketResponse, node: Connection, name: str) -> None:
        self._page, self._node, self._name = page, node, name
        self._unshown = 0
        self._has_room = asyncio.Event()

    async def show(self) -> None:
        async with contextlib.aclosing(parts_from(self._node, self._name)) as parts:
            async for part, data in parts:
                if part is Part.EXIT:
                    await self._page.send_json({"exit": exec_frames.read_exit(data)})
                    return
                self._unshown += len(data)
                await self._page.send_bytes(data)
                while self._unshown > WINDOW:
                    self._has_room.clear()
                    await self._has_room.wait()

    async def listen(self) -> None:
        async for message in self._page:
            if message.type is WSMsgType.BINARY and message.data:
                self._send(exec_frames.packed(Part.INPUT, message.data))
            elif message.type is WSMsgType.TEXT:
                with contextlib.suppress(msgspec.MsgspecError, UnicodeError):
                    self._take(msgspec.json.decode(message.data, type=_Said))

    def _take(self, said: _Said) -> None:
        if said.rows and said.columns:
            self._send(exec_frames.packed_size(Size(said.rows, said.columns)))
        self._unshown = max(0, self._unshown - said.shown)
        self._has_room.set()

    def _send(self, part: bytes) -> None:
        """Send without waiting: a command may read no input until the page has confirmed its output."""
        writer = self._node.writer
        if writer.transport.get_write_buffer_size() > _MOST_UNREAD:
            raise error(Code.EXEC_CUT_OFF, workload=self._name, detail="the command does not read its input")
        if not writer.is_closing():
            writer.write(part)
