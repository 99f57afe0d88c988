from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial

from swarmlet.workloads.lifecycle.replica import Key
from swarmlet.workloads.persistence.committer import AHEAD_S, GATHER_MOST_S, SHARE, Committer
from swarmlet.workloads.persistence.journal import JournalState


class _SlowJournal:
    """Takes as long for a write as the writer may take ahead."""

    def __init__(self) -> None:
        self.saved = 0

    def save(self, _state: JournalState) -> bool:
        time.sleep(AHEAD_S + GATHER_MOST_S * SHARE)
        self.saved += 1
        return True


@asynccontextmanager
async def _at_work() -> AsyncIterator[tuple[_SlowJournal, Committer]]:
    journal = _SlowJournal()
    committer = Committer(journal, JournalState, lambda _state: None)  # type: ignore[arg-type]
    running = asyncio.create_task(committer.run())
    await committer.flush()
    yield journal, committer
    running.cancel()


async def test_changes_that_come_without_end_share_writes() -> None:
    async with _at_work() as (journal, committer), asyncio.timeout(20):
        released: list[int] = []
        for number in range(20):  # each in a turn of its own, within the time that a change waits for others
            committer.after(Key(str(number), 1), partial(released.append, number), write=True)
            await asyncio.sleep(0)
        while len(released) < 20:
            await asyncio.sleep(0.001)
        assert released == list(range(20))
        assert journal.saved == 2


async def test_a_new_desired_state_waits_for_no_other_change() -> None:
    async with _at_work() as (journal, committer), asyncio.timeout(20):
        released: list[int] = []
        committer.after(Key("ended", 1), partial(released.append, 1), write=True)
        await asyncio.sleep(0)
        assert not released
        await committer.flush()
        assert (journal.saved, released) == (2, [1])
