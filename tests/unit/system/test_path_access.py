"""How much of a path is there; links count wherever they lead."""

from __future__ import annotations

from pathlib import Path

from swarmlet.system.path_access import missing, nearest


def test_what_is_missing_is_named_innermost_first(tmp_path: Path) -> None:
    assert missing(f"{tmp_path}/a/b") == (f"{tmp_path}/a/b", f"{tmp_path}/a")
    assert nearest(f"{tmp_path}/a/b") == str(tmp_path)


def test_what_is_there_is_the_nearest_itself(tmp_path: Path) -> None:
    assert missing(str(tmp_path)) == ()
    assert nearest(str(tmp_path)) == str(tmp_path)
    assert nearest("/") == "/"


def test_a_link_that_leads_nowhere_is_there(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("/nowhere/at/all")
    assert nearest(f"{tmp_path}/link/data") == f"{tmp_path}/link"


def test_a_relative_path_ends_at_the_directory_one_is_in() -> None:
    assert missing("no such/place") == ("no such/place", "no such")
    assert nearest("no such/place") == ""
