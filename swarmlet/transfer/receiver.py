"""Receives a transfer into a staging directory, and refuses listings that would lead out of their tree."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Final

from swarmlet.errors import Code, error
from swarmlet.model.sizes import amount
from swarmlet.transfer.arriving import Arriving
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.holes import data_size, with_guessed_holes
from swarmlet.transfer.listing import ListingCheck
from swarmlet.transfer.messages import AnyMessage, Chunk, Done, Entry, Offer, Page, Stored, Tree, packed
from swarmlet.transfer.staging import Staging, listing_name

#: Bytes that stay free for the chunks in use, and for other programs; beside a small copy, its size and more.
SPARE, _LEAST_SPARE = 96 * 1024 * 1024, 1024 * 1024
_UNFINISHED: Final = "unfinished"
#: A reader of the listing is told of its growth after so many bytes of files.
_TOLD_BYTES: Final = 1024 * 1024


def receive(
    channel: Channel,
    staged: Staging,
    *,
    most: int | None = None,
    on_progress: Callable[[int, int], None] = lambda _stored, _size: None,
    arriving: Arriving | None = None,
) -> None:
    """Store what a sender sends, until it is done.

    Args:
        channel: The connection to the sender.
        staged: The directory for it.
        most: The most bytes that may be stored beside those that are, whatever the disk has room for.
        on_progress: Called with the bytes that are here and the size that the sender names.
        arriving: Is told how far the listing is; aborted if the disk has no room for a second copy.

    Raises:
        SwarmletError: ``SWL-571``: there is no room; else as :meth:`Channel.expect`.
        OSError: The disk cannot be written.
    """
    listed = told = 0  # equal files are stored once, so the stored bytes may stay far below the size
    offer, check, last = channel.expect(Offer), ListingCheck(), None
    total = offer.size if offer.content is None else offer.content
    _check_room(staged, offer.size, most)
    staged.delete(listing_name(offer.source))
    channel.send(packed(staged.have()))
    with staged.create(_UNFINISHED) as listing:
        if arriving is not None and staged.free + staged.size < 2 * offer.size + SPARE:
            arriving.abort()
        elif arriving is not None:
            arriving.begin(staged.open(_UNFINISHED))
        while not isinstance(last, Done):
            messages = channel.receive_many()
            last = messages[-1]  # a sender waits for the answer to an offer and to its end
            if parts := _store_chunks(messages, staged, check):
                listing.write(packed(Page(parts)))
                listed += sum([data_size(part) for part in parts if isinstance(part, Entry)])
            if arriving is not None and listed >= told + _TOLD_BYTES:
                told = listed
                staged.flush()
                listing.flush()
                arriving.grow(listing.tell())
            if not isinstance(last, Chunk | Tree | Entry | Done):  # the next pass begins
                channel.send(packed(staged.have()))
            on_progress(max(staged.size, min(listed, total)), total)
    staged.close()
    if last.whole:
        staged.rename(_UNFINISHED, listing_name(offer.source))
        if arriving is not None:
            arriving.grow(0, is_whole=True)
    channel.send(packed(Stored()))


def _store_chunks(messages: list[AnyMessage], staged: Staging, check: ListingCheck) -> list[Tree | Entry]:
    """Store the chunks among some messages, and return the checked parts of the listing among them."""
    parts: list[Tree | Entry] = []
    for message in messages:
        if isinstance(message, Chunk):
            staged.add(message.data, message.digest)
        elif isinstance(message, (Entry, Tree)):
            if fault := check.fault_of(message):
                raise error(Code.TRANSFER_FAILED, detail=fault)
            parts.append(message if isinstance(message, Tree) else with_guessed_holes(message))
    return parts


def _check_room(staged: Staging, size: int, most: int | None) -> None:
    spare = min(SPARE, size + _LEAST_SPARE)
    missing, free = size - staged.size, max(0, staged.free - spare)
    room = free if most is None else min(free, most)
    if missing > room:
        if room == free:
            there = amount(staged.free + staged.size)
            detail = (
                f"the copy needs {amount(size)} plus a reserve of {amount(spare)},"
                f" but only {there} is available"
            )
        else:
            there = amount(max(0, room + staged.size))
            detail = (
                f"the copy needs {amount(size)}, but only {there} is available within SWARM_MAX_STORAGE_GB"
            )
        if staged.size < SPARE:  # so little is not worth going on with
            staged.discard()
        raise error(Code.NO_ROOM_FOR_COPY, path=os.path.dirname(staged.path), detail=detail)  # noqa: PTH120 - a text
