"""Sends trees to a receiver, but only the chunks that it lacks. So a later pass sends what changed."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from swarmlet.transfer.channel import Channel
from swarmlet.transfer.messages import (
    CHUNK,
    Chunk,
    Done,
    Have,
    Offer,
    Stored,
    Tree,
    digest_of,
    label_of,
    pack_into,
    packed,
    split,
)
from swarmlet.transfer.spool import Spool
from swarmlet.transfer.tree_reader import Item, Stamp

#: Smaller files are read again in each pass: remembering them would take more memory than it saves time.
_REMEMBERED_BYTES: Final = 32 * 1024


class Sender:
    """The sending end of a transfer. Its methods raise the failures of :meth:`Channel.send`."""

    def __init__(
        self,
        channel: Channel,
        source: str,
        known: dict[Stamp, bytes] | None = None,
        on_read: Callable[[int], None] = lambda _: None,
    ) -> None:
        """Send as ``source``.

        ``known`` has the chunks of files that were read before, and gets more. ``on_read`` is called with the
        bytes that were read so far.
        """
        self._channel = channel
        self._source = source
        self._known = {} if known is None else known
        self._write: Callable[[bytes | bytearray], object] = channel.send
        self._have = Have(b"")
        self._last, self._buffer = b"", bytearray()
        #: The tree of a backup that is being sent, if it is one.
        self._origin = ""
        #: Bytes of content that were sent in this pass.
        self.sent = 0
        #: Bytes of content that were read in all passes.
        self.read = 0
        self._on_read = on_read

    def begin_pass(self, size: int) -> None:
        """Ask the receiver what it has, and whether it has room for ``size`` bytes."""
        self._channel.send(packed(Offer(self._source, size)))
        self._have, self.sent = self._channel.expect(Have), 0

    def send_ahead(self, items: Iterable[Item]) -> None:
        """Send the content of a tree that may still change."""
        for item in items:
            self._send_content(item)

    def send_tree(self, tree: Tree, items: Iterable[Item], origin: str = "") -> None:
        """Send a tree with its content; ``origin`` names one that never changes, which needs no hashing."""
        self._origin = origin
        self._write(packed(tree))
        for item in items:
            self._write(packed(replace(item.entry, chunks=self._send_content(item))))

    @contextlib.contextmanager
    def spooling(self, spool: Spool) -> Iterator[None]:
        """Write to a spool during a block, so that no slow line prolongs the block."""
        self._write = spool.write
        try:
            yield
        finally:
            self._write = self._channel.send

    def open_spool(self, folder: str) -> Spool:
        """Return a spool in ``folder`` that leads to the receiver; the caller drains and closes it."""

        def send(data: bytes | bytearray) -> None:
            self._channel.check()
            self._channel.send(data)

        return Spool(folder, send)

    def finish(self, *, whole: bool) -> None:
        """Return when the receiver has stored everything; ``whole`` says that all trees were listed."""
        self._channel.send(packed(Done(whole)))
        self._channel.expect(Stored)

    def _send_content(self, item: Item) -> bytes:
        """Send the chunks of a file that the receiver lacks; return the digests of all."""
        self._channel.check()
        if item.content is None:
            return b""
        known = None if item.stamp is None else self._known.get(item.stamp)
        if known is not None and all(digest in self._have for digest in split(known)):
            return known
        digests = b"".join(map(self._send_chunk, item.content()))
        if item.stamp is not None and item.entry.size >= _REMEMBERED_BYTES:
            self._known[item.stamp] = digests
        return digests

    def _send_chunk(self, data: bytes) -> bytes:
        self._channel.check()
        is_labelled = self._origin and not _is_zeros(data)  # receivers know zeros by their digest
        digest = label_of(f"{self._origin} {self.read}", data) if is_labelled else digest_of(data)
        if digest != self._last and digest not in self._have:  # equal neighbours are zeros, mostly
            pack_into(self._buffer, Chunk(data, digest))
            self._write(self._buffer)
            self.sent += len(data)
        self._last = digest
        self.read += len(data)
        self._on_read(self.read)
        return digest


def _is_zeros(data: bytes) -> bool:
    return len(data) == CHUNK and not any(data[:64]) and data.count(0) == CHUNK
