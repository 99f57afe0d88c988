"""Lines of several nodes stand in the order in which they were written."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from swarmlet.coordinator.control.logs.workload_lines import Merge
from swarmlet.model.log_lines import Line, LineKind


def line(at_ms: int, text: bytes = b"") -> Line:
    return Line("0.1", at_ms, LineKind.OUT, text)


def test_a_line_waits_for_who_may_have_an_older_one() -> None:
    merge = Merge()
    merge.expect("a")
    merge.expect("b")
    merge.put("a", [line(1), line(5)])
    assert not list(merge.take())
    merge.put("b", [line(3)])
    assert [one.at_ms for one in merge.take()] == [1, 3]
    assert merge.holds("a")
    merge.caught_up("b")
    assert [one.at_ms for one in merge.take()] == [5]
    merge.caught_up("a")
    merge.put("b", [line(2)])
    assert [one.at_ms for one in merge.take()] == [2]


@given(st.lists(st.lists(st.integers(0, 50)), min_size=1, max_size=5), st.randoms(use_true_random=False))
def test_what_was_there_comes_in_order_and_whole(told: list[list[int]], rng) -> None:
    merge = Merge()
    left = {str(number): sorted(times) for number, times in enumerate(told)}
    for source in left:
        merge.expect(source)
    found: list[int] = []
    while left:
        source = rng.choice(sorted(left))
        merge.put(source, [line(at_ms) for at_ms in left[source][:2]])
        left[source] = left[source][2:]
        if not left[source]:
            merge.caught_up(source)
            del left[source]
        found += [one.at_ms for one in merge.take()]
    assert found == sorted(at_ms for times in told for at_ms in times)
