"""What a person should know of the place an agent runs in is told at its start."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.agent.host.startup import shortcomings
from swarmlet.config.load import NODE, load


@pytest.mark.parametrize(
    ("lent", "why"),
    [
        ("none", "{}/none, which does not exist"),
        ("home:{0}/lent", "{0}/home:{0}/lent, which does not exist; separate directories with commas"),
        ("home", "{}/home, which workloads cannot list because the agent's data is inside it"),
        ("home/state", "{}/home/state, which workloads cannot list because the agent's data is inside it"),
    ],
)
def test_a_directory_that_workloads_cannot_read_although_it_is_lent_is_named(
    tmp_path: Path, lent: str, why: str
) -> None:
    for name in ("home/state", "lent"):
        (tmp_path / name).mkdir(parents=True)
    given = f"{tmp_path}/lent,{tmp_path}/{lent.format(tmp_path)}"
    settings = {"SWARM_READABLE_DIRS": given, "SWARM_DATA_DIR": f"{tmp_path}/home/state"}
    told = [one for one in shortcomings(load(NODE, environ=settings).config) if "READABLE" in one]
    assert len(told) == 1
    assert told[0].startswith(f"SWARM_READABLE_DIRS contains {why.format(tmp_path)}")
