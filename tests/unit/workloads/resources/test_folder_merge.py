"""What the owner changes in a folder arrives in its volume, and what a program did there stays."""

from __future__ import annotations

import os
import shutil
import tempfile
from pathlib import Path

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swarmlet.client.folder_archive import listing
from swarmlet.model.folder_listing import Entries, Form, Listed
from swarmlet.transfer.tree_editor import examine, exchange
from swarmlet.workloads.resources import folder_merge
from swarmlet.workloads.resources.folder_merge import Note, Use

Files = dict[str, str]


def make(folder: Path, files: Files) -> Entries:
    """Let a folder have these files, of which an earlier one may be in the way of a later one."""
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    for name, text in files.items():
        if not ((folder / name).is_dir() or any(map(Path.is_file, (folder / name).parents))):
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text)
    return msgspec.msgpack.decode(listing(folder) or b"", type=Entries)


def read(folder: Path) -> Files:
    return {str(file.relative_to(folder)): file.read_text() for file in folder.rglob("*") if file.is_file()}


def deploy(top: Path, note: Note, files: Files, *, overwrites: bool = False) -> Note:
    wanted, volume = make(top / "disk", files), str(top / "volume")
    found = {
        path: examine(volume, path)
        for path in folder_merge.changed_paths(note, wanted, overwrites=overwrites)
    }
    merge = folder_merge.merge(note, wanted, found, overwrites=overwrites)
    failed = [
        one
        for one in merge.edits
        if not exchange(volume, *one, [files.get(os.fsdecode(one.path), "").encode()])
    ]
    return folder_merge.merged(note, wanted, merge, failed)


FILES = st.dictionaries(st.sampled_from(["a", "b", "a/x", "a/y", "a/x/deep", "c/z"]), st.sampled_from("123"))


@settings(max_examples=150, deadline=None)
@given(FILES, st.none() | FILES, FILES)
def test_each_change_arrives_or_is_named_and_nothing_written_is_lost(
    first: Files, written: Files | None, second: Files
) -> None:
    with tempfile.TemporaryDirectory() as name:
        top = Path(name)
        note, base = Note(make(top / "disk", first)), read(top / "disk")
        make(top / "volume", first if written is None else written)
        before = read(top / "volume")
        named = deploy(top, note, second).conflicts
        disk, after = read(top / "disk"), read(top / "volume")
        for path in {*base, *before, *disk, *after}:
            if disk.get(path) == base.get(path) or before.get(path) not in {None, base.get(path)}:
                assert after.get(path) == before.get(path)
            if disk.get(path) != base.get(path):
                assert after.get(path) == disk.get(path) or path.encode() in named
        assert written is not None or (after, named) == (disk, ())
        deploy(top, note, second)  # as after a power cut before the note was written
        assert read(top / "volume") == after


def test_a_database_is_not_mixed_with_its_old_copy_unless_that_is_asked_for(tmp_path: Path) -> None:
    note, live = Note(make(tmp_path / "disk", {"db": "\0a", "index": "1"})), {"db": "\0b", "index": "1"}
    make(tmp_path / "volume", live)
    assert deploy(tmp_path, deploy(tmp_path, note, {}), {"new": ""}).conflicts == ()
    (tmp_path / "volume/new").unlink()
    stale = {"db": "\0c", "index": "2", "db-wal": "\0"}
    note = deploy(tmp_path, note, stale)
    assert (read(tmp_path / "volume"), note.is_held) == (live, True)
    assert not deploy(tmp_path, note, stale, overwrites=True).conflicts
    assert read(tmp_path / "volume") == stale


def test_adopted_files_outlive_their_old_copy(tmp_path: Path) -> None:
    entries = make(tmp_path / "volume", {"photos/one": "1"})
    note = deploy(tmp_path, Note(entries, inherited=frozenset(entries)), {})
    assert (read(tmp_path / "volume"), note.conflicts) == ({"photos/one": "1"}, (b"photos/one",))
    deploy(tmp_path, note, {}, overwrites=True)
    assert not read(tmp_path / "volume")


@pytest.mark.parametrize("overwrites", [False, True])
def test_no_link_of_a_container_is_followed(tmp_path: Path, overwrites: bool) -> None:
    first = {"file": "1", "in/edited": "1", "in/removed": "1"}
    note = Note(make(tmp_path / "outside", first))
    make(tmp_path / "volume", {})
    for name in ("file", "in"):
        (tmp_path / "volume" / name).symlink_to(tmp_path / "outside" / name)
    (tmp_path / "volume/.swarmlet-draft").symlink_to(tmp_path / "outside/file")
    note = deploy(tmp_path, note, {"file": "2", "in/edited": "2", "in/new": "2"}, overwrites=overwrites)
    assert (read(tmp_path / "outside"), b"in/new" in note.conflicts) == (first, not overwrites)
    with pytest.raises(OSError, match="outside"):
        examine(str(tmp_path / "volume"), b"../outside/file")


@pytest.mark.parametrize(
    ("mode", "uses", "rights"),
    [
        (0o600, [("0:0", True), ("1000:1000", True)], (0o600, 1000, 50)),
        (0o640, [("7:50", False)], (0o640, 1000, 50)),
        (0o644, [("7:7", True), ("8:8", False)], (0o644, 7, 7)),
        (0o600, [("7:7", False), ("8:8", True)], (0o644, 8, 8)),
    ],
)
def test_a_file_has_another_owner_only_for_a_user_who_could_not_use_it(
    mode: int, uses: list[tuple[str, bool]], rights: tuple[int, int, int]
) -> None:
    entries = {b"key": Listed(Form.FILE, b"", (mode, 1000, 50))}
    assert (
        folder_merge.for_users(entries, [Use(*use) for use in uses], maps_root=False)[b"key"].rights == rights
    )


def test_the_first_format_of_a_note_is_read() -> None:
    note = folder_merge.read_note((Path(__file__).parents[3] / "released/deployed-folder-1.bin").read_bytes())
    assert note is not None
    assert (note.entries[b"app.conf"].rights, note.conflicts) == ((0o600, 1000, 1000), (b"app.conf",))
    assert note.uses["web"].writes
