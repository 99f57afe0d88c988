"""A node mounts in place only what was permitted, inside the project and apart from its data."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from swarmlet.system.in_place_permits import permit, project_of, why_refused


def test_a_permit_is_for_one_path(tmp_path: Path) -> None:
    shutil.copytree(Path(__file__).parents[2] / "released/in-place-1", tmp_path / "in-place")
    permit("/srv/wiki/pages", "/srv/wiki", str(tmp_path))
    paths = ("/srv/shop/data", "/srv/wiki/pages", "/srv/wiki", "/srv/wiki/pages/..")
    assert [project_of(path, str(tmp_path)) for path in paths] == ["/srv/shop", "/srv/wiki", "", ""]


@pytest.mark.parametrize(
    "path", ["", "/..", "-old", "/cluster", "/cluster/secrets", "/old", "/old/one/identity"]
)
def test_data_directories_and_paths_outside_the_project_are_refused(tmp_path: Path, path: str) -> None:
    (tmp_path / "old/one").mkdir(parents=True)
    (tmp_path / "old/one/coordinator.lock").touch()
    assert why_refused(f"{tmp_path}{path}", str(tmp_path), f"{tmp_path}/cluster/node")
    assert not why_refused(f"{tmp_path}/data", str(tmp_path), f"{tmp_path}/cluster/node")
