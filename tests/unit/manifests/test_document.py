"""A file is read as whoever wrote it meant it, and what cannot be read is told with its line."""

from __future__ import annotations

import json
import sys
import time
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.manifests import document
from swarmlet.manifests.document import MOST_BYTES, Fault, FaultyError, Value, read


def plain(value: Value) -> Any:
    """Return a value without its places."""
    if isinstance(value.content, dict):
        return {name: plain(one) for name, one in value.content.items()}
    return [plain(one) for one in value.content] if isinstance(value.content, list) else value.content


def lines(value: Value) -> dict[str, int]:
    inner = value.content.values() if isinstance(value.content, dict) else value.content
    found = {value.path: value.line}
    for one in inner if inner is not None and not isinstance(inner, str) else ():
        found |= lines(one)
    return found


def refused(text: str | bytes, name: str = "") -> tuple[int, str]:
    with pytest.raises(FaultyError) as caught:
        read(text if isinstance(text, bytes) else text.encode(), name)
    return caught.value.fault.line, caught.value.fault.text


YAML = """\
app: shop  # a comment
workloads:
  web:
    env:
      COUNTRY: NO
      VERSION: 1.10
      MODE: 0755
      TIME: 12:30
      DAY: 2024-01-01
      TEXT: "null"
      NOTHING:
    command: [a,
      b]
"""


def test_texts_stay_what_was_written_and_each_has_its_line() -> None:
    root, faults = read(YAML.encode())
    assert not faults
    assert plain(root)["workloads"]["web"]["env"] == {
        "COUNTRY": "NO", "VERSION": "1.10", "MODE": "0755", "TIME": "12:30", "DAY": "2024-01-01",
        "TEXT": "null", "NOTHING": None,
    }  # fmt: skip
    found = lines(root)
    assert (found["workloads.web.env.VERSION"], found["workloads.web.command[1]"]) == (6, 13)


def test_anchors_and_merge_keys_are_filled_in_and_what_stands_there_itself_goes_first() -> None:
    text = "x: &x {a: 1, b: 2}\ny: &y {b: 5, c: 6}\nz:\n  <<: [*x, *y]\n  a: 9\n"
    root, faults = read(text.encode())
    assert not faults
    assert plain(root)["z"] == {"a": "9", "b": "2", "c": "6"}
    assert lines(root)["z.a"] == 5


def test_a_name_that_is_there_twice_is_told_with_both_lines() -> None:
    _, faults = read(b"web:\n  image: a\n  port: 1\n  image: b\n")
    assert faults == [Fault(4, "web.image", "duplicate key, first defined in line 2")]


@pytest.mark.parametrize(
    ("text", "line", "told"),
    [
        ("", 1, "the file is empty"),
        ("  \n\n", 1, "the file is empty"),
        ("# nothing\n", 1, "contains only comments"),
        ("a:\n\tb: 1\n", 2, "a tab"),
        ("a: b: c\n", 1, "two colons"),
        ("a: 1\n b: 2\n", 2, "does not fit the lines above"),
        ("a: 1\n---\nb: 2\n", 2, "several YAML documents"),
        ("a: 1\nb: 'x\nc: 2\n", 2, "a quotation mark is not closed"),
        ("a: 1\nb: [1,\nc: 2\n", 2, "a bracket [ is not closed"),
        ("a: 1\nb: *c\n", 2, "refers to an anchor"),
        ("a: 1\nb: @c\n", 2, "put quotation marks around the string"),
        ("a: 1\nb: x\x07\n", 2, "U+0007"),
        ("a: &a [*a]\n", 1, "nested too deep"),
        ("a: " + "[" * 3000 + "]" * 3000, 1, "nested too deep"),
    ],
)
def test_what_cannot_be_read_is_told_with_its_line_and_what_helps(text: str, line: int, told: str) -> None:
    at, said = refused(text)
    assert at == line
    assert told in said


def test_files_of_windows_are_read() -> None:
    text = "a: ü\r\nb: 2\r\n"
    for data in (text.encode("utf-8-sig"), text.encode("utf-16"), text.encode("utf-16-le")):
        assert plain(read(data)[0]) == {"a": "ü", "b": "2"}
    assert refused("a: 1\nb: ü\n".encode("latin-1"))[0] == 2


def test_what_is_far_too_large_is_refused_at_once() -> None:
    began = time.process_time()
    assert str(MOST_BYTES) in refused(b"a" * (MOST_BYTES + 1))[1]
    levels = [f"l{n}: &l{n} [{', '.join([f'*l{n - 1}'] * 10)}]\n" for n in range(1, 12)]
    assert "aliases" in refused("l0: &l0 [x]\n" + "".join(levels))[1]
    assert time.process_time() - began < 20


JSON = """\
{
\t"app": "shop",
\t"text": "\\ud83d\\ude00 \\\\ud83d \\/",
\t"count": 1.10
}
"""


def test_json_is_read_with_its_tabs_and_escapes() -> None:
    for name in ("shop.json", ""):
        root, _ = read(JSON.encode(), name)
        assert plain(root) == {"app": "shop", "text": "😀 \\ud83d /", "count": "1.10"}
        assert lines(root)["count"] == 4
    # Python 3.13 points at the comma, and older ones at what follows it.
    assert refused('{"a": 1,\n}', "shop.json")[0] == (2 if sys.version_info < (3, 13) else 1)


TOML = """\
# a comment
app = "shop"
[workloads.web]
command = [
  "a",
]
text = '''
[workloads.none]
x = 1
'''
health.http = "/"
env = { A = "1.5", B = 1.10 }
[workloads."my.job"]
tcp = true
"""


def test_toml_has_lines_too() -> None:
    for name in ("shop.toml", ""):
        root, _ = read(TOML.encode(), name)
        web = plain(root)["workloads"]["web"]
        assert web["env"] == {"A": "1.5", "B": "1.10"}
        found = lines(root)
        assert (found["workloads"], found["workloads.web.health.http"]) == (3, 11)
        assert (found["workloads.web.env.B"], found["workloads.my.job.tcp"]) == (12, 14)
    assert refused("a = \n", "x.toml")[0] == 1
    assert refused("[a]\nb = 1\nb = 2\n") == (3, "duplicate key, first defined in line 2")


_JSON = st.recursive(
    st.none() | st.booleans() | st.integers(-(10**6), 10**6) | st.text(max_size=8),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=5), inner, max_size=3),
    max_leaves=12,
)


def as_text(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: as_text(one) for name, one in value.items()}
    if isinstance(value, list):
        return [as_text(one) for one in value]
    return value if value is None or isinstance(value, str) else json.dumps(value)


@given(st.dictionaries(st.text(max_size=5), _JSON, min_size=1, max_size=4))
def test_every_json_object_is_read_as_json_reads_it(value: dict[str, Any]) -> None:
    """Also with characters that YAML knows as escapes only."""
    root, faults = read(json.dumps(value).encode(), "x.json")
    assert not faults
    assert plain(root) == as_text(value)


@given(st.binary(max_size=60) | st.text("a:-[]{}*&!|>'\"#% \n\t1=.,", max_size=60).map(str.encode))
def test_no_file_breaks_the_reader(data: bytes) -> None:
    for name in ("", "x.json", "x.toml", "x.yaml"):
        try:
            root, _ = read(data, name)
        except FaultyError as fault:
            line = fault.fault.line
        else:
            line = root.line
        assert line >= 1


def test_the_slow_reader_says_the_same(monkeypatch: pytest.MonkeyPatch) -> None:
    """Some installations of yaml have no part in C."""
    monkeypatch.setattr(document, "_LOADER", document.yaml.SafeLoader)
    assert plain(read(YAML.encode())[0])["workloads"]["web"]["env"]["COUNTRY"] == "NO"
    test_files_of_windows_are_read()
    for text, told in (
        ("a:\n\tb: 1\n", "a tab"), ("a: b: c\n", "two colons"), ("a: 1\nb: 'x\nc: 2\n", "is not closed"),
        ("a: 1\nb: *c\n", "refers to an anchor"), ("a: 1\n---\nb: 2\n", "several YAML documents"),
        ("a: &a [*a]\n", "nested"), ("a: " + "[" * 1000, "nested too deep"),
    ):  # fmt: skip
        assert told in refused(text)[1], text
