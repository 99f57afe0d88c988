"""Pages are told what changes: each row once, the newest state, and what is gone."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

import pytest

from swarmlet.clock import SystemClock
from swarmlet.coordinator.api import watch_cache
from swarmlet.coordinator.api.watch_cache import Board, Watcher
from swarmlet.errors import error


class Source:
    """Rows that a test changes."""

    def __init__(self, **rows: bytes) -> None:
        self.rows = rows
        self.looks = 0
        self.failure: Exception | None = None

    async def look(self) -> AsyncIterator[tuple[str, bytes]]:
        self.looks += 1
        if self.failure is not None:
            raise self.failure
        for row in list(self.rows.items()):
            yield row


async def news(watcher: Watcher) -> dict[str, bytes | None]:
    await asyncio.wait_for(watcher.woken.wait(), 10)
    return watcher.take_changes()


@pytest.fixture(autouse=True)
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watch_cache, "PAUSE_S", 0.001)


async def _told() -> None:
    source = Source(a=b"1", b=b"2")
    board = Board(SystemClock(), source.look)
    first = board.join()
    assert await news(first) == {"a": b"1", "b": b"2"}
    source.rows = {"a": b"1", "c": b"3"}
    assert await news(first) == {"b": None, "c": b"3"}
    late = board.join()
    assert await news(late) == {"a": b"1", "c": b"3"}
    assert board.leave(first)
    assert not board.leave(late)


def test_a_watcher_gets_everything_once_and_then_what_changes() -> None:
    asyncio.run(_told())


async def _slow() -> None:
    source = Source(a=b"0")
    board = Board(SystemClock(), source.look)
    slow = board.join()
    await news(slow)
    for number in range(1, 20):
        source.rows = {"a": b"%d" % number}
        seen = source.looks
        while source.looks < seen + 2:
            await asyncio.sleep(0.001)
    assert await news(slow) == {"a": b"19"}
    board.leave(slow)


def test_a_slow_watcher_gets_the_newest_state_alone() -> None:
    asyncio.run(_slow())


async def _unwatched() -> None:
    source = Source(a=b"0")
    board = Board(SystemClock(), source.look)
    one = board.join()
    await news(one)
    board.leave(one)
    await asyncio.sleep(0)
    seen = source.looks
    await asyncio.sleep(0.05)
    assert source.looks == seen


def test_nobody_looks_for_nobody() -> None:
    asyncio.run(_unwatched())


async def _failing() -> None:
    source = Source()
    source.failure = error("SWL-605", name="pi")
    board = Board(SystemClock(), source.look)
    one = board.join()
    await asyncio.wait_for(one.woken.wait(), 10)
    assert one.failure is source.failure
    source.failure = RuntimeError("a fault of ours")
    two = board.join()
    await asyncio.wait_for(two.woken.wait(), 10)
    while two.failure is None or two.failure.code != "SWL-799":
        await asyncio.sleep(0.001)
    board.leave(one)
    board.leave(two)


def test_what_cannot_be_shown_is_told_in_the_catalogues_words() -> None:
    asyncio.run(_failing())
