"""A command in one text gives the words that the library gives."""

from __future__ import annotations

import shlex

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swarmlet.manifests.shell_words import MOST_PIECES, split


@settings(max_examples=500)
@given(st.text("ab \t\n'\"\\#$ä", max_size=14))
def test_any_text_is_split_or_refused_as_by_shlex(command: str) -> None:
    try:
        expected = shlex.split(command)
    except ValueError:
        with pytest.raises(ValueError, match="not closed"):
            split(command)
    else:
        assert split(command) == expected


def test_a_long_word_is_one_piece_and_too_many_pieces_are_refused() -> None:
    assert split(f'sh "{"x" * 10**6}"') == ["sh", "x" * 10**6]
    with pytest.raises(ValueError, match="more than 10,000"):
        split("a " * MOST_PIECES)
