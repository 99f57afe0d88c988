"""What comes out of a replica lands where it was asked for, whatever the replica sends."""

from __future__ import annotations

import io
import tarfile
from pathlib import Path

import pytest

from swarmlet.client.streams import copy_in
from swarmlet.client.streams.copy_out import Remarks, fetch
from swarmlet.errors import SwarmletError, error


def entry(name: str, kind: bytes = tarfile.REGTYPE, leads_to: str = "", mode: int = 0o644) -> tarfile.TarInfo:
    one = tarfile.TarInfo(name)
    one.type, one.linkname, one.mode, one.uid = kind, leads_to, mode, 4711
    return one


class Archive(io.BytesIO):
    """What comes out of a replica."""

    name, path = "web", "app"

    def finish(self) -> None:
        pass


class CutOff(Archive):
    def finish(self) -> None:
        raise error("SWL-526", workload=self.name, detail="the connection to its node ended")


def packed(*entries: tarfile.TarInfo, data: bytes = b"new") -> bytes:
    made = io.BytesIO()
    with tarfile.open(fileobj=made, mode="w") as archive:
        for one in entries:
            one.size = len(data) if one.isreg() else 0
            archive.addfile(one, io.BytesIO(data))
    return made.getvalue()


def fetched(copy: Path, *entries: tarfile.TarInfo) -> Remarks:
    remarks = Remarks([], [])
    fetch(copy, Archive(packed(entry("app", tarfile.DIRTYPE), *entries)), remarks)
    return remarks


@pytest.mark.parametrize(
    "entries",
    [
        [entry("../mine")],
        [entry("app/a/../../../mine")],
        [entry("app/up", tarfile.SYMTYPE, ".."), entry("app/up/mine")],
        [entry("app/up", tarfile.SYMTYPE, ".."), entry("app/up/mine", tarfile.SYMTYPE, "other")],
        [entry("app/second", tarfile.LNKTYPE, "../mine")],
        [entry("app/device", tarfile.CHRTYPE)],
    ],
    ids=lambda entries: " ".join(one.name for one in entries),
)
def test_what_leads_elsewhere_is_named_and_the_rest_comes(
    entries: list[tarfile.TarInfo], tmp_path: Path
) -> None:
    (tmp_path / "mine").write_text("old")
    assert len(fetched(tmp_path / "copy", *entries, entry("app/rest")).left_out) == 1
    assert sorted(one.name for one in tmp_path.iterdir()) == ["copy", "mine"]
    assert [(tmp_path / name).read_text() for name in ("mine", "copy/rest")] == ["old", "new"]


def test_a_link_of_an_earlier_copy_is_named_and_never_written_through(tmp_path: Path) -> None:
    (tmp_path / "mine").write_text("old")
    copy = tmp_path / "copy"
    assert fetched(copy, entry("app/a", tarfile.SYMTYPE, "../mine")) == (
        [],
        [f"{copy}/a is a link to ../mine"],
    )
    assert fetched(copy, entry("app/a")).left_out == [f"{copy}/a: the path points outside the destination"]
    assert (tmp_path / "mine").read_text() == "old"


def test_a_file_loses_setuid(tmp_path: Path) -> None:
    fetched(tmp_path, entry("app/set", mode=0o6700))
    assert (tmp_path / "set").stat().st_mode & 0o7777 == 0o700


def test_a_file_that_was_cut_off_leaves_what_was_there(tmp_path: Path) -> None:
    (tmp_path / "words").write_text("old")
    half = packed(entry("app"), data=b"x" * 100_000)[:50_000]
    with pytest.raises(SwarmletError, match="the connection to its node ended"):
        fetch(tmp_path / "words", CutOff(half), Remarks([], []))
    assert [(one.name, one.read_text()) for one in tmp_path.iterdir()] == [("words", "old")]


def test_an_interrupted_file_leaves_nothing_under_its_name(tmp_path: Path) -> None:
    class Interrupted(Archive):
        def read(self, size: int | None = -1) -> bytes:
            if self.tell() > 50_000:
                raise KeyboardInterrupt
            return super().read(size)

    with pytest.raises(KeyboardInterrupt):
        fetch(tmp_path / "words", Interrupted(packed(entry("app"), data=b"x" * 100_000)), Remarks([], []))
    assert not list(tmp_path.iterdir())


def test_the_copy_itself_is_never_a_link(tmp_path: Path) -> None:
    link = packed(entry("app", tarfile.SYMTYPE, "/etc/localtime"))
    with pytest.raises(SwarmletError) as refused:
        fetch(tmp_path / "app", Archive(link), Remarks([], []))
    assert "it is a link to /etc/localtime" in refused.value.what
    assert refused.value.next == "copy the link's target instead:  stratoswarm cp web:/etc/localtime ."
    assert not list(tmp_path.iterdir())


def test_a_file_that_shrinks_or_goes_while_it_is_sent_is_named_and_the_rest_comes(tmp_path: Path) -> None:
    for name in "abc":
        (tmp_path / name).write_text(name * 100_000)
    left_out: list[str] = []
    pieces = copy_in.archive([(str(tmp_path), "")], left_out)
    header = next(pieces)
    (tmp_path / "a").write_text("")
    (tmp_path / "b").unlink()
    with tarfile.open(fileobj=io.BytesIO(header + b"".join(pieces))) as archive:
        assert archive.getnames() == ["a", "c"]
    assert left_out == [
        f"{tmp_path}/a: the file was truncated while it was being read, so the copy is padded with zeros",
        f"{tmp_path}/b: no such file or directory",
    ]
