"""Runs a command in a replica for ``kubectl exec`` and ``cp``, and shows its output for ``attach``."""

from __future__ import annotations

import asyncio
import contextlib
import enum
from collections.abc import AsyncGenerator, AsyncIterator, Collection
from typing import Final

import msgspec
from aiohttp import web

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.workloads import streams
from swarmlet.coordinator.host.tasks import wait_for_first
from swarmlet.coordinator.http.node_streams import PIECE, on_node, parts_from, send_or_drop
from swarmlet.coordinator.http.sockets import Connection
from swarmlet.coordinator.kube.pods import Located
from swarmlet.coordinator.kube.protocol.status import sentence_of
from swarmlet.coordinator.kube.streams import spdy_frames as spdy
from swarmlet.coordinator.kube.streams.connections import (
    CLOSE_S,
    ClientLine,
    agreed_protocol,
    is_websocket,
    upgraded,
)
from swarmlet.coordinator.kube.streams.logs import ENDED_BY_STOP, new_output
from swarmlet.errors import SwarmletError, invalid_request
from swarmlet.manifests import body as bodies
from swarmlet.model import exec_frames
from swarmlet.model.exec_frames import Part, Size
from swarmlet.model.requests import ExecRequest

_V4, _V5 = "v4.channel.k8s.io", "v5.channel.k8s.io"
#: The size of a terminal until the client sends its own.
_USUAL_SIZE: Final = (24, 80)
#: Seconds for a client to open the streams of a command.
_OPEN_S: Final = 30.0


class Channel(enum.IntEnum):
    """The first byte of a WebSocket message; in lower case, the type of a SPDY stream."""

    STDIN = 0
    STDOUT = 1
    STDERR = 2
    ERROR = 3
    RESIZE = 4
    #: Ends the channel that the next byte names.
    CLOSE = 255


class _WebSocketChannels:
    """The channels of a command in the messages of a WebSocket."""

    def __init__(self, line: ClientLine) -> None:
        self._line = line
        self.are_open = asyncio.Event()
        self.are_open.set()

    async def received(self) -> AsyncIterator[tuple[int, bytes]]:
        """Yield the client's bytes with their channels; no bytes end a channel."""
        while message := await self._line.receive():
            if message[0] == Channel.CLOSE and len(message) == 2:
                yield message[1], b""
            elif len(message) > 1:
                yield message[0], message[1:]

    async def send(self, channel: Channel, data: bytes) -> None:
        await self._line.send(bytes([channel]) + data)

    async def end(self) -> None:
        """Do nothing: the end of the WebSocket ends all channels."""


class _SpdyChannels:
    """The channels of a command as streams of SPDY, which the client opens one after the other."""

    def __init__(self, line: ClientLine, expected: Collection[Channel]) -> None:
        self._line = line
        self._expected = {channel.name.lower(): channel for channel in expected}
        self._streams: dict[Channel, int] = {}
        self.are_open = asyncio.Event()

    async def received(self) -> AsyncIterator[tuple[int, bytes]]:
        """Yield the client's bytes with their channels; no bytes end a channel."""
        framing, channels = spdy.Framing(), dict[int, Channel]()
        while data := await self._line.receive():
            for frame in framing.feed(data):
                if isinstance(frame, spdy.Ping):
                    await self._line.send(spdy.pong(frame))
                elif isinstance(frame, spdy.Opened):
                    if (channel := self._expected.pop(frame.headers.get("streamtype", ""), None)) is not None:
                        channels[frame.stream], self._streams[channel] = channel, frame.stream
                    await self._line.send(framing.reply(frame.stream))
                    if not self._expected:
                        self.are_open.set()
                elif frame.stream in channels:
                    if isinstance(frame, spdy.Data) and frame.data:
                        yield channels[frame.stream], frame.data
                    if isinstance(frame, spdy.Reset) or frame.is_last:
                        yield channels.pop(frame.stream), b""

    async def send(self, channel: Channel, data: bytes) -> None:
        await self._line.send(spdy.data_frame(self._streams[channel], data))

    async def end(self) -> None:
        """End all streams, and leave it to the client to close the connection once it has read them."""
        await self._line.send(b"".join(spdy.data_frame(n, b"", is_last=True) for n in self._streams.values()))
        await asyncio.sleep(CLOSE_S)


async def execute(request: web.Request, context: Context, container: Located) -> web.StreamResponse:
    """Run the command of a request in a container.

    Raises:
        SwarmletError: The command cannot begin; no answer was sent yet.
    """
    protocol, wanted = agreed_protocol(request, (_V5, _V4), (_V4,)), _wanted(request)
    fields = {
        "command": request.query.getall("command", []),
        "terminal": _USUAL_SIZE if Channel.RESIZE in wanted else None,
        "replica": container.replica,
    }
    upgrade = await streams.execute(
        context, container.row.workload_id, bodies.read(ExecRequest, msgspec.json.encode(fields))
    )
    async with on_node(upgrade) as node, upgraded(request, protocol) as line:
        if Channel.STDIN not in wanted:
            await send_or_drop(node, exec_frames.packed(Part.INPUT))
        await _converse(request, line, parts_from(node, "the pod"), node, context.services.stopping)
    return line.response


async def attach(request: web.Request, context: Context, container: Located) -> web.StreamResponse:
    """Show the output of a container, from now on.

    Raises:
        SwarmletError: ``SWL-608`` for a client that wants to type: replicas have no input.
    """
    protocol = agreed_protocol(request, (_V5, _V4), (_V4,))
    if Channel.STDIN in _wanted(request):
        raise invalid_request(
            "attaching to a replica's standard input is not supported", "kubectl exec -it POD -- sh"
        )

    async def output() -> AsyncGenerator[tuple[Part, bytes], None]:
        async with contextlib.aclosing(new_output(context, container)) as texts:
            async for text in texts:
                yield Part.OUTPUT, text

    async with upgraded(request, protocol) as line:
        await _converse(request, line, output(), None, context.services.stopping)
    return line.response


def _wanted(request: web.Request) -> frozenset[Channel]:
    """Return the channels that a request asks for; a terminal has its errors in its output."""
    flags = {name for name, value in request.query.items() if value.lower() in {"true", "1"}}
    flags |= {"error", "resize"} if "tty" in flags else {"error"}
    flags -= {"stderr", "close"} if "tty" in flags else {"resize", "close"}
    return frozenset(channel for channel in Channel if channel.name.lower() in flags)


async def _converse(
    request: web.Request,
    line: ClientLine,
    output: AsyncGenerator[tuple[Part, bytes], None],
    node: Connection | None,
    stopping: asyncio.Event,
) -> None:
    """Pass input and output on until the output ends, the client leaves, or the coordinator stops."""
    wanted = _wanted(request)
    channels = _WebSocketChannels(line) if is_websocket(request) else _SpdyChannels(line, wanted)
    status = _failure(ENDED_BY_STOP)

    async def send_output() -> None:
        nonlocal status
        try:
            async for part, data in output:
                channel = Channel.STDOUT if part is Part.OUTPUT else Channel.STDERR
                if part is Part.EXIT:
                    status = exit_status(exec_frames.read_exit(data))
                    return
                if channel in wanted:
                    await channels.send(channel, data)
            status = exit_status(0)
        except SwarmletError as failure:
            status = _failure(sentence_of(failure))

    async def answer() -> None:
        async with asyncio.timeout(_OPEN_S):
            await channels.are_open.wait()
        await wait_for_first(send_output(), stopping.wait())
        await channels.send(Channel.ERROR, msgspec.json.encode({"metadata": {}, **status}))
        await channels.end()

    async with contextlib.aclosing(output):
        with contextlib.suppress(TimeoutError, ValueError):  # the client does not keep the protocol
            await wait_for_first(answer(), _pass_input(channels.received(), node))


async def _pass_input(received: AsyncIterator[tuple[int, bytes]], node: Connection | None) -> None:
    async for channel, data in received:
        if node is not None:
            for part in input_parts(channel, data):
                await send_or_drop(node, part)


class _TerminalSize(msgspec.Struct, rename="pascal"):
    width: int
    height: int


def input_parts(channel: int, data: bytes) -> list[bytes]:
    """Return the parts for a command that stand for bytes of a client's channel."""
    if channel == Channel.STDIN:
        return [
            exec_frames.packed(Part.INPUT, data[at : at + PIECE]) for at in range(0, len(data) or 1, PIECE)
        ]
    if channel == Channel.RESIZE:
        with contextlib.suppress(msgspec.MsgspecError, UnicodeDecodeError):
            sizes = msgspec.json.Decoder(_TerminalSize).decode_lines(data)
            return [exec_frames.packed_size(Size(size.height, size.width)) for size in sizes[-1:]]
    return []


def exit_status(code: int) -> dict[str, object]:
    """Return the fields of the ``Status`` from which clients take an exit code."""
    if not code:
        return {"status": "Success"}
    causes = [{"reason": "ExitCode", "message": str(code)}]
    failure = _failure(f"command terminated with non-zero exit code: {code}")
    return {**failure, "reason": "NonZeroExitCode", "details": {"causes": causes}}


def _failure(message: str) -> dict[str, object]:
    return {"status": "Failure", "message": message}
