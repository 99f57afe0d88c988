"""A folder is the same archive each time, and only what can be brought is."""

from __future__ import annotations

import io
import os
import tarfile
from pathlib import Path

import pytest

from swarmlet.client import folder_archive
from swarmlet.client.uploads import look
from swarmlet.errors import SwarmletError


def folder_at(place: Path) -> Path:
    (place / "bin" / "deep").mkdir(parents=True)
    (place / "bin" / "start.sh").write_text("#!/bin/sh\n")
    (place / "bin" / "start.sh").chmod(0o700)
    (place / "bin" / "deep" / ("x" * 150)).write_bytes(b"y" * 1000)
    (place / "bin-2").write_text("")
    (place / "now").symlink_to("bin/start.sh")
    return place


def packed(folder: Path) -> bytes:
    return b"".join(folder_archive.archive(folder, folder_archive.entries(folder)))


def test_the_same_content_is_the_same_archive_whenever_and_wherever(tmp_path: Path) -> None:
    first = folder_at(tmp_path / "a")
    archive = packed(first)
    second = folder_at(tmp_path / "b")
    os.utime(second / "bin-2", (1, 1))
    (second / "__pycache__").mkdir()
    (second / ".git").mkdir()
    assert packed(second) == archive
    (second / "bin-2").chmod(0o755)
    assert packed(second) != archive


def test_any_tar_reads_it(tmp_path: Path) -> None:
    with tarfile.open(fileobj=io.BytesIO(packed(folder_at(tmp_path / "a")))) as tar:
        found = {one.name: one for one in tar}
    assert list(found) == ["bin", "bin-2", "bin/deep", f"bin/deep/{'x' * 150}", "bin/start.sh", "now"]
    assert found["bin/start.sh"].mode == 0o755
    assert found["now"].linkname == "bin/start.sh"
    assert {(one.uid, one.gid, one.mtime) for one in found.values()} == {(0, 0, 0)}


@pytest.mark.parametrize("leads_to", ["/etc/passwd", "../other", "bin/../../x"])
def test_a_link_to_what_is_not_brought_is_refused(tmp_path: Path, leads_to: str) -> None:
    (tmp_path / "link").symlink_to(leads_to)
    with pytest.raises(SwarmletError, match=r"link is a link to .*, which is not uploaded"):
        folder_archive.entries(tmp_path)


@pytest.mark.parametrize("one", ["pipe", "/dev/zero"])
def test_what_has_no_end_is_refused_before_it_is_read(tmp_path: Path, one: str) -> None:
    os.mkfifo(tmp_path / "pipe")
    with pytest.raises(SwarmletError, match=f"{one} is a (pipe|device|socket), not a file or a folder"):
        look(tmp_path / one, "words")


def test_what_is_neither_file_nor_folder_is_refused(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    with pytest.raises(SwarmletError, match="pipe is a pipe, not a file or a folder"):
        folder_archive.entries(tmp_path)


def test_a_file_that_became_shorter_meanwhile_is_told(tmp_path: Path) -> None:
    (tmp_path / "log").write_bytes(b"12345")
    found = folder_archive.entries(tmp_path)
    (tmp_path / "log").write_bytes(b"1")
    with pytest.raises(SwarmletError, match="was truncated"):
        list(folder_archive.archive(tmp_path, found))
