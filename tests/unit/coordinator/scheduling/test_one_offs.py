"""A one-off task borrows the volumes of its service."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.control.deployments.applications import pool_of
from swarmlet.coordinator.scheduling.volume_affinity import at_home
from swarmlet.coordinator.transfers.move_plans import target_for, units_on
from swarmlet.errors import SwarmletError
from swarmlet.model.spec import Mode, Volume
from swarmlet.model.workload import OneOff
from tests.fakes.fleet import Fleet


def test_it_runs_where_they_are_and_keeps_them_from_moving_but_has_none_of_its_own() -> None:
    fleet, volumes = Fleet(), (Volume("data", "data"),)
    fleet.start("web", volumes=volumes)
    fleet.run(3)
    fleet.start("web-run", mode=Mode.BATCH, volumes=volumes, one_off=OneOff("web"))
    fleet.run(3)
    assert fleet.serving("web-run") == fleet.serving("web") == [("a", 1)]
    cluster = fleet.cluster
    assert [row.spec.name for row, _ in at_home(cluster, "uid-a")] == ["web"]
    (unit,) = units_on(cluster, cluster.nodes["uid-a"])
    with pytest.raises(SwarmletError) as refusal:
        target_for(cluster, pool_of(cluster), unit, None)
    assert "stratoswarm stop web-run" in refusal.value.next
