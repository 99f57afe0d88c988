"""An answer with many rows, encoded in slices so that other requests do not wait for all of it.

A row that changes meanwhile is listed in its old or its new state, never in a mix of both, and never twice.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final, Generic, TypeVar

import msgspec
from msgspec import UNSET, UnsetType

from swarmlet.model.responses import API_VERSION, View

#: Rows that are encoded without a pause: some milliseconds.
SLICE: Final = 200

Row = TypeVar("Row")
Next = str | None | UnsetType

#: The beginning of every listing.
_HEAD: Final = f'{{"apiVersion":"{API_VERSION}","items":['.encode()
_encoder: Final = msgspec.json.Encoder()


@dataclass(frozen=True, slots=True, repr=False)
class Listing(Generic[Row]):
    """A listing, or a page of one.

    Attributes:
        rows: The listed rows in order, from the first row of the page.
        show: Returns the views of some rows; rows that are hidden may be missing.
        around: Returns the whole body without items, for a value of ``next``. Called after the last row.
            ``None`` for a bare array, for programs that read a form of their own.
        cursor: Returns the cursor for the page after a row.
        limit: The most rows to show; ``None`` for all rows, without a next page.
        slice: Rows that are encoded without a pause.
    """

    rows: Sequence[Row]
    show: Callable[[Sequence[Row]], Sequence[msgspec.Struct]]
    around: Callable[[Next], View] | None
    cursor: Callable[[Row], str]
    limit: int | None = None
    slice: int = SLICE

    async def views(self) -> list[Any]:
        """Return the views of all rows; other tasks run between two slices."""
        views: list[Any] = []
        for start in range(0, len(self.rows), self.slice):
            views += self.show(self.rows[start : start + self.slice])
            await asyncio.sleep(0)
        return views

    def parts(self) -> Iterator[bytes]:
        """Yield the JSON body in parts; each part is encoded on demand, and may be empty."""
        lead = head = b"[" if self.around is None else _HEAD
        start = 0
        remaining = len(self.rows) if self.limit is None else self.limit
        while remaining > 0 and start < len(self.rows):
            batch = self.rows[start : start + min(self.slice, remaining)]
            views = self.show(batch)
            start, remaining = start + len(batch), remaining - len(views)
            if views:
                yield lead + _encoder.encode(views)[1:-1]
                lead = b","
            else:
                yield b""
        end = b"]" if self.around is None else _encoder.encode(self.around(self._next(start)))[len(_HEAD) :]
        yield (lead if lead is head else b"") + end

    def _next(self, end: int) -> Next:
        if self.limit is None:
            return UNSET
        return self.cursor(self.rows[end - 1]) if end < len(self.rows) else None
