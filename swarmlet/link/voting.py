"""The messages between a coordinator and a node that votes, over their own connection.

The connection goes to the port for other machines, which each coordinator has open whether it leads or not.
The node authenticates with its certificate, and the coordinator with that of its listeners. Frames are those
of every connection of a node; ``docs/develop/protocol.md`` has the bytes.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec

from swarmlet.link.pieces import cut
from swarmlet.link.stream_messages import Message

#: The most bytes of a message: an entry of the log has a secret of half a megabyte at most, and a hundred
#: commands.
LONGEST: Final = 16 * 1024 * 1024
#: Seconds after which a connection is closed when no sent data arrives. The kernel would retry it ever more
#: rarely, and an election would wait for that long after the network works again.
UNHEARD_S: Final = 5.0


class Enter(Message, frozen=True, tag="vote-enter"):
    """Node, first: the number of the member; ``is_new`` when it has no part of the log."""

    number: int
    is_new: bool = False


class Begin(Message, frozen=True, tag="vote-begin"):
    """Coordinator: store the log after this entry; ``voters`` and ``standbys`` were the members then."""

    index: int
    term: int
    voters: tuple[int, ...]
    standbys: tuple[int, ...]


class Forget(Message, frozen=True, tag="vote-forget"):
    """Coordinator: every coordinator has the log up to this entry, so the node may drop it."""

    index: int


class Ballot(Message, frozen=True, tag="vote"):
    """Either side: a message of the group, or a piece of one; all but the last piece carry ``more``."""

    data: bytes
    more: bool = False


Word = Enter | Begin | Forget | Ballot

_encoder: Final = msgspec.msgpack.Encoder()
_decoder: Final[msgspec.msgpack.Decoder[Word]] = msgspec.msgpack.Decoder(Word)


def encode(word: Word) -> bytes:
    """Return the payload of a control frame."""
    return _encoder.encode(word)


def decode(payload: bytes) -> Word:
    """Return the message in a control frame's payload.

    Raises:
        msgspec.MsgspecError: The payload has no message.
    """
    try:
        return _decoder.decode(payload)
    except UnicodeDecodeError as fault:
        raise msgspec.DecodeError(str(fault)) from None


def ballots(message: bytes) -> Iterator[Ballot]:
    """Yield the pieces of a message, in order."""
    return (Ballot(data, more=more) for data, more in cut(message))
