"""Saves the events of nodes and workloads, and reads them back when the coordinator starts."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Final

from swarmlet.coordinator.host.record_file import RecordFile
from swarmlet.coordinator.mesh.node_events import MOST, Happenings, StoredEvent

FILE: Final = "events.1"
#: Seconds in which events are gathered for one write, and seconds until a failed write is tried again.
_GATHER_S, _RETRY_S = 1.0, 30.0


class EventRecording:
    """Writes new events to a file in ``folder``; it does nothing while nothing happens."""

    def __init__(self, events: Happenings, folder: Path, cluster_id: str) -> None:
        self._events = events
        self._file = RecordFile[StoredEvent](folder / FILE, StoredEvent, cluster_id, MOST)
        self._added = asyncio.Event()
        #: The number of the last event that is in the file.
        self._saved = events.last
        events.on_added = self._added.set

    async def restore(self) -> None:
        """Read the stored events; call this before any event is added."""
        self._events.restore(await self._file.read())
        self._saved = self._events.last

    async def run(self) -> None:
        """Save new events until cancelled, and then the last ones."""
        try:
            while True:
                await self._added.wait()
                await asyncio.sleep(_GATHER_S)
                self._added.clear()
                if not await self.save():
                    self._added.set()
                    await asyncio.sleep(_RETRY_S)
        finally:
            await self.save()

    async def save(self) -> bool:
        """Write the events that are not in the file yet; return whether all are there now."""
        events, last = self._events, self._events.last
        if last != self._saved and await self._file.write(events.to_store(self._saved), events.to_store):
            self._saved = last
        return last == self._saved
