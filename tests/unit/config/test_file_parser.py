"""A configuration file is read as people save it, or says which line is wrong and why."""

from __future__ import annotations

import contextlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.config.file_parser import read_table
from swarmlet.config.text_decoding import UnclearError

PI = {"node_name": "pi-1", "log_level": "debug"}


@pytest.mark.parametrize(
    "data",
    [
        b'\xef\xbb\xbfnode_name = "pi-1"\r\nlog_level = "debug"\r\n',
        'node_name = "pi-1"\r\nlog_level = "debug"'.encode("utf-16"),
        "node_name = \u201cpi-1\u201d  # the one in the garden\nlog_level = \u201cdebug\u201d\n".encode(),
        "\u00a0node_name\u00a0=\u00a0'pi-1'\nlog_level = 'debug'\u200b\n".encode(),
        'node_name = "pi-1\u201d\nlog_level = "debug"\n'.encode(),
        b'```toml\nnode_name = "pi-1"\nlog_level = "debug"\n```\n',
    ],
)
def test_marks_encodings_and_bent_quotation_marks_change_nothing(data: bytes) -> None:
    assert read_table(data) == PI


def test_what_is_no_fault_is_left_as_it_is() -> None:
    text = 'a = "\u201cquoted\u201d"\nb = """\n c\u00a0= \u201cd\u201d\n"""\n'
    assert read_table(text.encode()) == {"a": "\u201cquoted\u201d", "b": " c\u00a0= \u201cd\u201d\n"}


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("\nnode_name = pi-1 # x\n", r'line 2.*a string needs quotation marks: node_name = "pi-1"'),
        ('\nnode_name = "pi-1\n', r"line 2.*that line is missing a closing quotation mark"),
        ("readable_dirs = [\u201c/srv\u201d]\n", r'line 1.*typographic quotation marks: use "'),
        ("log_level: debug\n", r"line 1.*with an equals sign"),
        ("export log_level=debug\n", r"line 1.*remove export"),
        ('{"log_level": "debug"}\n', r"line 1.*this looks like JSON"),
        ("api_port = 80 // the shed\n", r"line 1.*a comment begins with #"),
        ("; the shed\n", r"line 1.*a comment begins with #"),
        ("api_port = 80;\n", r"line 1.*remove the text after the value"),
        ('data_dir = "C:\\Users"\n', r"line 1.*put '...' around the value"),
        ("api_port = 80\napi_port = 81\n", r"line 2.*that name is set twice"),
        ("a = " + "[" * 30000, "is nested too deeply"),
        ("a = \u201cx\u201d\nb = " + "[" * 30000, "is nested too deeply"),
    ],
)
def test_what_is_no_table_names_the_line_and_the_cause(text: str, cause: str) -> None:
    with pytest.raises(UnclearError, match=cause):
        read_table(text.encode())


def test_t11_a_token_without_quotation_marks_is_not_repeated() -> None:
    with pytest.raises(UnclearError, match="not shown") as caught:
        read_table(b"auth_token_file = swarm_join_" + b"A" * 300)
    assert "A" * 40 not in str(caught.value)


@given(st.binary(max_size=200) | st.text('a=#"\u201c\u00a0\n[').map(str.encode))
def test_no_bytes_make_reading_a_table_fail_in_another_way(data: bytes) -> None:
    with contextlib.suppress(UnclearError):
        read_table(data)
