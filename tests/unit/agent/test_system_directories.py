"""A directory of the system is never given away, whatever name leads to it."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from swarmlet.agent.host.ownership import own
from swarmlet.errors import SwarmletError
from swarmlet.system import privilege
from swarmlet.system.privilege import User

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root gives files away")
AGENT = User(10001, 10002)


@pytest.fixture
def system(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A stand-in for /etc, with a tree like /dev in it: a failing test must not spoil the machine."""
    made = tmp_path / "etc"
    (made / "tree" / "below" / "deep").mkdir(parents=True)
    (made / "passwd").touch()
    (tmp_path / "link").symlink_to(tmp_path)
    monkeypatch.setattr(privilege, "SYSTEM", frozenset({str(made)}))
    monkeypatch.setattr(privilege, "SYSTEM_TREES", (str(made / "tree"),))
    return made


@pytest.mark.parametrize(
    "name",
    ["{}/etc", "/{}/etc", "{}/etc/", "{}/./etc", "{}/etc/../etc", "{}/link/etc", "{}//etc/tree/below/deep"],
)
def test_no_other_name_for_it_gives_it_away(system: Path, name: str) -> None:
    with pytest.raises(SwarmletError, match="system directory") as refused:
        own(name.format(system.parent), AGENT)
    assert refused.value.code == "SWL-301"
    assert {one.lstat().st_uid for one in (system, *system.rglob("*"))} == {0}


def test_a_directory_of_its_own_beside_it_or_in_it_is_given(system: Path) -> None:
    for place in (system.parent / "data", system / "swarmlet"):
        own(str(place), AGENT)
        assert place.stat().st_uid == AGENT.uid
