"""Writes the volumes of a move while their replicas still run, and later only what has changed since.

So the replicas stop for as long as the changes take, however many files there are. A draft only saves time:
if there is no room for it, or anything fails, the volumes are written from the chunks, which all stay.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import zip_longest
from typing import Final

from swarmlet.errors import SwarmletError
from swarmlet.link.stream_targets import DraftTarget, InstallTarget
from swarmlet.transfer.holes import data_size
from swarmlet.transfer.listing import trees_of
from swarmlet.transfer.listing_changes import Changes, find_changes
from swarmlet.transfer.messages import Entry, EntryKind, Tree
from swarmlet.transfer.receiver import SPARE
from swarmlet.transfer.staging import Staging
from swarmlet.transfer.threads import in_thread
from swarmlet.workloads.persistence import unfinished_copies
from swarmlet.workloads.streams.volume_install import Installer, Source, Written

#: The bytes that an entry may take on a disk beside its content.
_BLOCK: Final = 4096


class Draft:
    """The volumes of one transfer, written from an early listing.

    Attributes:
        replicas: The workload and the number of each replica whose volumes they are.
    """

    def __init__(self, installer: Installer, target: DraftTarget) -> None:
        self._installer, self._target = installer, target
        self.replicas = {(owner.workload, owner.replica) for owner in target.owners}
        self._written: Written | None = None
        self._held = contextlib.AsyncExitStack()
        self._writing: asyncio.Future[None] | None = None
        #: The name of the listing from which they were written, once nothing else can replace that.
        self._kept = f"{target.source} written"

    async def write(self, staged: Staging) -> None:
        """Write the volumes, if the disk has room for them and for their changes."""
        self._writing = asyncio.ensure_future(self._write(staged))
        try:
            await asyncio.wait([self._writing])
        except asyncio.CancelledError:
            await self.drop()
            raise

    async def _write(self, staged: Staging) -> None:
        with contextlib.suppress(SwarmletError, OSError):
            await asyncio.to_thread(staged.rename_listing, self._target.source, self._kept)
            listing = partial(self._list_written, staged)
            trees, size = await in_thread(partial(_measure, listing()))
            if staged.free < 2 * size + SPARE:
                return
            async with contextlib.AsyncExitStack() as unfinished:
                holding = contextlib.ExitStack()
                unfinished.push_async_callback(in_thread, holding.close)
                folder = await in_thread(
                    partial(holding.enter_context, unfinished_copies.holding_draft(staged.path))
                )
                source = Source(f"{folder}/tree", listing, staged.contents_so_far())
                written = await self._installer.write(trees, self._target.owners, source)
                unfinished.push_async_callback(written.unfinished.aclose)
                self._written, self._held = written, unfinished.pop_all()

    def _list_written(self, staged: Staging) -> Iterator[Tree | Entry]:
        """Yield the early listing without its hard links: a change of a file must reach no other name."""
        kind = EntryKind.HARD_LINK
        return (
            part for part in staged.listing([self._kept]) if isinstance(part, Tree) or part.kind is not kind
        )

    async def install(self, target: InstallTarget, staged: Staging) -> bool:
        """Bring the volumes up to the last listing and put them in place; false if they must be written anew.

        The draft is dropped in either case.

        Raises:
            SwarmletError: No volume was replaced, because one is in use or the disk cannot be written.
        """
        written = None
        try:
            written = await self._update(target, staged)
        finally:
            if written is None:
                await self.drop()
        if written is not None:  # no cancellation may remove the volumes in the middle of their exchange
            await asyncio.shield(self._put_in_place(written, target))
        return written is not None

    async def _update(self, target: InstallTarget, staged: Staging) -> Written | None:
        written = self._written
        if written is None or written.losses or target.owners != self._target.owners:
            return None
        earlier, later = self._list_written(staged), staged.listing([target.source])
        with contextlib.suppress(SwarmletError, OSError):
            changes = await in_thread(partial(_compare, earlier, later))
            if changes is not None and await self._installer.update(written, changes, staged):
                return written
        return None

    async def _put_in_place(self, written: Written, target: InstallTarget) -> None:
        try:
            await self._installer.put_in_place(written, target)
        finally:
            await self.drop()

    async def drop(self) -> None:
        """End the writing, and remove the volumes unless they were put in place."""
        if self._writing is not None:
            self._writing.cancel()
            await asyncio.wait([self._writing])
        self._written = None
        await self._held.aclose()


def _measure(listing: Iterable[Tree | Entry]) -> tuple[list[Tree], int]:
    """Return the trees of a listing, and the most bytes that they take on a disk."""
    sizes = {tree: sum(data_size(one) + _BLOCK for one in entries) for tree, entries in trees_of(listing)}
    return [*sizes], sum(sizes.values())


def _compare(earlier: Iterable[Tree | Entry], later: Iterable[Tree | Entry]) -> list[Changes] | None:
    """Return the changes of each tree; ``None`` if there are other trees by now, or too many changes."""
    found: list[Changes] = []
    for before, now in zip_longest(trees_of(earlier), trees_of(later)):
        if not (before and now and before[0] == now[0]):
            return None
        if (changes := find_changes(before[1], now[1])) is None:
            return None
        found.append(changes)
    return found
