"""``swarmlet share`` keeps what is shared, and never gives a name to another folder."""

from __future__ import annotations

import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.config import sharing
from swarmlet.config.node_settings import Config
from swarmlet.config.share_changes import with_folder
from swarmlet.config.sharing import Sharing
from swarmlet.errors import SwarmletError
from swarmlet.model.folders import MOST, ListedFolder

TV = ListedFolder("config", "/srv/tv/config")
_PARTS = st.lists(
    st.sampled_from(["config", "Config", "a b", "\u00fc", "x" * 70, "1"]), min_size=1, max_size=4
)


def test_a_second_folder_of_that_name_gets_another_one() -> None:
    music = ListedFolder("", "/srv/music/config")
    assert with_folder([TV], [], music) == [TV, music._replace(name="music-config")]
    assert with_folder([], [TV], music) == [music._replace(name="music-config")]
    assert with_folder([TV], [], ListedFolder("", TV.path, read_only=True)) == [TV._replace(read_only=True)]


@given(st.lists(_PARTS, max_size=MOST))
def test_each_path_keeps_one_name_of_its_own(paths: list[list[str]]) -> None:
    kept: list[ListedFolder] = []
    for parts in paths:
        before, kept = kept, with_folder(kept, [], ListedFolder("", "/srv/" + "/".join(parts)))
        assert {*before} <= {*kept}
    assert len({one.name for one in kept}) == len(kept) == len({*map(tuple, paths)})


@pytest.mark.parametrize(
    ("wanted", "why"),
    [
        (ListedFolder("config", "/srv/music"), "is already used for /srv/tv/config"),
        (ListedFolder("", TV.path, read_only=True), "SWARM_FOLDERS already contains"),
        (ListedFolder("", "/var/lib/docker/x"), "cannot be shared"),
        (ListedFolder("My Films", "/srv/films"), "lowercase letters"),
        (ListedFolder("", "/srv/a,b"), "contains a comma"),
    ],
)
def test_what_would_mislead_is_refused(wanted: ListedFolder, why: str) -> None:
    with pytest.raises(SwarmletError, match=why):
        with_folder([], [TV], wanted)


def test_the_settings_win_and_a_damaged_file_allows_nothing(tmp_path: Path) -> None:
    shutil.copy(Path(__file__).parents[2] / "released/sharing-1.json", tmp_path / sharing.FILE)
    films = ListedFolder("films", "/srv/films", read_only=True)
    assert sharing.in_effect(Config(data_dir=str(tmp_path))) == Sharing((TV, films), privileged=True)
    other = TV._replace(path="/other")
    config = Config(data_dir=str(tmp_path), folders=(other,), privileged=False)
    assert sharing.in_effect(config) == Sharing((other, films), privileged=False)
    (tmp_path / sharing.FILE).write_bytes(b'{"privileged": true, "folders": [\xff')
    assert sharing.stored(str(tmp_path)) == Sharing()


def test_a_link_in_the_data_directory_is_replaced_and_not_followed(tmp_path: Path) -> None:
    (tmp_path / "other").write_text("mine")
    for name in (sharing.FILE, f"{sharing.FILE}.new"):
        (tmp_path / name).symlink_to("other")
    sharing.store(str(tmp_path), Sharing((TV,)))
    assert (sharing.stored(str(tmp_path)), (tmp_path / "other").read_text()) == (Sharing((TV,)), "mine")


def test_changes_at_the_same_moment_all_count(tmp_path) -> None:
    def share(number: int) -> None:
        with sharing.changing(str(tmp_path)) as kept:
            folder = ListedFolder(f"f{number}", f"/srv/{number}", read_only=False)
            sharing.store(str(tmp_path), sharing.Sharing((*kept.folders, folder)))

    with ThreadPoolExecutor(8) as threads:
        list(threads.map(share, range(24)))
    assert len(sharing.stored(str(tmp_path)).folders) == 24
