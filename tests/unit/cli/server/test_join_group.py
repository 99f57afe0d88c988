"""A machine that becomes a further coordinator keeps what its invitation was spent for."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from swarmlet.cli import cluster
from swarmlet.cli.admin import login
from swarmlet.model import coordinator_paths
from swarmlet.tokens.access import Invitation, invitation_text


def test_the_token_is_on_the_disk_before_the_invitation_is_sent(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    synced: list[str] = []
    monkeypatch.setattr(
        os, "fsync", lambda handle: synced.append(Path(f"/proc/self/fd/{handle}").readlink().name)
    )
    monkeypatch.setattr(login, "authority_of", lambda _invitation: "")
    monkeypatch.setattr("swarmlet.link.tls.client_context", lambda _authority: None)
    monkeypatch.setattr(login.Api, "change", lambda *_: synced.append("sent"))
    (tmp_path / "data").mkdir()
    invitation = invitation_text(Invitation(("127.0.0.1:1",), bytes(32), bytes(16)))
    login.admitted(invitation, print, tmp_path / "data" / coordinator_paths.JOIN_TOKEN)
    assert synced == ["join.token.new", "data", tmp_path.name, "sent"]


def test_no_cluster_is_founded_in_place_of_a_join_that_was_interrupted(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / coordinator_paths.JOIN_TOKEN).touch()
    assert cluster.main(["cluster", "init", "--data-dir", str(tmp_path)]) == 2
    assert "--join INVITATION" in capsys.readouterr().err
    assert not (tmp_path / coordinator_paths.DATABASE).exists()
