"""Connects the connections of ``kubectl port-forward`` with ports of a replica.

kubectl opens two streams of SPDY for each connection, one for its bytes and one for an error; new versions
wrap SPDY in a WebSocket. Libraries open a WebSocket with two channels for each port instead.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from aiohttp import web

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.workloads import streams
from swarmlet.coordinator.control.workloads.streams import Upgrade
from swarmlet.coordinator.host.tasks import cancel_all, wait_for_first
from swarmlet.coordinator.http.call import Query
from swarmlet.coordinator.http.node_streams import PIECE, on_node, send_or_drop
from swarmlet.coordinator.http.sockets import Connection
from swarmlet.coordinator.kube.pods import Located
from swarmlet.coordinator.kube.protocol.status import sentence_of
from swarmlet.coordinator.kube.streams import spdy_frames as spdy
from swarmlet.coordinator.kube.streams.connections import (
    ClientLine,
    agreed_protocol,
    upgraded,
)
from swarmlet.errors import SwarmletError, invalid_request

_OVER_SPDY: Final = "portforward.k8s.io"
_TUNNEL: Final = f"SPDY/3.1+{_OVER_SPDY}"
_CHANNELS: Final = "v4.channel.k8s.io"
#: Most connections of one client at a time, and most ports of a WebSocket with channels.
_MOST_CONNECTIONS: Final = 256
_MOST_PORTS: Final = 127
#: Pieces that wait for one replica; with more, all connections of the client wait.
_WAITING: Final = 8

#: Opens a stream to the port of the replica that a client has named.
Connect = Callable[[str], Awaitable[Upgrade]]


class _Forward:
    """One connection to a port of the replica, and the client's bytes that wait for it."""

    def __init__(self) -> None:
        self._waiting: asyncio.Queue[bytes] = asyncio.Queue(_WAITING)
        self._is_over = False

    async def put(self, data: bytes) -> None:
        """Queue bytes of the client; no bytes end them."""
        if not self._is_over:
            await self._waiting.put(data)

    async def run(self, connect: Connect, port: str, send: Callable[[bytes], Awaitable[None]]) -> str:
        """Pass bytes on in both directions until the replica ends them; return the error, if any."""
        try:
            async with on_node(await connect(port)) as node:
                await wait_for_first(self._pass_input(node), _pass_output(node, send))
        except SwarmletError as failure:
            return sentence_of(failure)
        finally:
            self._is_over = True
            while not self._waiting.empty():
                self._waiting.get_nowait()
        return ""

    async def _pass_input(self, node: Connection) -> None:
        while True:
            if data := await self._waiting.get():
                await send_or_drop(node, data)
            else:
                with contextlib.suppress(OSError, RuntimeError):
                    node.writer.write_eof()


async def _pass_output(node: Connection, send: Callable[[bytes], Awaitable[None]]) -> None:
    with contextlib.suppress(ConnectionError):
        while data := await node.reader.read(PIECE):
            await send(data)


class _SpdyForwards:
    """The connections of one kubectl."""

    def __init__(self, connect: Connect, line: ClientLine) -> None:
        self._connect = connect
        self._line = line
        #: The stream for errors of each connection whose stream for bytes has not come yet.
        self._error_streams: dict[str, int] = {}
        self._forwards: dict[int, _Forward] = {}
        self._tasks: dict[int, asyncio.Task[None]] = {}

    async def run(self) -> None:
        """Serve the client until it leaves; raises ``ValueError`` if it does not keep the protocol."""
        framing = spdy.Framing()
        try:
            while data := await self._line.receive():
                for frame in framing.feed(data):
                    if isinstance(frame, spdy.Opened):
                        await self._line.send(framing.reply(frame.stream))
                        self._open(frame)
                    else:
                        await self._handle(frame)
        finally:
            await cancel_all(list(self._tasks.values()))

    def _open(self, frame: spdy.Opened) -> None:
        if frame.stream in self._tasks or len(self._error_streams) > _MOST_CONNECTIONS:
            raise ValueError("the port-forward streams do not form pairs")
        request_id = frame.headers.get("requestid", "")
        if frame.headers.get("streamtype") == "error":
            self._error_streams[request_id] = frame.stream
        elif (errors := self._error_streams.pop(request_id, None)) is not None:
            self._forwards[frame.stream] = _Forward()
            self._tasks[frame.stream] = task = asyncio.create_task(self._forward(frame, errors))
            task.add_done_callback(
                lambda _: (self._tasks.pop(frame.stream), self._forwards.pop(frame.stream))
            )

    async def _handle(self, frame: spdy.Data | spdy.Reset | spdy.Ping) -> None:
        if isinstance(frame, spdy.Ping):
            await self._line.send(spdy.pong(frame))
        elif (forward := self._forwards.get(frame.stream)) is None:
            return
        elif isinstance(frame, spdy.Reset):
            self._tasks[frame.stream].cancel()
        else:
            if frame.data:
                await forward.put(frame.data)
            if frame.is_last:
                await forward.put(b"")

    async def _forward(self, opened: spdy.Opened, errors: int) -> None:
        async def send(data: bytes) -> None:
            await self._line.send(spdy.data_frame(opened.stream, data))

        failure = ""
        try:
            if len(self._tasks) <= _MOST_CONNECTIONS:
                failure = await self._forwards[opened.stream].run(
                    self._connect, opened.headers.get("port", ""), send
                )
            else:
                failure = f"more than {_MOST_CONNECTIONS} connections at a time: publish the port instead"
        finally:
            # kubectl waits for the end of both streams, also after it has reset one.
            with contextlib.suppress(ConnectionError, RuntimeError):
                ends = ((errors, failure.encode()), (opened.stream, b""))
                await self._line.send(b"".join(spdy.data_frame(*end, is_last=True) for end in ends))


async def _forward_channels(connect: Connect, line: ClientLine, ports: list[int]) -> None:
    """Serve one connection to each port on two channels, which each begin with the port."""
    forwards = {2 * index: _Forward() for index in range(len(ports))}

    async def send(channel: int, data: bytes) -> None:
        await line.send(bytes([channel]) + data)

    async def serve(channel: int, port: int) -> None:
        for number in (channel, channel + 1):
            await send(number, port.to_bytes(2, "little"))
        if failure := await forwards[channel].run(connect, str(port), partial(send, channel)):
            await send(channel + 1, failure.encode())

    async def receive() -> None:
        while message := await line.receive():
            if message[0] in forwards and len(message) > 1:
                await forwards[message[0]].put(message[1:])

    await wait_for_first(receive(), asyncio.gather(*map(serve, forwards, ports), return_exceptions=True))


def _ports_of(request: web.Request) -> list[int]:
    """Return the ports that a request for channels names; raises ``SWL-608`` for anything else."""
    words = [word for value in request.query.getall("ports", []) for word in value.split(",")]
    ports = [int(word) for word in words if word.isascii() and word.isdigit() and len(word) <= 5]
    if not 0 < len(words) == len(ports) <= _MOST_PORTS or not all(0 < port < 1 << 16 for port in ports):
        raise invalid_request(f"ports needs 1 to {_MOST_PORTS} port numbers", "ports=80,443")
    return ports


async def forward(request: web.Request, context: Context, container: Located) -> web.StreamResponse:
    """Forward a client's connections to a container.

    Raises:
        SwarmletError: The request is malformed; no answer was sent yet.
    """
    protocol = agreed_protocol(request, (_TUNNEL, _CHANNELS), (_OVER_SPDY,))
    ports = _ports_of(request) if protocol == _CHANNELS else []

    async def connect(port: str) -> Upgrade:
        number = Query(port=port).number("port", 1, 65535)
        return await streams.port(context, container.row.workload_id, number, container.replica)

    async with upgraded(request, protocol) as line:
        serving = _forward_channels(connect, line, ports) if ports else _SpdyForwards(connect, line).run()
        with contextlib.suppress(ValueError):  # the client does not keep the protocol
            await wait_for_first(serving, context.services.stopping.wait())
    return line.response
