"""What people save and set is read as they meant it; what has two meanings is told."""

from __future__ import annotations

import contextlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.config.text_decoding import MOST_BYTES, UnclearError, text_of, trimmed, value_of

TEXT = "name = käthe\nnext\n"
NO_BREAK, NO_WIDTH, MARK = "\u00a0", "\u200b", "\ufeff"


@pytest.mark.parametrize(
    ("saved_by", "data"),
    [
        ("most editors", TEXT.encode()),
        ("Notepad", TEXT.replace("\n", "\r\n").encode("utf-8-sig")),
        ("Notepad as Unicode", b"\xff\xfe" + TEXT.replace("\n", "\r\n").encode("utf-16-le")),
        ("big-endian machines", b"\xfe\xff" + TEXT.encode("utf-16-be")),
        ("programs that leave the mark out", TEXT.encode("utf-16-le")),
        ("an old Macintosh", TEXT.replace("\n", "\r").encode()),
    ],
)
def test_one_text_is_the_same_however_it_was_saved(saved_by: str, data: bytes) -> None:
    assert text_of(data) == TEXT, saved_by


def test_an_encoding_that_cannot_be_told_is_named_with_its_line() -> None:
    with pytest.raises(UnclearError, match=r"is not UTF-8 text: line 2 .* Latin-1; save the file as UTF-8"):
        text_of("a = 1\nb = 'käthe'\n".encode("latin-1"))


def test_a_file_that_nobody_wrote_by_hand_is_not_read() -> None:
    assert text_of(b"x" * MOST_BYTES)
    with pytest.raises(UnclearError, match="is larger than 65536 bytes"):
        text_of(b"x" * (MOST_BYTES + 1))


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("/data", "/data"),
        ("  /data \r\n", "/data"),
        (f"{MARK}{NO_BREAK}/data{NO_WIDTH}", "/data"),
        ('"/data"', "/data"),
        ("'/data'", "/data"),
        ("\u201c/data\u201d", "/data"),
        ("\u201e/data\u201c", "/data"),
        ("\u2018/data\u2019", "/data"),
        ('" /data "', "/data"),
        ('"/srv/my disk"', "/srv/my disk"),
        ("/srv/Bob's disk", "/srv/Bob's disk"),
        ('"/srv/Bob\'s disk"', "/srv/Bob's disk"),
        ("\"'/data'\"", "'/data'"),
        ('""', ""),
        ("", ""),
    ],
)
def test_what_surrounds_a_value_is_no_part_of_it(written: str, meant: str) -> None:
    assert value_of(written) == value_of(written, may_comment=True) == meant


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("debug # loud", "debug"),
        ("debug\t#", "debug"),
        ("# nothing", ""),
        ('"a # b" # c', "a # b"),
        ("a#b", "a#b"),
    ],
)
def test_a_comment_ends_a_variable_where_there_may_be_one(written: str, meant: str) -> None:
    assert value_of(written, may_comment=True) == meant


@pytest.mark.parametrize(
    ("written", "cause"),
    [
        ('"/data', "has no closing quotation mark"),
        ("\"/data'", "has no closing quotation mark"),
        ('"', "has no closing quotation mark"),
        ('/data"', "has no opening quotation mark"),
        ('"/data"/sub', "has text after its closing quotation mark"),
        ('"/a","/b"', "has text after its closing quotation mark"),
    ],
)
def test_a_quotation_mark_without_its_partner_is_told(written: str, cause: str) -> None:
    with pytest.raises(UnclearError, match=cause):
        value_of(written)


@given(st.text() | st.text("\"'# \u201ca"), st.booleans())
def test_no_text_fails_in_another_way_and_no_value_has_blanks_around_it(text: str, may_comment: bool) -> None:
    with contextlib.suppress(UnclearError):
        value = value_of(text, may_comment=may_comment)
        assert value == trimmed(value)
        assert value in text


@given(st.binary(max_size=100) | st.binary(max_size=9).map(lambda tail: b"\xff\xfe" + tail))
def test_no_bytes_fail_in_another_way(data: bytes) -> None:
    with contextlib.suppress(UnclearError):
        assert "\r" not in text_of(data)
