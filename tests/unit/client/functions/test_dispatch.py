"""Which calls a worker gets, whatever workers answer, lose or hold."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.client.functions.dispatch import Call, Dispatcher, Job, Worker
from swarmlet.client.functions.pieces import Pickled


def queued(count: int, retries: int = 2) -> tuple[Dispatcher, list[Call]]:
    dispatcher, job = Dispatcher(), Job("function", retries)
    calls = [Call(job, str(number), Pickled((b"x",), 1), print) for number in range(count)]
    for call in calls:
        dispatcher.add(call)
    return dispatcher, calls


STEPS = st.lists(
    st.tuples(st.integers(0, 2), st.sampled_from(["all", "one", "lose"]), st.sampled_from([0.001, 5]))
)


@given(st.integers(0, 40), st.integers(0, 2), STEPS)
def test_each_call_gets_one_outcome_and_without_retries_runs_once(count, retries, steps) -> None:
    dispatcher, calls = queued(count, retries)
    workers, now, ended, begun = [Worker(name) for name in "abc"], 0.0, [], []
    for number, step, seconds in [*steps, *[(number % 3, "all", 0.001) for number in range(6 * count + 6)]]:
        worker, now = workers[number], now + seconds
        if not worker.chunk:
            dispatcher.take(worker, now)
        elif step == "lose":
            begun += worker.chunk
            ended += dispatcher.lose(worker)
        else:
            done = 1 if step == "one" else len(worker.chunk)
            begun += worker.chunk[:done]
            ended += filter(None, dispatcher.answer(worker, done, now))
    assert (sorted(ended, key=calls.index), dispatcher.open) == (calls, 0)
    assert retries or len(begun) == count


def test_chunks_grow_while_calls_are_short_and_shrink_to_what_a_worker_managed() -> None:
    (dispatcher, _), worker, sizes = queued(2000), Worker("a"), []
    for _ in range(11):
        sizes.append(len(dispatcher.take(worker, 0)))
        dispatcher.answer(worker, 3 if len(sizes) == 10 else sizes[-1], 0.001)
    assert sizes == [1, 2, 4, 8, 16, 32, 64, 128, 256, 256, 3]


@pytest.mark.parametrize(
    ("earlier", "repeats", "is_repeated"),
    [
        ([2, 2], True, True),
        ([2, 2], False, False),
        ([], True, False),
        ([9], True, False),
        ([9, 0.2], True, False),
    ],
)
def test_a_long_call_is_repeated_only_if_its_node_was_measured_as_slow(earlier, repeats, is_repeated) -> None:
    (dispatcher, calls), fast, other, now = queued(len(earlier) + 2), Worker("server"), Worker("pi"), 0.0
    calls[0].job.repeats = repeats
    for worker, seconds in [(fast, 0.2), *((other, one) for one in earlier)]:
        dispatcher.take(worker, now)
        dispatcher.answer(worker, 1, now := now + seconds)
    assert dispatcher.take(other, now) == calls[-1:]
    assert dispatcher.take(fast, now + 0.5) == []
    assert dispatcher.take(fast, now + 60) == (calls[-1:] if is_repeated else [])


def test_a_paused_job_begins_no_call_but_repeats_lost_ones() -> None:
    (dispatcher, calls), worker = queued(2), Worker("a")
    dispatcher.take(worker, 0)
    calls[0].job.is_paused = True
    assert dispatcher.take(Worker("b"), 0) == []
    dispatcher.lose(worker)
    assert dispatcher.take(Worker("b"), 0) == calls[:1]
