"""A terminal gets the colours of a workload's output, and no other code."""

from __future__ import annotations

import re
import sys

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.cli.admin.workloads.logs import add_logs, logs
from swarmlet.cli.parser import Parser
from swarmlet.cli.render import Renderer
from swarmlet.errors import error
from swarmlet.model.escapes import ColoursOnly
from swarmlet.model.log_lines import Line, LineKind, encode
from tests.fakes.api import FakeApi


@pytest.mark.parametrize(
    ("written", "shown"),
    [
        (b"\x1b[1;38:5:9mred\x1b(B\x1b[m\tgr\xc3\xbcn\r\n", b"\x1b[1;38:5:9mred\x1b[m\tgr\xc3\xbcn\r\n"),
        (b"a\x1b]0;title\x07b\x1b]52;c;eA==\x1b\\c", b"abc"),
        (b"a\x1b[2J\x1b[6n\x1b[?1049h\x1b[>4;2m\x1bc\x1bP$q\x1b\\\x07\x0eb", b"ab"),
        (b"\xc2\x9b2J \x9b2J", "2J \ufffd2J".encode()),
        (b"\x1b[8ma\x1b[1;08;38;5;8;48;2;8;8;8;8mb", b"\x1b[28ma\x1b[1;28;38;5;8;48;2;8;8;8;28mb"),
        (b"\x1b]0;never ends\nnext", b"0;never ends\nnext"),
    ],
)
def test_colours_stay_and_other_codes_go(written: bytes, shown: bytes) -> None:
    assert ColoursOnly().feed(written) == shown


@given(st.lists(st.lists(st.sampled_from(b"\x1b\x1b[]3;m\x07J\xc2\x9b\\\n"), max_size=6).map(bytes)))
def test_no_way_to_cut_the_output_lets_a_code_through(parts: list[bytes]) -> None:
    text = b"".join(map(ColoursOnly().feed, parts)).decode()
    assert not re.search(r"[\x1b\x07\x80-\x9f]", re.sub(r"\x1b\[[0-9;]*m", "", text))


@pytest.mark.parametrize(("is_terminal", "shown"), [(True, b"\x1b[31m"), (False, b"\x1b[31m\x1b[2J\xff")])
def test_only_a_terminal_gets_less(capsysbinary, monkeypatch, is_terminal: bool, shown: bytes) -> None:
    monkeypatch.setattr(sys.stdout, "isatty", lambda: is_terminal)
    render = Renderer()
    for part in (b"\x1b[3", b"1m\x1b", b"[2J" if is_terminal else b"[2J\xff"):
        render.output(part)
    assert capsysbinary.readouterr().out == shown
    render.end_output()
    assert capsysbinary.readouterr().out == (b"\x1b[0m" if is_terminal else b"")


@pytest.mark.parametrize("words", [["--previous"], [], ["--timestamps"]])
def test_logs_writes_nothing_past_the_filter(capsysbinary, monkeypatch, words: list[str]) -> None:
    class Cluster(FakeApi):
        def get(self, *_: object, **__: str) -> None:
            raise error("SWL-504", name="web")

        def stream(self, path: str, **_: str) -> list[bytes]:
            text = b"\x1b]0;title\x07\x1b[31mred"
            return [text if path.endswith("/logs") else encode(Line("0.1", 1, LineKind.OUT, text))]

    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    parser = Parser(prog="stratoswarm logs")
    add_logs(parser)
    logs(parser.parse_args(["web", *words]), Cluster(), Renderer(color=False))
    shown = capsysbinary.readouterr().out
    assert (b"\x1b[31mred" in shown, b"title" in shown) == (True, False)
