"""Writes the volumes of a restore while they are received, and keeps them until they are put in place.

The disk and the network then work at the same time, and an application hardly has to stop. The chunks stay
until all have come, so an interrupted transfer goes on, and writing that fails is done again from them. Only
those that a fast network has brought go earlier: there the disk is what takes time.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterable
from typing import Generic, Protocol, TypeVar

from swarmlet.errors import SwarmletError
from swarmlet.link.stream_targets import Ahead, Owner
from swarmlet.transfer.arriving import Arriving
from swarmlet.transfer.messages import Tree
from swarmlet.transfer.staging import Staging
from swarmlet.workloads.persistence.eviction import KEPT_S
from swarmlet.workloads.streams.volume_install import Installer, Source, Written


class WritingAhead:
    """The writing of one transfer.

    Attributes:
        arriving: For its receiver.
        replicas: The workload and the number of each replica whose volumes it writes.
        received: Set when the receiver has ended.
    """

    def __init__(
        self, installer: Installer, ahead: Ahead, staged: Staging, opened: contextlib.ExitStack
    ) -> None:
        """Begin to write from ``staged``; ``opened`` is closed when that has ended."""
        self.arriving = Arriving()
        self._staged, self._opened = staged, opened
        self._is_read = False
        self.replicas = {(owner.workload, owner.replica) for owner in ahead.owners}
        self.received = asyncio.Event()
        source = Source(staged.path, self.arriving.listing, staged.contents_so_far(), self._delete_chunks)
        trees = [Tree(*fields) for fields in ahead.trees]
        self._task = asyncio.ensure_future(installer.write(trees, ahead.owners, source))

    def _delete_chunks(self) -> None:
        """Delete the chunks before the volumes are flushed, which would write these to the disk too."""
        self.arriving.wait_for_end()
        self._is_read = True
        self._staged.delete_chunks()

    async def result(self) -> Written | None:
        """Return the written volumes once the receiver has ended; ``None`` if the chunks have to be used.

        Raises:
            SwarmletError: They could not be written, and the chunks are gone.
            OSError: Likewise.
        """
        with self._opened:
            try:
                return await self._task
            except (SwarmletError, OSError):
                if self._is_read or self._staged.is_partial:
                    raise
                return None
            finally:
                await self.received.wait()
                self.arriving.close()
                if self._is_read:
                    await asyncio.to_thread(self._staged.discard)

    async def drop(self) -> None:
        """End the writing, and remove what it has written."""
        self.arriving.abort()
        with contextlib.suppress(SwarmletError, OSError):
            if written := await self.result():
                await written.unfinished.aclose()


class Writing(Protocol):
    """Volumes that are written before they are asked for; ``replicas`` has workloads and numbers."""

    replicas: set[tuple[str, int]]

    async def drop(self) -> None:
        """End the writing, and remove what it has written."""


_Writing = TypeVar("_Writing", bound=Writing)


class AheadByName(Generic[_Writing]):
    """The writings of this node by the names of their transfers. One that nobody takes goes after a day."""

    def __init__(self) -> None:
        self._writings: dict[str, tuple[_Writing, asyncio.TimerHandle]] = {}
        self._dropping: set[asyncio.Future[None]] = set()

    def add(self, name: str, writing: _Writing) -> None:
        """Keep a writing; it has the lock of its directory, so there is no other of that name."""
        self._writings[name] = (
            writing,
            asyncio.get_running_loop().call_later(KEPT_S, self.drop_soon, name, writing),
        )

    def take(self, name: str) -> _Writing | None:
        """Return the writing with a name, and forget it."""
        if name not in self._writings:
            return None
        writing, expiry = self._writings.pop(name)
        expiry.cancel()
        return writing

    def drop_soon(self, name: str, writing: _Writing) -> None:
        """Begin to drop a writing, unless it was taken."""
        if name in self._writings and self._writings[name][0] is writing:
            self.take(name)
            self._dropping.add(dropping := asyncio.ensure_future(writing.drop()))
            dropping.add_done_callback(self._dropping.discard)

    async def drop(self, name: str, owners: Iterable[Owner] = ()) -> None:
        """Drop the writing with a name, and those for some replicas: a new copy takes the names of theirs.

        Returns when nothing is being dropped any more.
        """
        replicas = {(owner.workload, owner.replica) for owner in owners}
        for other, (writing, _) in [*self._writings.items()]:
            if other == name or writing.replicas & replicas:
                self.drop_soon(other, writing)
        if self._dropping:
            await asyncio.wait(self._dropping)
