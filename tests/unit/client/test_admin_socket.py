"""The command line says nothing to a socket that another user put where the coordinator's would be."""

from __future__ import annotations

import os
import random
import shutil
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.client.transport import Transport
from swarmlet.errors import SwarmletError
from swarmlet.model import coordinator_paths
from swarmlet.model.views import ClusterView


@pytest.fixture
def short() -> Iterator[Path]:
    """The short directory of a user that does not exist, made by another one that is not root."""
    made = Path(coordinator_paths.short_directory(random.randrange(10**9, 2 * 10**9)))
    made.mkdir(mode=0o700)
    if os.geteuid() == 0:
        os.chown(made, 12345, -1)
    yield made
    shutil.rmtree(made)


def test_a_socket_in_another_users_directory_hears_nothing(short: Path) -> None:
    path = short / "0123456789abcdef.sock"
    with socket.socket(socket.AF_UNIX) as impostor:
        impostor.bind(str(path))
        impostor.listen()
        impostor.settimeout(0)
        with pytest.raises(SwarmletError, match="belongs to another user") as refused:
            Transport(str(path), timeout_s=0.2).get(ClusterView, "/v1/cluster")
        assert refused.value.code == "SWL-700"
        with pytest.raises(BlockingIOError):
            impostor.accept()


@pytest.mark.parametrize(("mode", "heard"), [(0o700, True), (0o755, False), (0o770, False)])
def test_a_directory_that_others_may_enter_is_not_trusted(
    short: Path, monkeypatch: pytest.MonkeyPatch, mode: int, heard: bool
) -> None:
    monkeypatch.setattr(coordinator_paths, "short_owner", lambda _directory: short.stat().st_uid)
    short.chmod(mode)
    with pytest.raises(SwarmletError) as refused:
        Transport(str(short / "x.sock")).get(ClusterView, "/v1/cluster")
    assert ("does not exist" in str(refused.value)) is heard


@pytest.mark.parametrize(
    ("directory", "owner"),
    [
        ("/tmp/stratoswarm-1000", 1000),
        ("/run/stratoswarm", 0),
        ("/tmp/stratoswarm-0", None),
        ("/srv/home-5", None),
        ("", None),
    ],
)
def test_a_short_directory_tells_whose_it_is(directory: str, owner: int | None) -> None:
    assert coordinator_paths.short_owner(directory) == owner
