"""Defines the orders of lists, and their pages. Pure.

A page begins after the last row of the page before. A cursor holds the sort key of that row, not its
position: whatever rows are added or removed meanwhile, no row is listed twice, and no row is left out that
was there all the time. A cursor is text that only this file reads, and it stays valid after a restart of the
coordinator.
"""

from __future__ import annotations

import base64
import heapq
from collections.abc import Callable, Iterable
from typing import Annotated, Any, Final, Generic, NamedTuple, TypeVar

import msgspec

from swarmlet.coordinator.joining.pairings import Pairing
from swarmlet.coordinator.state.roster import place_of
from swarmlet.coordinator.store.audit import AuditRecord
from swarmlet.model.records import NodeRecord, TokenRecord, WorkloadRecord

#: The most rows of one page.
MOST: Final = 5000
#: Events and records of the audit log in an answer: by default, and at most.
USUAL_RECORDS: Final = 100
MOST_RECORDS: Final = 1000


Row = TypeVar("Row")
_Whole = Annotated[int, msgspec.Meta(ge=-(1 << 62), le=1 << 62)]


class Order(Generic[Row]):
    """The order of a listing.

    Args:
        kind: The type of a row's key.
        key: Returns the key of a row.
    """

    def __init__(self, kind: Any, key: Callable[[Row], tuple[Any, ...]]) -> None:
        self.key = key
        self._decoder = msgspec.json.Decoder(kind)

    def cursor(self, row: Row) -> str:
        """Return the cursor for the page after ``row``."""
        return base64.urlsafe_b64encode(msgspec.json.encode(self.key(row))).decode().rstrip("=")

    def read(self, cursor: str) -> tuple[Any, ...]:
        """Return the key in a cursor; raise ``ValueError`` for a cursor of another list."""
        padded = cursor.encode("ascii") + b"=" * (-len(cursor) % 4)
        key: tuple[Any, ...] = self._decoder.decode(base64.b64decode(padded, altchars=b"-_", validate=True))
        return key

    def rest(self, rows: Iterable[Row], after: tuple[Any, ...] | None, most: int | None = None) -> list[Row]:
        """Return the first ``most`` rows after a key, in order."""
        key = self.key
        following = rows if after is None else (row for row in rows if key(row) > after)
        return sorted(following, key=key) if most is None else heapq.nsmallest(most, following, key=key)


#: By name.
NODES: Final = Order[NodeRecord](tuple[str, _Whole, str], place_of)
#: Newest first.
WORKLOADS: Final = Order[WorkloadRecord](tuple[_Whole, str], lambda row: (-row.created_ms, row.workload_id))
TOKENS: Final = Order[TokenRecord](tuple[_Whole, str], lambda row: (-row.created_ms, row.jti))
RECORDS: Final = Order[AuditRecord](tuple[_Whole], lambda record: (-record.seq,))
#: Oldest first.
PAIRINGS: Final = Order[Pairing](tuple[float, str], lambda device: (device.began, device.pairing_id))


class RequestedPage(NamedTuple):
    """The requested part of a listing; without a limit, all rows after ``after``."""

    limit: int | None = None
    after: tuple[Any, ...] | None = None

    @property
    def most(self) -> int | None:
        """The number of rows to read: one more than the limit shows whether there is another page."""
        return None if self.limit is None else self.limit + 1
