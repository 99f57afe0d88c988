"""A volume is copied into a shared folder without replacing anything there."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from swarmlet.transfer.tree_merge import conflicts, merge


def tree(root: Path, files: dict[str, str]) -> str:
    root.mkdir()
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).symlink_to(text[2:]) if text.startswith("->") else (root / name).write_text(text)
    return str(root)


def texts(root: str) -> dict[str, str]:
    files = (one for one in Path(root).rglob("*") if one.is_file())
    return {str(one.relative_to(root)): one.read_text() for one in files}


def test_files_of_both_are_kept(tmp_path: Path) -> None:
    volume = tree(tmp_path / "volume", {"tv/new": "1", "same": "2", "db/rows": "3", "link": "->same"})
    folder = tree(tmp_path / "folder", {"tv/old": "4", "same": "2", ".swarmlet-copy/cut": "off"})
    assert [*conflicts(volume, folder)] == []
    assert merge([(volume, folder)]) == [()]
    assert texts(folder) == {"tv/new": "1", "tv/old": "4", "same": "2", "db/rows": "3", "link": "2"}
    assert [*conflicts(volume, folder)] == [], "so it can be repeated"


def test_each_kind_of_difference_is_a_conflict(tmp_path: Path) -> None:
    tree(tmp_path / "elsewhere", {})
    volume = tree(tmp_path / "volume", {"a": "1", "b/x": "", "b/y": "", "c": "", "d/x": "", "e": "->a"})
    folder = tree(tmp_path / "folder", {"a": "2", "b": "", "c/x": "", "d": "->../elsewhere", "e": "->b"})
    assert [*conflicts(volume, folder)] == [b"a", b"b", b"c", b"d", b"e"]


def test_no_host_changes_if_one_copy_fails(tmp_path: Path) -> None:
    first, second = tree(tmp_path / "first", {}), tree(tmp_path / "second", {})
    with pytest.raises(FileNotFoundError):
        merge([(tree(tmp_path / "volume", {"a": "1"}), first), (str(tmp_path / "gone"), second)])
    assert [*Path(first).iterdir(), *Path(second).iterdir()] == []


@pytest.mark.skipif(os.geteuid() != 0, reason="only root gives files away")
@pytest.mark.parametrize(("owner", "files", "after"), [(70, {}, 70), (0, {}, 1000), (70, {"film": ""}, 1000)])
def test_only_an_empty_host_changes_its_owner_and_no_program_keeps_rights(
    tmp_path: Path, owner: int, files: dict[str, str], after: int
) -> None:
    volume, folder = tree(tmp_path / "volume", {"su": ""}), tree(tmp_path / "folder", files)
    os.chown(volume, owner, owner)
    os.chown(folder, 1000, 1000)
    Path(volume, "su").chmod(0o6755)
    merge([(volume, folder)])
    assert (Path(folder).stat().st_uid, Path(folder, "su").stat().st_mode & 0o7777) == (after, 0o755)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root gives files away")
def test_a_folder_inside_another_leaves_both_writable_and_what_cannot_be_kept_is_named(
    tmp_path: Path,
) -> None:
    inner, outer = tree(tmp_path / "inner", {"a": "1"}), tree(tmp_path / "outer", {"dl/a": "2"})
    (downloads := tmp_path / "media/dl").mkdir(parents=True)
    for volume in (inner, outer):
        os.chown(volume, 70, 70)
    first, (second,) = merge([(inner, str(downloads)), (outer, str(downloads.parent))])
    assert (downloads.stat().st_uid, downloads.parent.stat().st_uid) == (70, 70)
    assert (first, "'dl/a', because another volume" in second) == ((), True)
    Path(used := tree(tmp_path / "used", {"film": ""})).chmod(0o755)
    assert merge([(inner, used)]) == [("write access for user 70 (grant it with chown)",)]
