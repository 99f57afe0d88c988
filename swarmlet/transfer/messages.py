"""The messages between the sender and the receiver of a transfer, and the digests in them. Pure.

The sender begins each pass with :class:`Offer`, and the receiver answers with :class:`Have`. Then follow the
chunks that the receiver lacks, in the last pass also trees and their entries. :class:`Done` is answered by
:class:`Stored`. Either side may end with :class:`Failed`.
"""

from __future__ import annotations

import enum
import struct
from collections.abc import Iterable
from typing import Final

import msgspec

from swarmlet.model.digest import find_hash_functions

#: Bytes of a chunk; the last one of a file may be shorter.
CHUNK: Final = 256 * 1024
#: Bytes of a chunk's digest.
DIGEST: Final = 16
#: Files and chunks with fewer bytes are handled many at a time.
SMALL: Final = 32 * 1024
_LABEL: Final = b"\0xxh"
_SHA256, _XXH128 = find_hash_functions()


class Message(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """Base of all messages; listings on a receiver's disk consist of them too."""


class Offer(Message, frozen=True, tag="offer"):
    """Begins a pass of the sender named ``source``, whose trees take about ``size`` bytes on a disk.

    ``content`` is about the bytes in their files, if the sender knows: small files take far more room.
    """

    source: str
    size: int
    content: int | None = None


class Have(Message, frozen=True, tag="have"):
    """The digests of the chunks that the receiver has, sorted and joined.

    ``exact`` and ``takes_labels`` are always true: without them an agent of 0.4.0 would send no holes,
    sockets or devices, and no labels (:func:`label_of`).
    """

    digests: bytes
    exact: bool = False
    takes_labels: bool = False


class Chunk(Message, frozen=True, tag="chunk"):
    """A part of a file. A receiver stores it under ``digest``, and compares the two when it uses it.

    Chunks outside a tree have no digest.
    """

    data: bytes
    digest: bytes = b""


class Tree(Message, frozen=True, tag="tree"):
    """Begins the entries of a directory tree.

    Attributes:
        name: Its path in a backup.
        in_engine: Whether it is a volume of a container engine.
        held: Whether it belongs to a container that did not begin as root (``resources/volumes.py``).
    """

    name: str
    in_engine: bool = False
    held: bool = False


class EntryKind(enum.StrEnum):
    """The kind of an entry, as tar writes it; tar has no sign for a socket."""

    FILE = "0"
    HARD_LINK = "1"
    SYMLINK = "2"
    CHARACTER_DEVICE = "3"
    BLOCK_DEVICE = "4"
    DIRECTORY = "5"
    FIFO = "6"
    SOCKET = "s"


class Entry(Message, frozen=True, tag="entry"):
    """A file of a tree, after the directory that holds it.

    Attributes:
        path: The path in the tree; empty for the tree's own directory.
        kind: The kind of file.
        mode: The permission bits.
        uid: The owner.
        gid: The group.
        mtime: The time of the last change, in Unix seconds.
        link: The target of a symbolic link, or the earlier path of a hard link's file.
        size: The bytes of the content, with its holes.
        chunks: The digests of the chunks between the holes, joined.
        nanoseconds: The rest of ``mtime``.
        attributes: The extended attributes by their names; access lists are among them.
        holes: The ranges of the content that take no room (``holes.py``); ``None`` if nobody looked.
        device: The number of a device.
    """

    path: bytes
    kind: EntryKind
    mode: int
    uid: int = 0
    gid: int = 0
    mtime: int = 0
    link: bytes = b""
    size: int = 0
    chunks: bytes = b""
    nanoseconds: int = 0
    attributes: dict[bytes, bytes] = {}
    holes: bytes | None = None
    device: int = 0

    @property
    def mtime_ns(self) -> int:
        """The time of the last change, in Unix nanoseconds."""
        return self.mtime * 1_000_000_000 + self.nanoseconds


class Page(Message, frozen=True, tag="page"):
    """Some parts of a listing on a receiver's disk, which are decoded in one call. It is never sent."""

    parts: list[Tree | Entry]


class Done(Message, frozen=True, tag="done"):
    """Ends a transfer; with ``whole`` the trees were listed, else only chunks were sent ahead."""

    whole: bool


class Stored(Message, frozen=True, tag="stored"):
    """The receiver has all that was sent."""


class Failed(Message, frozen=True, tag="failed"):
    """An error of the catalogue, which ends the transfer."""

    code: str
    fields: dict[str, str]


AnyMessage = Offer | Have | Chunk | Tree | Entry | Page | Done | Stored | Failed
#: Precedes each message: its length.
LENGTH: Final = struct.Struct(">I")
#: The longest message: the digests of a terabyte.
MOST_BYTES: Final = 64 * 1024 * 1024
_ENCODER: Final = msgspec.msgpack.Encoder()


def packed(message: Message) -> bytes:
    """Return a message behind its length."""
    data = _ENCODER.encode(message)
    return LENGTH.pack(len(data)) + data


def pack_into(buffer: bytearray, message: Message) -> None:
    """Make a buffer hold a message behind its length, so that many large ones need no new memory."""
    _ENCODER.encode_into(message, buffer, LENGTH.size)
    LENGTH.pack_into(buffer, 0, len(buffer) - LENGTH.size)


def label_of(place: int, data: bytes) -> bytes:
    """Return a name for the chunk at a place in a backup, which never changes.

    It has the size of a digest, and ends with a checksum against damage on the receiver's disk. That is
    twenty times as fast as SHA-256 without CPU instructions for it. Without the extension it is the digest.
    """
    return _LABEL + place.to_bytes(8) + _XXH128(data)[:4] if _XXH128 else digest_of(data)


def find_first_place(origin: str) -> int:
    """Return the place at which the tree of a backup with this name begins; its bytes count on from there."""
    return int.from_bytes(digest_of(origin.encode())[:8]) >> 1


def is_label(name: bytes) -> bool:
    """Return whether the name of a chunk looks like one of :func:`label_of`."""
    return name.startswith(_LABEL)


def is_named(data: bytes, name: bytes) -> bool:
    """Return whether a chunk is the one with a digest or a label."""
    if _XXH128 and name[:4] == _LABEL and name[-4:] == _XXH128(data)[:4]:
        return True
    return _SHA256(data)[:DIGEST] == name


def digest_of(data: bytes) -> bytes:
    """Return the digest of a chunk."""
    return _SHA256(data)[:DIGEST]


def split(digests: bytes) -> Iterable[bytes]:
    """Return each of some joined digests."""
    if len(digests) == DIGEST:
        return (digests,)
    return (digests[start : start + DIGEST] for start in range(0, len(digests), DIGEST))
