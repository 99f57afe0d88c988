"""A file of variables is read as those of other programs are meant, or the line is named."""

from __future__ import annotations

import contextlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.config.text_decoding import UnclearError
from swarmlet.config.variables import variables_of

KEY = "-----BEGIN KEY-----\nMIIE==\n-----END KEY-----\n"


@pytest.mark.parametrize(
    ("line", "value"),
    [
        ("A=b", "b"),
        ("A=", ""),
        ("A=b=c", "b=c"),
        ("A = b ", "b"),
        ("export A=b", "b"),
        ('$env:A = "b"', "b"),
        ("set A=b", "b"),
        ("\ufeffA=b\u200b", "b"),
        ("# a comment\n\nA=b", "b"),
        ("A=old\nA=b", "b"),
        ("A=http://h/#part", "http://h/#part"),
        ("A=it's", "it's"),
        ("A=$HOME", "$HOME"),
        ('A={"a": [1, "b"]}', '{"a": [1, "b"]}'),
        ('A=" b "  # comment', " b "),
        ("A=b   # debug, info or warn", "b"),
        ("A=b#c", "b#c"),
        ("A= # nothing", ""),
        ("A='b # c'", "b # c"),
        ("A=\u201cb\u201d", "b"),
        ('A="a \\"b\\" \\\\ \\$c \\d"', 'a "b" \\ $c \\d'),
        ("A='a\\n'", "a\\n"),
        (f'A="{KEY}"', KEY),
        ('A="b\\\n"', "b\\\n"),
        ('A="' + KEY.replace("\n", "\\n") + '"', KEY),
    ],
)
def test_a_value_is_what_was_meant(line: str, value: str) -> None:
    assert variables_of(line + "\nLAST=1\n", {}) == {"A": value, "LAST": "1"}


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("A=1\nB: 2\n", "has no NAME=VALUE in line 2"),
        ("=1", "has no NAME=VALUE in line 1"),
        ("A B=1", "has no NAME=VALUE in line 1"),
        ('A=1\nB="secret\nC=2\n', "has no closing quotation mark for the value in line 2"),
        ('A="secret"more', "has text after the closing quotation mark in line 1"),
    ],
)
def test_what_can_be_read_in_two_ways_is_told_with_its_line_and_without_its_value(
    text: str, cause: str
) -> None:
    with pytest.raises(UnclearError, match=cause) as caught:
        variables_of(text, {})
    assert "secret" not in str(caught.value)


@given(st.text() | st.text("A=\"'\\\n# "))
def test_no_text_fails_in_another_way(text: str) -> None:
    with contextlib.suppress(UnclearError):
        variables_of(text, {})


def test_a_mark_that_nothing_closes_is_found_at_once_in_the_longest_file() -> None:
    with pytest.raises(UnclearError, match="line 1"):
        variables_of("A='" + "\n" * 65_000, {})


def test_a_name_alone_has_its_value_of_the_environment_or_is_left_out() -> None:
    text = "A\nexport B  # c=d\nUNSET\n"
    assert variables_of(text, {"A": "$1 #2", "B": "", "C": "3"}) == {"A": "$1 #2", "B": ""}
