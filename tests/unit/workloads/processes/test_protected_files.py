"""Data directories of coordinators and agents are known for what they are, whatever they are called."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from swarmlet.workloads.processes import protected_files


def make(place: Path, *files: str) -> Path:
    for name in files:
        file = place / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
    return place


def test_coordinators_and_agents_are_found_by_what_is_in_them(tmp_path: Path) -> None:
    coordinator = make(tmp_path / "a" / "b" / "my cluster", "cluster.db", "node/identity/a")
    agents = [make(tmp_path / "a" / name, f"identity/{slot}") for name, slot in (("x", "a"), ("y", "b"))]
    make(tmp_path / "sdk" / "identity", "login.py")
    (tmp_path / "link").symlink_to(coordinator)
    assert set(protected_files.found_in(str(tmp_path))) == {str(one) for one in (coordinator, *agents)}
    assert list(protected_files.found_in(str(coordinator))) == [str(coordinator)]
    assert list(protected_files.found_in(str(tmp_path / "none"))) == []


def test_what_belongs_to_a_user_is_found_too_when_asked_for(tmp_path: Path) -> None:
    make(tmp_path, "mine/deep/file", "file")
    assert set(protected_files.found_in(str(tmp_path), os.geteuid())) == {
        f"{tmp_path}/mine",
        f"{tmp_path}/file",
    }
    assert list(protected_files.found_in(str(tmp_path), os.geteuid() + 1)) == []


def test_the_coordinator_around_the_data_directory_and_the_usual_ones_are_known(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    usual, above = tmp_path / "usual", tmp_path / "c"
    monkeypatch.setattr(protected_files, "USUAL", (str(usual), "~nobody-of-this-name/x"))
    data = str(make(above / "node", "journal/a"))
    usual.mkdir()
    assert set(protected_files.known(data, None)) == {data}, "a directory of that name may be anybody's"
    make(usual, "cluster.db")
    make(above, "cluster.db")
    assert set(protected_files.known(data, None)) == {data, str(usual), str(above)}


def test_only_files_that_are_there_are_hidden(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "file").touch()
    found = protected_files.files_of([str(tmp_path / name) for name in ("pipe", "file", "none")] + ["-"])
    assert found == (str(tmp_path / "file"),)
