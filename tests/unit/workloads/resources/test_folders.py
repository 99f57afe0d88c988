"""What a container is given that asks for folders of its node."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.config.folders import lent_folders
from swarmlet.config.sharing import Sharing
from swarmlet.errors import SwarmletError
from swarmlet.model.devices import Lent
from swarmlet.model.folders import ListedFolder
from swarmlet.model.spec import Folder
from swarmlet.model.workload import Resources
from swarmlet.workloads.driver_protocol import PASSING, Job, Node
from swarmlet.workloads.resources.folders import FolderProvider
from swarmlet.workloads.resources.grants import Grant
from tests.unit.workloads.samples import assignment


@pytest.fixture
def listed(tmp_path: Path) -> tuple[ListedFolder, ...]:
    """Folders of a device: one for its group, one that is gone, and one with the agent's data."""
    (tmp_path / "films").mkdir()
    (tmp_path / "films").chmod(0o750)
    (tmp_path / "agent" / "data").mkdir(parents=True)
    return (
        ListedFolder("films", str(tmp_path / "films")),
        ListedFolder("papers", str(tmp_path / "papers"), read_only=True),
        ListedFolder("agent", str(tmp_path / "agent")),
    )


async def given(listed: tuple[ListedFolder, ...], tmp_path: Path, *folders: Folder) -> Grant:
    job = Job(assignment(image="x", folders=folders), Resources())
    return await FolderProvider(
        lambda: Sharing(listed), Node("c", "n", "pi"), str(tmp_path / "agent" / "data")
    ).grant(job)


async def test_a_container_gets_the_folder_that_it_names_and_no_more_rights_than_it_asks_for(
    listed, tmp_path
) -> None:
    wanted = Folder("films", "/films"), Folder("films", "/seen", read_only=True)
    places = (await given(listed, tmp_path, *wanted)).places
    assert [(place.source, place.target, place.writable) for place in places] == [
        (str(tmp_path / "films"), "/films", True),
        (str(tmp_path / "films"), "/seen", False),
    ]
    assert {place.group for place in places} == {(tmp_path / "films").stat().st_gid or None}


@pytest.mark.parametrize(
    ("folder", "why"),
    [
        (Folder("music", "/m"), "the host folder is not shared"),
        (Folder("papers", "/p"), "the host folder is shared read-only"),
        (Folder("papers", "/p", read_only=True), "there is no folder"),
        (Folder("agent", "/a"), "which is private to the agent"),
    ],
)
async def test_a_start_without_its_folder_fails_by_name_and_is_tried_again(
    listed, tmp_path, folder: Folder, why: str
) -> None:
    with pytest.raises(SwarmletError, match=why) as refused:
        await given(listed, tmp_path, folder)
    assert refused.value.code in PASSING


def test_the_cluster_hears_where_folders_are_and_what_is_wrong_with_them(listed, tmp_path) -> None:
    films, papers, agent = lent_folders(listed, str(tmp_path / "agent" / "data"))
    assert films == Lent("films", "", path=str(tmp_path / "films"), read_only=False)
    assert (papers.read_only, papers.trouble) == (True, f"there is no folder {tmp_path / 'papers'}")
    assert "is private to the agent" in agent.trouble
