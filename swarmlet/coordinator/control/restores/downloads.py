"""Passes a backup from a host folder on to the caller, byte for byte and without storing it."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import AsyncGenerator, AsyncIterator
from typing import Final

import msgspec

from swarmlet.coordinator.control import transfers
from swarmlet.coordinator.control.contents import Download, OpenFile
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.host.tasks import cancel_all
from swarmlet.coordinator.transfers.backups import lender_of
from swarmlet.errors import Code, SwarmletError, error, invalid_request, retold
from swarmlet.link.node_stream import Carrier
from swarmlet.link.stream_targets import BackupFileTarget
from swarmlet.model.backups import BACKUP_NAME, FetchRequest
from swarmlet.model.records import NodeRecord
from swarmlet.transfer.messages import CHUNK, LENGTH, Chunk, Done, Failed, Offer

_Message = Offer | Chunk | Done | Failed
#: Seconds for which the node may send nothing.
_SILENT_S: Final = 120.0


async def download(context: Context, name: str, request: FetchRequest) -> Download:
    """Return the backup with this file name in a host folder.

    Raises:
        SwarmletError: ``SWL-608``: it is not the name of a backup; and as
            :func:`lender_of`.
    """
    if len(name) > 255 or not name.isascii() or not BACKUP_NAME.fullmatch(name):
        raise invalid_request(
            f"{name[:100]!r} is not the name of a backup", "specify a name like APP-20260131T040000Z.tar"
        )
    cluster = context.services.cluster
    lender = lender_of(cluster, request)
    await transfers.record(context, name, f"download --folder {request.folder}", lender.name)
    return Download(
        name, "application/x-tar", _opened(context, lender, BackupFileTarget(name, request.folder))
    )


@contextlib.asynccontextmanager
async def _opened(context: Context, lender: NodeRecord, target: BackupFileTarget) -> AsyncIterator[OpenFile]:
    async with contextlib.AsyncExitStack() as stack:
        near, far = map(stack.enter_context, socket.socketpair())
        stream = await stack.enter_async_context(
            context.services.members.open_stream(lender.node_uid, target)
        )
        reader, writer = await asyncio.open_connection(sock=near, limit=CHUNK)
        stack.callback(writer.close)
        carrying = asyncio.ensure_future(_carry(stream, far))
        stack.push_async_callback(cancel_all, [carrying])
        sender = _Sender(lender.name, reader, carrying)
        offer = await sender.receive()
        if not isinstance(offer, Offer) or offer.size < 0:
            raise sender.invalid()
        pieces = await stack.enter_async_context(contextlib.aclosing(sender.pieces(offer.size)))
        yield OpenFile(offer.size, pieces)


async def _carry(stream: Carrier, connection: socket.socket) -> None:
    try:
        await stream.carry(connection.fileno(), connection.fileno())
    finally:
        with contextlib.suppress(OSError):
            connection.shutdown(socket.SHUT_WR)


class _Sender:
    """The node that sends a file (``transfer/backup_fetch.py``)."""

    def __init__(self, node: str, reader: asyncio.StreamReader, carrying: asyncio.Future[None]) -> None:
        self._node = node
        self._reader = reader
        self._carrying = carrying

    async def pieces(self, size: int) -> AsyncGenerator[bytes, None]:
        """Yield the file; its last piece only once the node has said that it is whole."""
        held, left = b"", size
        while isinstance(message := await self.receive(), Chunk) and 0 < len(message.data) <= left:
            if held:
                yield held
            held, left = message.data, left - len(message.data)
        if left or not isinstance(message, Done):
            raise self.invalid()
        yield held

    async def receive(self) -> _Message:
        """Return the next message; raise the failure of the node or of its connection."""
        try:
            async with asyncio.timeout(_SILENT_S):
                (length,) = LENGTH.unpack(await self._reader.readexactly(LENGTH.size))
                if length > 2 * CHUNK:
                    raise self.invalid()
                message: _Message = msgspec.msgpack.decode(
                    await self._reader.readexactly(length), type=_Message
                )
        except TimeoutError:
            raise error(Code.NODE_UNREACHABLE, node=self._node, detail="the node does not respond") from None
        except asyncio.IncompleteReadError:
            await self._carrying
            raise self.invalid() from None
        except (msgspec.MsgspecError, UnicodeDecodeError):
            raise self.invalid() from None
        if isinstance(message, Failed):
            raise retold(message.code, message.fields)
        return message

    def invalid(self) -> SwarmletError:
        """Return the error for a node that does not keep to the protocol."""
        return error(Code.NODE_UNREACHABLE, node=self._node, detail="the node sent an invalid response")
