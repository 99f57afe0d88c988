"""Lines of output come through as they were written, and are told apart from what was read before."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.model.log_lines import (
    LONGEST,
    Line,
    LineKind,
    OrderedJoiner,
    Reader,
    Seen,
    UnreadableError,
    encode,
    split,
)

LINES = st.builds(
    Line,
    st.sampled_from(["0.1", "12.345", "-"]),
    st.integers(0, 1 << 48),
    st.sampled_from(LineKind),
    st.binary(max_size=40).map(lambda text: text.replace(b"\n", b"")),
)


@given(st.lists(LINES, max_size=9), st.integers(1, 50))
def test_lines_are_read_as_they_were_told_however_they_are_cut(lines: list[Line], size: int) -> None:
    told = b"".join(map(encode, lines))
    reader = Reader()
    parts = [told[at : at + size] for at in range(0, len(told), size)]
    assert [line for part in parts for line in reader.feed(part)] == lines


@pytest.mark.parametrize("data", [b"\n", b"0.1 5 o\n", b"x 5 o a\n", b"0.1 5 z a\n", b"x" * (LONGEST + 99)])
def test_what_is_no_line_is_refused(data: bytes) -> None:
    with pytest.raises(UnreadableError):
        list(Reader().feed(data))


def test_after_a_break_only_what_is_new_counts() -> None:
    seen = Seen()
    first = [
        Line("0.1", 5, LineKind.OUT, b"a"),
        Line("0.1", 5, LineKind.OUT, b"a"),
        Line("1.1", 7, LineKind.OUT, b"b"),
    ]
    assert [seen.is_new(line) for line in first] == [True] * 3
    seen.expect_repeats()
    more = [Line("0.1", 5, LineKind.OUT, b"c"), Line("1.1", 8, LineKind.OUT, b"d")]
    assert [line.text for line in (*first, *more) if seen.is_new(line)] == [b"c", b"d"]
    assert seen.newest_ms == 8


def test_a_line_that_an_engine_repeats_with_its_own_time_is_not_new() -> None:
    seen = Seen()
    seen.is_new(Line("0.1", 5, LineKind.OUT, b"a"))
    seen.expect_repeats()
    assert seen.copy().is_new(Line("0.1", 6, LineKind.OUT, b"b"))
    assert [seen.is_new(Line("0.1", at_ms, LineKind.OUT, b"a")) for at_ms in (6, 7)] == [False, True]


def test_text_becomes_lines_and_long_lines_parts() -> None:
    pieces, rest = split(b"one\n\n" + b"x" * (LONGEST + 1) + b"\nend")
    assert pieces == [(b"one", True), (b"", True), (b"x" * LONGEST, False), (b"x", True)]
    assert rest == b"end"
    assert split(b"") == ([], b"")


@given(
    st.lists(st.tuples(st.sampled_from(["0.1", "1.1", "2.1"]), st.booleans()), max_size=12), st.integers(1, 5)
)
def test_stored_lines_are_whole_and_in_the_order_of_their_times_also_without_an_end(
    writes: list[tuple[str, bool]], batch: int
) -> None:
    parts = [
        Line(tag, at_ms, LineKind.OUT if ends else LineKind.OUT_PART, b"x")
        for at_ms, (tag, ends) in enumerate(writes)
    ]
    joiner = OrderedJoiner()
    shown = [line for at in range(0, len(parts), batch) for line in joiner.feed(parts[at : at + batch])]
    shown += joiner.end()
    assert shown == sorted(shown, key=lambda line: line.at_ms)
    for tag in {tag for tag, _ in writes}:
        written = b"".join(b"x\n" if ends else b"x" for writer, ends in writes if writer == tag)
        assert [line.text for line in shown if line.tag == tag] == written.splitlines()


def test_an_unfinished_line_holds_only_so_much_output_back() -> None:
    joiner = OrderedJoiner()
    assert not list(joiner.feed([Line("0.1", 1, LineKind.OUT_PART, b"password: ")]))
    shown = list(joiner.feed(Line("1.1", 2, LineKind.OUT, bytes(LONGEST)) for _ in range(1000)))
    assert 800 < len(shown) < 1000
    assert len(shown) + len(list(joiner.end())) == 1001
