"""Sends trees to a receiver, but only the chunks that it lacks. So a later pass sends what changed."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator

from msgspec.structs import replace

from swarmlet.transfer.channel import Channel
from swarmlet.transfer.digest_set import DigestSet
from swarmlet.transfer.known_files import Known
from swarmlet.transfer.messages import (
    CHUNK,
    SMALL,
    Chunk,
    Done,
    Have,
    Offer,
    Stored,
    Tree,
    digest_of,
    find_first_place,
    label_of,
    pack_into,
    packed,
)
from swarmlet.transfer.spool import Spool
from swarmlet.transfer.tree_reader import Item

#: Small messages are sent together, after so many files or so many bytes of content.
_GATHERED_FILES, _GATHERED_BYTES = 256, 128 * 1024


class Sender:
    """The sending end of a transfer. Its methods raise the failures of :meth:`Channel.send`."""

    def __init__(
        self,
        channel: Channel,
        source: str,
        known: Known | None = None,
        on_read: Callable[[int], None] = lambda _: None,
    ) -> None:
        """Send as ``source``.

        ``known`` gets the large files that are read, and loses those that the receiver lacks. ``on_read`` is
        called with the bytes that were read so far.
        """
        self._channel = channel
        self._source = source
        self._known = known
        self._write: Callable[[bytes | bytearray], object] = channel.send
        self._have = DigestSet()
        self._last, self._buffer = b"", bytearray()
        #: The packed messages that wait to be sent, and the bytes of ``read`` at which they are due.
        self._gathered: list[bytes] = []
        self._due = 0
        #: The first place of the tree of a backup that is being sent, if it is one.
        self._first_place: int | None = None
        #: Bytes of content that were sent in this pass.
        self.sent = 0
        #: Bytes of content that were read in all passes.
        self.read = 0
        self._on_read = on_read

    def begin_pass(self, size: int, content: int | None = None) -> None:
        """Ask the receiver what it has, and whether it has room for ``size`` bytes.

        ``content`` is about the bytes in the files, if that is known and may be less.
        """
        self._channel.send(packed(Offer(self._source, size, content)))
        digests = self._channel.expect(Have).digests
        self._have, self.sent = DigestSet(digests), 0
        if self._known:
            self._known.keep(digests)

    def send_ahead(self, items: Iterable[Item]) -> None:
        """Send the content of a tree that may still change."""
        self._send_items(items, lists=False)

    def send_tree(self, tree: Tree, items: Iterable[Item], origin: str = "") -> None:
        """Send a tree with its content; ``origin`` names one that never changes, which needs no hashing."""
        self._first_place = find_first_place(origin) if origin else None
        self._gathered.append(packed(tree))
        self._send_items(items, lists=True)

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

    def _send_items(self, items: Iterable[Item], *, lists: bool) -> None:
        """Send the chunks of each file that the receiver lacks, and then its entry if it ``lists``."""
        for count, item in enumerate(items):
            entry = item.entry
            if item.content is None:
                pass
            elif entry.chunks:
                for data in item.content():
                    self._send_chunk(data, entry.chunks)
            else:
                entry = replace(entry, chunks=self._send_content(item.content()))
                if self._known and item.stamp:
                    self._known.large[item.stamp] = entry.chunks
            if lists:
                self._gathered.append(packed(entry))
            if entry.size >= SMALL or entry.attributes or not count % _GATHERED_FILES:
                self._send_gathered()
        self._send_gathered()

    def _send_content(self, content: Iterator[bytes]) -> bytes:
        """Send the chunks of a file that the receiver lacks; return the digests of all."""
        digests = []
        for data in content:
            # Receivers know zeros by their digest.
            if self._first_place is None or (len(data) == CHUNK and _is_zeros(data)):
                digest = digest_of(data)
            else:
                digest = label_of(self._first_place + self.read, data)
            self._send_chunk(data, digest)
            digests.append(digest)
        return b"".join(digests)

    def _send_chunk(self, data: bytes, digest: bytes) -> None:
        length = len(data)
        self.read += length
        if length >= SMALL or self.read >= self._due:
            self._send_gathered()
        if digest != self._last and not self._have.has(digest):  # equal neighbours are zeros, mostly
            if length < SMALL:
                self._gathered.append(packed(Chunk(data, digest)))
            else:
                pack_into(self._buffer, Chunk(data, digest))
                self._write(self._buffer)
            self.sent += length
        self._last = digest

    def _send_gathered(self) -> None:
        """Send the small messages, and notice an abort or a failure of the receiver."""
        self._channel.check()
        if self._gathered:
            self._write(b"".join(self._gathered))
            self._gathered.clear()
        self._due = self.read + _GATHERED_BYTES
        self._on_read(self.read)


def _is_zeros(data: bytes) -> bool:
    return not any(data[:64]) and data.count(0) == len(data)
