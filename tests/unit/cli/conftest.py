"""Hides the clusters and nodes of this machine from the tests of commands."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.boot import installed


@pytest.fixture(autouse=True)
def _only_own_installations(
    tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Commands give other advice beside a cluster, such as the user's own or that of another test."""
    find, own = installed.find, tmp_path_factory.getbasetemp()
    monkeypatch.setattr(
        installed, "find", lambda name: [one for one in find(name) if Path(one.directory).is_relative_to(own)]
    )
