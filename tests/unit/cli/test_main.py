"""What no part of the program expected is still told in a person's words."""

from __future__ import annotations

import io
import sys
from pathlib import Path

import pytest

from swarmlet.cli.main import guarded
from swarmlet.cli.render import Renderer


def test_a_relative_path_in_a_directory_that_was_removed_is_called_that(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    gone = tmp_path / "gone"
    gone.mkdir()
    monkeypatch.chdir(gone)
    gone.rmdir()

    def run() -> int:
        Path("data").resolve()
        return 0

    assert guarded([], run) == 2
    told = capsys.readouterr().err
    assert "SWL-400: the current directory no longer exists" in told
    assert "use an absolute path" in told


@pytest.mark.parametrize(("encoding", "written"), [("ascii", b"B\\xfcro\n"), ("latin-1", b"B\xfcro\n")])
def test_a_name_that_the_terminal_cannot_show_is_no_failure(
    encoding: str, written: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    shown = io.BytesIO()
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(shown, encoding))

    def run() -> int:
        Renderer(color=False).out("Büro")
        return 0

    assert guarded([], run) == 0
    assert shown.getvalue() == written
