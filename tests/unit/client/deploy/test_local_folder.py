"""What the reader of Compose files hears of the paths of this machine."""

from __future__ import annotations

import os
import socket
from pathlib import Path

import pytest

from swarmlet.client.deploy.cluster_facts import ClusterFacts
from swarmlet.client.deploy.local_folder import LocalFolder
from swarmlet.manifests.compose.storage.known_paths import KnownPaths
from swarmlet.manifests.compose.storage.mounts import LentPath
from swarmlet.manifests.files import PathKind
from swarmlet.manifests.options import LoadOptions
from swarmlet.model.folder_list import FolderList, FolderView
from tests.fakes.api import FakeApi


class Cluster(FakeApi):
    """A coordinator that knows of lent folders."""

    def get(self, kind: type, path: str, **_: str) -> object:
        if path != "/v1/folders":
            return kind(items=())
        films = FolderView(name="films", path="/srv/films", read_only=True, nodes=("a",))
        writable = FolderView(name="movies", path="/srv/films", read_only=False, nodes=("b",))
        return FolderList(items=(films, writable))


@pytest.fixture
def paths(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> KnownPaths:
    monkeypatch.setenv("HOME", "/home/ana")
    (tmp_path / "conf").mkdir()
    return KnownPaths(LocalFolder(str(tmp_path)), ClusterFacts(Cluster()), LoadOptions(use_shared=True))


def test_a_path_is_a_file_a_folder_or_nothing(paths: KnownPaths, tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    (tmp_path / "gone").symlink_to("nowhere")
    assert paths.kind("./conf") is PathKind.EMPTY
    (tmp_path / "conf" / "a").touch()
    kinds = [paths.kind(path) for path in ("./conf", "./file", "./gone", "./none")]
    assert kinds == [PathKind.FOLDER, PathKind.FILE, PathKind.FILE, PathKind.MISSING]


def test_a_folder_that_is_too_large_is_refused_before_it_is_read(paths: KnownPaths, tmp_path: Path) -> None:
    assert not paths.trouble("./conf")
    with (tmp_path / "conf" / "film").open("wb") as film:
        os.truncate(film.fileno(), 2_000_000_000)
    told = paths.trouble("./conf")
    assert told.startswith("./conf is 2.0 GB, but at most 1.0 GB can be copied to nodes")
    assert f"swarmlet share {tmp_path}/conf" in told


def test_a_socket_in_a_folder_is_named_with_what_to_do(paths: KnownPaths, tmp_path: Path) -> None:
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(tmp_path / "conf" / "s"))
    assert paths.trouble("./conf").endswith(
        "/conf/s is a socket, not a file or a folder: remove it from the folder"
    )


def test_a_lent_folder_is_found_by_its_path(
    paths: KnownPaths, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert paths.whole("~/papers") == "/home/ana/papers"
    monkeypatch.chdir(tmp_path.parent)
    assert paths.whole("./conf") == f"{tmp_path.name}/conf"
    assert paths.lent("tv", "/srv/films") == LentPath("movies", path="/srv/films")
    assert paths.lent("tv", "/srv") is None


def test_what_a_copy_of_a_folder_lacks_is_named_unless_it_is_a_cache(
    paths: KnownPaths, tmp_path: Path
) -> None:
    for name in (".git/.hg", "pages/.git", "__pycache__"):
        (tmp_path / "conf" / name).mkdir(parents=True)
    assert paths.left_out("./conf") == [".git", "pages/.git"]
