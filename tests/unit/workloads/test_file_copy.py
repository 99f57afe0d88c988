"""Copying into a replica and out of it, by each of the programs that do it there."""

from __future__ import annotations

import io
import os
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from swarmlet.model.workload import Kind
from swarmlet.workloads.file_copy import commands

WAYS = range(2)


def run(path: str, place: Path, way: int, data: bytes | None = None) -> subprocess.CompletedProcess[bytes]:
    command = commands(Kind.PROCESS, path, sys.executable, into=data is not None)[way]
    return subprocess.run(command, input=data or b"", cwd=place, capture_output=True, check=False)


def archive(**files: str) -> bytes:
    """Return an archive; a text that begins with  ->  is a link."""
    made = io.BytesIO()
    with tarfile.open(fileobj=made, mode="w") as out:
        for name, text in files.items():
            one = tarfile.TarInfo(name)
            if text.startswith("->"):
                one.type, one.linkname = tarfile.SYMTYPE, text[2:]
                out.addfile(one)
            else:
                one.size = len(text)
                out.addfile(one, io.BytesIO(text.encode()))
    return made.getvalue()


@pytest.mark.parametrize("way", WAYS)
def test_files_go_into_a_folder_or_get_a_name(tmp_path: Path, way: int) -> None:
    (tmp_path / "there").mkdir()
    done = run("there", tmp_path, way, archive(a="1"))
    assert (done.returncode, done.stdout, done.stderr) == (0, b"folder\n", b"")
    done = run("there/new", tmp_path, way, archive(new="2"))
    assert (done.returncode, done.stdout, done.stderr) == (0, b"name\n", b"")
    assert [(tmp_path / "there" / one).read_text() for one in ("a", "new")] == ["1", "2"]


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("path", ["folder", "folder/", "folder/file"])
def test_what_is_copied_out_has_the_name_that_it_has_there(tmp_path: Path, way: int, path: str) -> None:
    (tmp_path / "folder").mkdir()
    (tmp_path / "folder" / "file").write_text("x" * 100_000)
    done = run(path, tmp_path, way)
    first, _, rest = done.stdout.partition(b"\n")
    assert (done.returncode, first) == (0, b"name" if path.endswith("file") else b"folder")
    with tarfile.open(fileobj=io.BytesIO(rest)) as found:
        assert Path(found.getnames()[0]) == Path(Path(path).name)


@pytest.mark.parametrize("way", WAYS)
def test_a_missing_path_is_named(tmp_path: Path, way: int) -> None:
    for done in (run("nothing", tmp_path, way), run("no/such", tmp_path, way, archive(such="1"))):
        assert done.returncode != 0
        assert done.stdout == b""
        assert b"no" in done.stderr


@pytest.mark.parametrize("way", WAYS)
def test_a_pipe_is_refused_by_its_name(tmp_path: Path, way: int) -> None:
    os.mkfifo(tmp_path / "queue")
    done = run("queue", tmp_path, way)
    assert (done.returncode, done.stdout) == (1, b"")
    assert b"queue is neither a file nor a folder" in done.stderr


@pytest.mark.parametrize("path", ["a b/c", "a b/c/", "./a b/c", "{}/a b/c", "a b/.", "."])
def test_a_container_needs_no_more_than_a_shell_and_tar(tmp_path: Path, path: str) -> None:
    (tmp_path / "bin").mkdir()
    for name in ("sh", "tar"):
        (tmp_path / "bin" / name).symlink_to(str(shutil.which(name)))
    place = tmp_path / "work"
    (place / "a b" / "c").mkdir(parents=True)
    (place / "a b" / "c" / "file").write_text("1")
    for data in (None, archive(new="2")):
        (command,) = commands(Kind.CONTAINER, path.format(place), "", into=data is not None)
        env = {"PATH": str(tmp_path / "bin")}
        done = subprocess.run(
            command, input=data or b"", cwd=place, env=env, capture_output=True, check=False
        )
        assert (done.returncode, done.stderr) == (0, b"")
        assert done.stdout.startswith(b"folder\n")
    assert (place / path.format(place) / "new").read_text() == "2"


def test_nothing_leads_out_of_the_folder(tmp_path: Path) -> None:
    (tmp_path / "in").mkdir()
    done = run("in", tmp_path, 0, archive(**{"../out": "1"}))
    assert (done.returncode, (tmp_path / "out").exists()) == (1, False)
