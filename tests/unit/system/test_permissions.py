"""Directories that do not keep a secret are found by trying, before anything depends on them."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from swarmlet.agent.host import datadir
from swarmlet.cli.render import Renderer
from swarmlet.cli.server.join_group import enter
from swarmlet.client import context_files
from swarmlet.clock import SystemClock
from swarmlet.config.cluster_settings import ClusterConfig
from swarmlet.coordinator.authority.bootstrap import init_cluster
from swarmlet.errors import SwarmletError
from swarmlet.identity.store import Vault
from swarmlet.system.permissions import lost, unfit, what_is_lost


@pytest.mark.parametrize(
    ("mode", "owner", "user", "why"),
    [
        (0o600, 0, 0, None),
        (0o400, 1000, 1000, None),
        (0o777, 0, 0, "every file has the permissions 0777, so that others can read it"),
        (0o640, 7, 7, "every file has the permissions 0640, so that others can read it"),
        (0o600, 65534, 0, "files that user 0 creates are owned by user 65534 (root_squash)"),
        (0o600, 1000, 1001, "files that user 1001 creates are owned by user 1000"),
    ],
)
def test_what_a_file_lost_is_told(mode: int, owner: int, user: int, why: str | None) -> None:
    assert what_is_lost(mode, owner, user) == why


def test_an_ordinary_directory_keeps_a_secret_and_nothing_of_the_trial(tmp_path: Path) -> None:
    assert unfit(str(tmp_path)) is None
    assert unfit(f"{tmp_path}/gone") is None
    assert list(tmp_path.iterdir()) == []


def test_the_refusal_names_the_file_system(tmp_path: Path) -> None:
    file = tmp_path / "file"
    file.touch()
    file.chmod(0o644)
    refusal = lost(str(file))
    assert refusal is not None
    assert (refusal.code, refusal.fields["path"]) == ("SWL-315", str(tmp_path))
    assert refusal.fields["system"] != "a file system"


#: Options of bindfs, by which a directory behaves as one on such a file system does.
PLACES = {
    "exFAT": ("--perms=a+rwX", "--chmod-ignore", "--chown-ignore"),
    "NFS with root squashed": ("--force-user=65534", "--chown-ignore"),
}


@pytest.fixture(params=PLACES)
def place(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Path]:
    """A directory on a file system that keeps no secret."""
    if os.geteuid() != 0 or shutil.which("bindfs") is None:
        pytest.skip("needs root and bindfs (apt-get install bindfs)")
    below, path = tmp_path / "below", tmp_path / "mounted"
    below.mkdir()
    path.mkdir()
    mounted = subprocess.run(
        ["bindfs", *PLACES[request.param], str(below), str(path)], capture_output=True, text=True, check=False
    )
    if mounted.returncode != 0:
        pytest.skip(f"no file system can be mounted here: {mounted.stderr.strip()}")
    yield path
    subprocess.run(["umount", "--lazy", str(path)], check=True)


USES: dict[str, Callable[[Path], object]] = {
    "a join": lambda path: datadir.check_writable(str(path)),
    "a new cluster": lambda path: init_cluster(path / "cluster", "test", SystemClock()),
    "a further coordinator": lambda path: enter(
        "unread", ClusterConfig(data_dir=str(path / "cluster")), Renderer()
    ),
    "an identity that was carried there": lambda path: Vault(str(path)).load(),
}


@pytest.mark.parametrize("use", USES)
def test_a_place_that_keeps_no_secret_is_refused_by_name_and_nothing_is_left_there(
    place: Path, use: str
) -> None:
    if use == "an identity that was carried there":
        (place / "identity").mkdir()
        (place / "identity" / "a").write_bytes(b"x" * 100)
    before = sorted(place.rglob("[!c]*"))
    with pytest.raises(SwarmletError) as caught:
        USES[use](place)
    assert caught.value.code == "SWL-315"
    assert "fuse" in caught.value.fields["system"]
    assert sorted(place.rglob("[!c]*")) == before


def test_a_login_notices_such_a_place_before_it_uses_its_invitation(
    place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(place))
    with pytest.raises(SwarmletError, match="fuse"), context_files.drafted("", "token"):
        pytest.fail("the invitation would be sent now")


@pytest.mark.skipif(os.geteuid() != 0, reason="mounting needs root")
def test_a_login_notices_a_disk_that_takes_only_a_part_before_it_uses_its_invitation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8k", "none", tmp_path], check=False).returncode:
        pytest.skip("no file system can be mounted here")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    try:
        with pytest.raises(SwarmletError, match="no space"), context_files.drafted("authority", "token"):
            pytest.fail("the invitation would be sent now")
    finally:
        subprocess.run(["umount", tmp_path], check=True)
