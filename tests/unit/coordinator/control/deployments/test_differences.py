"""What concerns only the cluster changes without a new version; what nodes are told is an update."""

from __future__ import annotations

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.differences import Difference, differences
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.deployment_view import Change
from swarmlet.model.rollout import Phase, Rollout
from swarmlet.model.spec import ContainerOptions, LogsPolicy, Mode, Port, Privileges, Volume
from swarmlet.model.states import AssignmentState
from swarmlet.model.update_policy import UpdatePolicy
from swarmlet.model.workload import RestartPolicy
from tests.fakes.records import CLUSTER, assignment, node, spec, workload

SERVICE = {"mode": Mode.SERVICE, "restart": RestartPolicy.ALWAYS}
QUIET = [
    {"priority": 5},
    {"logs": LogsPolicy(60)},
    {"update": UpdatePolicy(canary=1)},
    {"ports": (Port(publish=8080),)},
    {"parallel": 2},
]


def difference(before: dict, after: dict, state=AssignmentState.RUNNING, **row) -> Difference:
    made = ClusterState(CLUSTER)
    made.load([node()], [replace(workload(**before), **row)], [assignment(state=state)])
    (found,) = differences(made, "", [spec(**{**before, **after})], prune=False)
    return found


@pytest.mark.parametrize("change", QUIET)
def test_what_nodes_are_not_told_touches_nothing_that_runs(change) -> None:
    assert difference(SERVICE, change).change is Change.ADJUST
    assert difference({"mode": Mode.BATCH}, change).change is Change.ADJUST
    assert difference({"mode": Mode.BATCH}, change, AssignmentState.SUCCEEDED).change is Change.ADJUST
    assert difference(SERVICE, {**change, "replicas": 3}).change is Change.SCALE
    assert difference(SERVICE, {**change, "env": {"A": "1"}}).change is Change.UPDATE
    assert difference({"mode": Mode.BATCH}, {**change, "env": {"A": "1"}}).change is Change.REPLACE


def test_the_order_of_a_list_that_has_none_changes_nothing() -> None:
    lists = {"constraints": ("arch!=armv7", "name!=x"), "volumes": (Volume("a", "/a"), Volume("b", "/b"))}
    turned = {name: items[::-1] for name, items in lists.items()}
    assert difference(lists, turned).change is Change.UNCHANGED
    assert difference({"command": ("a", "b")}, {"command": ("b", "a")}).change is not Change.UNCHANGED


def test_another_mode_is_more_than_an_adjustment() -> None:
    assert difference(SERVICE, {"mode": Mode.DAEMON}).change is Change.REPLACE


def test_a_service_that_ended_well_is_updated_and_not_made_anew() -> None:
    ends = {"mode": Mode.SERVICE, "restart": RestartPolicy.ON_FAILURE}
    ended = AssignmentState.SUCCEEDED
    assert difference(ends, {"env": {"A": "1"}}, ended).change is Change.UPDATE
    assert difference(ends, {}, ended).change is Change.UNCHANGED
    assert difference({"mode": Mode.BATCH}, {"env": {"A": "1"}}, ended).change is Change.CREATE


def test_a_paused_update_begins_anew_whatever_changes() -> None:
    found = difference(SERVICE, {"priority": 5}, rollout=Rollout(phase=Phase.PAUSED))
    assert found.change is Change.UPDATE
    assert found.detail == "priority 0 to 5, the paused update starts over"


def test_a_volume_with_another_name_is_told_as_what_it_leaves_behind() -> None:
    before = {**SERVICE, "volumes": (Volume("data", "data"),)}
    found = difference(before, {"volumes": (Volume("other", "data"),)})
    assert found.detail == "volumes (no longer mounted, and not deleted: data)"


@pytest.mark.parametrize(
    ("options", "more", "change", "privileges"),
    [
        ({}, {}, Change.ADJUST, Privileges.ENGINE),
        ({"cap_drop": ("CHOWN", "MKNOD"), "no_new_privileges": True}, {}, Change.UNCHANGED, UNSET),
        ({"cap_drop": ("CHOWN", "MKNOD")}, {"env": {"A": "1"}}, Change.UPDATE, Privileges.ENGINE),
        ({"cap_drop": ("CHOWN", "KILL")}, {}, Change.UPDATE, Privileges.ENGINE),
    ],
)
def test_the_privileges_of_the_engine_restart_nothing(options, more, change, privileges) -> None:
    reduced = ContainerOptions(cap_drop=("CHOWN",))
    after = {"container": replace(reduced, **options), "privileges": Privileges.ENGINE, **more}
    found = difference({**SERVICE, "image": "redis", "container": reduced}, after)
    assert (found.change, found.spec.privileges) == (change, privileges)
