"""Which files of a project go to the nodes, and which files a node may write here."""

from __future__ import annotations

import os
import stat
import subprocess
from pathlib import Path
from types import ModuleType

import pytest

from swarmlet.client.environment import project_listing
from swarmlet.client.environment.places import Places, ProjectPaths, find_places
from swarmlet.client.functions.outputs import Outputs
from swarmlet.client.functions.worker.module_state import checksums
from swarmlet.errors import SwarmletError
from tests.unit.client.functions.test_environment import write

PRIVATE = (".env", ".ssh/id", "api.key", "data/raw.csv", "shop/table.csv", "shop/.token")
PUBLIC = (".gitignore", ".tracked", "forced.key", "new.txt", "shop/__init__.py")


def git(folder: Path, *words: str) -> None:
    subprocess.run(["git", *words], cwd=folder, check=True, capture_output=True)


@pytest.fixture
def shop(tmp_path: Path, monkeypatch) -> Path:
    write(tmp_path, dict.fromkeys((*PRIVATE, *PUBLIC, "shop/_version.py", "data/.zarray"), "1"))
    write(tmp_path, {".gitignore": "*.key\n*.csv\n/data/\n_version.py\n"})
    git(tmp_path, "init")
    git(tmp_path, "add", "--force", ".gitignore", ".tracked", "forced.key")
    monkeypatch.chdir(tmp_path)
    return tmp_path


def list_sent(*named: str, modules: dict | None = None, outputs: tuple[str, ...] = ()) -> set[str]:
    entries = project_listing.list_project(find_places(None, named, outputs), modules or {}, ()).entries
    return {os.path.relpath(path) for path, one in entries.items() if not stat.S_ISDIR(one.mode)}


@pytest.mark.parametrize(
    ("named", "more"),
    [([], []), (["."], []), ([".env"], [".env"]), (["data"], ["data/.zarray", "data/raw.csv"])],
)
def test_ignored_and_untracked_hidden_files_travel_only_if_they_are_named(shop: Path, named, more) -> None:
    (shop / "to-key").symlink_to("api.key")
    (shop / "to-system").symlink_to("/etc/passwd")
    assert list_sent(*named) == {*PUBLIC, *more}


def test_an_imported_package_brings_of_its_ignored_files_only_the_imported_modules(shop: Path) -> None:
    modules = {"shop": [shop / "shop"]}
    assert list_sent(modules=modules) == {*PUBLIC}
    (shop / "shop/__init__.py").write_text("from ._version import NUMBER")
    assert list_sent(modules=modules) == {*PUBLIC, "shop/_version.py"}


def test_a_value_that_an_instance_takes_from_its_class_is_compared() -> None:
    module = ModuleType("config")
    exec("class Config:\n    rate = 1\nsettings = Config()", vars(module))  # noqa: S102 - a module of this test
    before = checksums(module)
    module.settings.rate = 5
    assert before["config.settings.rate"] != checksums(module)["config.settings.rate"]


def test_without_git_the_current_folder_comes_without_hidden_files(tmp_path: Path, monkeypatch) -> None:
    write(tmp_path, dict.fromkeys((".env", "a/b", "venv/pyvenv.cfg", "out/old"), ""))
    monkeypatch.chdir(tmp_path)
    assert (list_sent(), list_sent(".", outputs=("out",))) == (set(), {"a/b"})


def test_a_repository_inside_the_project_follows_its_own_rules(shop: Path) -> None:
    write(shop, {"vendor/.gitignore": "secret\n", "vendor/secret": "", "vendor/code.py": ""})
    git(shop / "vendor", "init")
    assert list_sent() == {*PUBLIC, "vendor/code.py"}


def test_a_large_project_is_refused_with_a_way_that_works(shop: Path) -> None:
    write(shop, {"film.mp4": ""})
    git(shop, "add", "film.mp4")
    os.truncate("film.mp4", project_listing.MOST_BYTES + 1)
    with pytest.raises(SwarmletError, match=r"the largest files are \S+/film.mp4 \(200 MB\)") as refusal:
        list_sent()
    assert "swarmlet-ignore" in refusal.value.next
    assert "film.mp4" in list_sent("film.mp4")
    write(shop, {".gitattributes": "*.mp4 swarmlet-ignore\n"})
    assert list_sent() == {*PUBLIC}


@pytest.mark.parametrize(
    "name", ["main.py", "out/../main.py", "out/link/x", "out/.git/config", "out", "out2/x"]
)
def test_a_node_can_write_only_into_the_outputs(tmp_path: Path, name: str) -> None:
    (tmp_path / "out").mkdir()
    (tmp_path / "out/link").symlink_to(tmp_path)
    refusal = Outputs([f"{tmp_path}/out"]).write([f"={tmp_path}/{name}".encode(), b"1"], "a call", "pi")
    assert "is no path that a node may write" in refusal.what
    assert (os.listdir(tmp_path), os.listdir(tmp_path / "out")) == (["out"], ["link"])  # noqa: PTH208


def test_a_node_cannot_append_through_a_link_that_leaves_the_outputs(tmp_path: Path) -> None:
    write(tmp_path, {"main.py": "own", "out/log": "1"})
    (tmp_path / "out/link").symlink_to("../main.py")
    outputs = Outputs([f"{tmp_path}/out"])
    assert outputs.write([f"+{tmp_path}/out/log".encode(), b"2"], "a call", "pi") is None
    refusal = outputs.write([f"+{tmp_path}/out/link".encode(), b"2"], "a call", "pi")
    assert "is no path that a node may write" in refusal.what
    assert [(tmp_path / name).read_text() for name in ("main.py", "out/log")] == ["own", "12"]


@pytest.mark.parametrize(
    ("start", "text", "is_path"),
    [
        ("/home/ana/shop", "/home/ana/shop/data/*.csv", True),
        ("/home/ana/shop", "/home/ana/", True),
        ("/home/ana/shop", "/home/ana/shopping", False),
        ("/home/ana/shop", "/tmp", False),
        ("/home/ana/shop", "/", False),
        ("/etc", "/etc/passwd", True),
        ("/etc", "/etc/login-page", False),
    ],
)
def test_only_paths_into_the_project_are_translated(start: str, text: str, is_path: bool) -> None:
    assert ProjectPaths(Places(start)).has(text) == is_path
