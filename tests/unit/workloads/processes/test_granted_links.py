"""How a process finds what it is given: links in a directory that earlier runs had for themselves."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from swarmlet.workloads.processes.granted_links import OccupiedError, furnish, set_owner
from swarmlet.workloads.resources.grants import HostPath


@pytest.fixture
def own(tmp_path: Path) -> Path:
    (tmp_path / "own").mkdir()
    (tmp_path / "volume").mkdir()
    return tmp_path / "own"


def placed(own: Path, target: str) -> None:
    furnish(str(own), [HostPath(str(own.parent / "volume"), target, writable=True)], None)


def test_a_link_leads_there_and_takes_the_place_of_what_holds_nothing(own: Path) -> None:
    placed(own, "deep/data")
    assert (own / "deep" / "data").resolve() == own.parent / "volume"
    placed(own, "deep/data")
    (own / "old").symlink_to("/etc")
    (own / "empty").mkdir()
    for name in ("old", "empty"):
        placed(own, name)
        assert (own / name).resolve() == own.parent / "volume"


def test_nothing_of_the_replicas_own_is_lost_or_followed(own: Path) -> None:
    (own / "data").mkdir()
    (own / "data" / "file").touch()
    (own / "elsewhere").symlink_to(own.parent / "volume")
    for target in ("data", "elsewhere/data", "data/file/deep"):
        with pytest.raises(OccupiedError):
            placed(own, target)
    assert (own / "data" / "file").exists()
    assert not [*(own.parent / "volume").iterdir()]


@pytest.mark.skipif(os.geteuid() != 0, reason="giving files to another user needs root")
def test_the_next_user_owns_what_the_last_one_did_and_nothing_else(own: Path) -> None:
    volume = own.parent / "volume"
    (volume / "deep").mkdir()
    (volume / "deep" / "file").touch()
    (volume / "roots").touch()
    (volume / "link").symlink_to("/etc/passwd")
    for path in (volume, volume / "deep", volume / "deep" / "file", volume / "link"):
        os.chown(path, 47001, 47001, follow_symlinks=False)
    set_owner(str(volume), 47002)
    owners = {path.name: path.lstat().st_uid for path in (volume, *volume.rglob("*"))}
    assert owners == {"volume": 47002, "deep": 47002, "file": 47002, "link": 47002, "roots": 0}
    assert Path("/etc/passwd").stat().st_uid == 0
