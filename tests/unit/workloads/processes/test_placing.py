"""Files and archives come into a replica's directory, and never beside it."""

from __future__ import annotations

import errno
import gzip
import io
import os
import tarfile
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.errors import SwarmletError
from swarmlet.model.spec import File
from swarmlet.workloads.processes.initial_files import COPIED_BYTES, place
from swarmlet.workloads.processes.workdirs import WorkDirs

Entry = tuple[str, bytes, str]


def archive(*entries: Entry, size: int | None = None) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name, kind, content in entries:
            info = tarfile.TarInfo(name)
            info.type, info.mode = kind, 0o4777
            if kind == tarfile.REGTYPE:
                info.size = len(content) if size is None else size
                tar.addfile(info, io.BytesIO(content.encode().ljust(info.size, b"\0")))
            else:
                info.linkname = content
                tar.addfile(info)
    return buffer.getvalue()


def a_file(name: str, content: str = "x") -> Entry:
    return name, tarfile.REGTYPE, content


@pytest.fixture
def placed(tmp_path: Path) -> Callable[..., Path]:
    """Unpack an archive into a fresh directory, with single files beside it."""

    def run(data: bytes, path: str = ".", most_bytes: int = 1000, most_files: int = 10, **more: str) -> Path:
        directory = tmp_path / "work"
        directory.mkdir()
        (tmp_path / "data").write_bytes(data)
        file = File(path, "0" * 64, len(data), unpack=True, most_bytes=most_bytes, most_files=most_files)
        files = {file: tmp_path / "data"}
        for name, content in more.items():
            (tmp_path / name).write_text(content)
            files[File(name.replace("__", "/"), "1" * 64, len(content))] = tmp_path / name
        place(files, directory, None)
        return directory

    return run


def test_an_archive_is_unpacked_plain_and_by_gzip(placed: Callable[..., Path], tmp_path: Path) -> None:
    data = archive(
        ("./", tarfile.DIRTYPE, ""), a_file("./bin/run", "go"), ("again", tarfile.LNKTYPE, "bin/run"),
        ("now", tarfile.SYMTYPE, "bin/run"),
    )  # fmt: skip
    directory = placed(data, "app/v1")
    assert (directory / "app" / "v1" / "now").read_text() == "go"
    assert (directory / "app" / "v1" / "again").read_text() == "go"
    assert (directory / "app" / "v1" / "bin" / "run").stat().st_mode & 0o7777 == 0o755
    directory.rename(tmp_path / "first")
    assert (placed(gzip.compress(data)) / "now").read_text() == "go"


@pytest.mark.parametrize("lacking", ["", "sendfile", "posix_fadvise"])
def test_a_file_of_several_parts_is_copied_whole_on_any_file_system(
    placed: Callable[..., Path], monkeypatch: pytest.MonkeyPatch, lacking: str
) -> None:
    def refuse(*_arguments: object) -> None:
        raise OSError(errno.EINVAL, "Invalid argument")

    if lacking:
        monkeypatch.setattr(os, lacking, refuse)
    content = os.urandom(COPIED_BYTES + 3).hex()
    assert (placed(archive(), large=content) / "large").read_text() == content


def test_a_single_file_takes_the_place_of_an_archives(placed: Callable[..., Path]) -> None:
    data = archive(a_file("conf/a", "old"), ("b", tarfile.SYMTYPE, "conf/a"))
    directory = placed(data, conf__a="new", b="mine")
    assert (directory / "conf" / "a").read_text() == "new"
    assert (directory / "b").read_text() == "mine"


@pytest.mark.parametrize(
    ("entries", "why"),
    [
        ([a_file("../up")], "outside the folder"),
        ([a_file("/etc/up")], "outside the folder"),
        ([("a", tarfile.SYMTYPE, "/etc")], "points outside"),
        ([("a", tarfile.SYMTYPE, "b/../../x")], "points outside"),
        ([("d/e", tarfile.SYMTYPE, ".."), ("x", tarfile.SYMTYPE, "d/e/..")], "points outside"),
        ([("a", tarfile.LNKTYPE, "../data")], "outside the folder"),
        ([("a", tarfile.LNKTYPE, "none")], "a file that is not in the archive"),
        ([("null", tarfile.CHRTYPE, "")], "not a file, folder or link"),
        ([("pipe", tarfile.FIFOTYPE, "")], "not a file, folder or link"),
        ([a_file("a"), a_file("a/b")], "a: file exists"),
        ([a_file("x" * 300)], "name too long"),
        ([a_file(str(n)) for n in range(11)], "more than 10 files"),
        ([a_file("a", "x" * 600), a_file("b", "x" * 600)], "more than 1000 bytes"),
    ],
)
def test_what_cannot_be_unpacked_safely_is_refused(
    placed: Callable[..., Path], tmp_path: Path, entries: list[Entry], why: str
) -> None:
    with pytest.raises(SwarmletError, match=why) as refusal:
        placed(archive(*entries))
    assert refusal.value.code == "SWL-523"
    assert {one.name for one in tmp_path.iterdir()} == {"work", "data"}


def endless_name() -> bytes:
    header = tarfile.TarInfo("././@LongLink")
    header.type, header.size = tarfile.GNUTYPE_LONGNAME, 40_000_000
    return header.tobuf() + bytes(header.size)


@pytest.mark.parametrize("data", [archive(a_file("zeros", ""), size=50_000_000), endless_name()])
def test_a_small_archive_of_endless_content_is_refused_early(
    placed: Callable[..., Path], data: bytes
) -> None:
    with pytest.raises(SwarmletError, match=r"too long|larger than its declared size|more than 1000 bytes"):
        placed(gzip.compress(data))


@given(st.binary(max_size=2000), st.integers(0, 3000), st.booleans())
def test_damage_is_refused_and_nothing_else_happens(
    tmp_path_factory: pytest.TempPathFactory, noise: bytes, at: int, packed: bool
) -> None:
    place_of = tmp_path_factory.mktemp("damage")
    data = archive(a_file("a", "b" * 700), ("l", tarfile.SYMTYPE, "a"))
    data = data[:at] + noise + data[at + len(noise) :]
    (place_of / "data").write_bytes(gzip.compress(data)[: -at % 100 or None] if packed else data)
    (place_of / "work").mkdir()
    file = File(".", "0" * 64, 1, unpack=True, most_bytes=1000, most_files=10)
    with suppress(SwarmletError):
        place({file: place_of / "data"}, place_of / "work", None)
    assert {one.name for one in place_of.iterdir()} == {"work", "data"}


def test_a_directory_that_could_not_be_filled_is_gone_and_tried_anew(tmp_path: Path) -> None:
    work = WorkDirs(str(tmp_path / "work"))
    (tmp_path / "data").write_bytes(b"no archive")
    file = File(".", "0" * 64, 1, unpack=True)
    for _ in range(2):
        with pytest.raises(SwarmletError, match="not a tar archive"):
            work.make("w.0.1", {file: tmp_path / "data"})
        assert not any((tmp_path / "work").iterdir())
    (tmp_path / "data").write_bytes(archive(a_file("a")))
    work.make("w.0.1", {file: tmp_path / "data"})
    assert {one.name for one in work.path("w.0.1").iterdir()} == {"a", "tmp"}
