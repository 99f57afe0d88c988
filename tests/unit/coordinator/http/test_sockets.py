"""The coordinator's directory holds keys and the admin socket: others are kept out of it."""

from __future__ import annotations

import stat
from pathlib import Path

import pytest

from swarmlet.coordinator.http import sockets


@pytest.mark.parametrize("mode", [0o777, 0o755, 0o750])
def test_a_directory_that_others_may_enter_is_closed_and_that_is_said(tmp_path: Path, mode: int) -> None:
    tmp_path.chmod(mode)
    _, notes = sockets.prepare(tmp_path)
    assert stat.S_IMODE(tmp_path.stat().st_mode) == 0o700
    assert [*map(str, notes)] == [
        f"other users could access {tmp_path} (mode {mode:04o}); now only its owner can"
    ]


def test_a_private_directory_is_left_alone(tmp_path: Path) -> None:
    tmp_path.chmod(0o700)
    assert sockets.prepare(tmp_path) == (str(tmp_path / "admin.sock"), [])


def test_a_directory_that_cannot_be_closed_is_used_and_that_is_said(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(_path: Path, _mode: int) -> None:
        raise PermissionError(1, "Operation not permitted")

    tmp_path.chmod(0o755)
    monkeypatch.setattr(Path, "chmod", refuse)
    _, (note,) = sockets.prepare(tmp_path)
    assert "chmod 700" in str(note)
