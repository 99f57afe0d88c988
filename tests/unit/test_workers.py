from __future__ import annotations

import asyncio
import threading
import weakref

import pytest

from swarmlet.workers import Workers


async def test_everybody_gets_their_own_answer_or_failure() -> None:
    workers = Workers(2, "crew")
    try:
        asked = [workers.do(divmod, 100, number) for number in (7, 0, 9)]
        found = await asyncio.gather(*asked, return_exceptions=True)
        assert (found[0], found[2]) == (divmod(100, 7), divmod(100, 9))
        assert isinstance(found[1], ZeroDivisionError)
        assert await workers.do(threading.current_thread) is not threading.current_thread()
    finally:
        workers.close()


async def test_a_thread_goes_on_with_what_waits_and_the_loop_hears_of_it_together(monkeypatch) -> None:
    workers, woken, heard = Workers(1, "crew"), [], []
    submit, answer = workers._threads.submit, workers._answer
    monkeypatch.setattr(workers._threads, "submit", lambda *work: woken.append(1) or submit(*work))
    monkeypatch.setattr(workers, "_answer", lambda: heard.append(len(workers._done)) or answer())
    go, done = threading.Event(), threading.Event()
    try:
        asked = [asyncio.create_task(workers.do(go.wait, 20))]
        asked += [asyncio.create_task(workers.do(abs, -one)) for one in range(20)]
        asked.append(asyncio.create_task(workers.do(done.set)))
        await asyncio.sleep(0)
        go.set()
        assert done.wait(20)  # the loop does not look meanwhile
        assert (await asyncio.gather(*asked))[1:21] == list(range(20))
    finally:
        workers.close()
    assert woken == [1]
    assert len(heard) <= 2  # what the last piece returns may come just after a look


async def test_work_that_takes_long_holds_up_one_thread_alone() -> None:
    workers, go = Workers(2, "crew"), threading.Event()
    try:
        slow = asyncio.create_task(workers.do(go.wait, 20))
        others = [workers.do(abs, -one) for one in range(10)]
        assert await asyncio.wait_for(asyncio.gather(*others), 20) == list(range(10))
        assert not slow.done()
        go.set()
        assert await slow
    finally:
        workers.close()


async def test_what_nobody_waits_for_any_more_is_not_done() -> None:
    workers, go, done = Workers(1, "crew"), threading.Event(), []
    try:
        first = asyncio.create_task(workers.do(go.wait, 20))
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        given_up, last = (asyncio.create_task(workers.do(done.append, one)) for one in "ab")
        await asyncio.sleep(0)
        given_up.cancel()
        await asyncio.sleep(0)
        go.set()
        await asyncio.gather(first, last)
    finally:
        workers.close()
    assert done == ["b"]


async def test_after_the_end_whoever_waits_is_cancelled_and_nobody_else_is_taken() -> None:
    workers, go = Workers(1, "crew"), threading.Event()
    first = asyncio.create_task(workers.do(go.wait, 20))
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    second = asyncio.create_task(workers.do(abs, 1))
    await asyncio.sleep(0)
    workers.close()
    go.set()
    assert await first
    with pytest.raises(asyncio.CancelledError):
        await second
    with pytest.raises(RuntimeError):
        await workers.do(abs, 1)


async def test_a_thread_that_waits_for_work_holds_no_earlier_answer(monkeypatch) -> None:
    monkeypatch.setattr("swarmlet.workers._LINGER_S", 600)
    workers, freed = Workers(1, "crew"), threading.Event()
    try:
        weakref.finalize(await workers.do(threading.Event), freed.set)
        assert await asyncio.to_thread(freed.wait, 20)
    finally:
        workers.close()
