"""Who started a cluster with ``sudo`` and asks without it, or the reverse, is not told to start another."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from swarmlet.cli.server import other_clusters
from swarmlet.errors import error

AWAY = error("SWL-700", path="/s", detail="the socket does not exist")


def test_a_cluster_of_root_is_reached_with_sudo(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "access", lambda _path, _mode: False)
    assert other_clusters.of_root(str(tmp_path)).startswith("run the same command with sudo")
    assert other_clusters.of_root(str(tmp_path / "none")) == ""


def test_a_cluster_of_the_caller_is_reached_without_sudo(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os.path, "expanduser", lambda _path: str(tmp_path))
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setenv("SUDO_USER", "ada")
    assert other_clusters.with_others(AWAY).next.startswith(
        "to use a cluster on another machine, run  stratoswarm login INVITATION;  or  stratoswarm up"
    )
    directory = tmp_path / ".local" / "state" / "stratoswarm"
    directory.mkdir(parents=True)
    (directory / "cluster.db").touch()
    told = other_clusters.with_others(AWAY).next
    assert told == f"run the same command without sudo, because there is a cluster in {directory}"
    assert AWAY.next.startswith("stratoswarm up")
