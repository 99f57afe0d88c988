"""An installation changes only what differs, and leaves nothing after a failure."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.boot.changes import Changes
from swarmlet.errors import SwarmletError


@pytest.fixture(autouse=True)
def _no_sync(monkeypatch):
    monkeypatch.setattr("os.sync", lambda: None)  # it would wait for all writes of the machine


def contents(directory: Path) -> dict[str, object]:
    return {
        str(path.relative_to(directory)): path.readlink()
        if path.is_symlink()
        else path.is_dir() or path.read_text()
        for path in directory.rglob("*")
    }


def change_all(directory: Path, changes: Changes) -> None:
    changes.write(directory / "old", "second")
    changes.write(directory / "link", "a file now")
    changes.link(directory / "new/deep/link", directory / "old")
    changes.delete(directory / "gone")


@pytest.fixture
def directory(tmp_path) -> Path:
    for name in ("old", "gone"):
        (tmp_path / name).write_text("first")
    (tmp_path / "link").symlink_to("gone")
    return tmp_path


def test_a_failure_takes_every_change_back(directory):
    before = contents(directory)

    def install() -> None:
        with Changes() as changes:
            change_all(directory, changes)
            changes.write(directory / "old", "third")
            changes.write(directory / "old/below a file", "")

    with pytest.raises(SwarmletError, match="SWL-333"):
        install()
    assert contents(directory) == before


def test_a_second_run_changes_nothing_and_no_draft_stays(directory):
    counts = []
    for _ in range(2):
        with Changes() as changes:
            change_all(directory, changes)
            counts.append(changes.count)
    assert counts == [6, 0]
    assert set(contents(directory)) == {"old", "link", "new", "new/deep", "new/deep/link"}
