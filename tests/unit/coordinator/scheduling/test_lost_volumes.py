"""A replica does not begin while a volume that the cluster knows is not where it was."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.nodes.volume_records import greeted, volumes_command
from swarmlet.coordinator.state.lost_volumes import losses, outdated_with
from swarmlet.coordinator.views.overview import lost_volume_notes
from swarmlet.coordinator.views.workloads import current_status
from swarmlet.link.messages import Hello
from swarmlet.model.membership import NodeState
from swarmlet.model.spec import Mode, Together, Volume
from swarmlet.model.states import AssignmentState
from swarmlet.model.volumes import MOST, Kept
from swarmlet.model.workload import Kind
from tests.fakes.fleet import Fleet, trouble
from tests.fakes.records import AGENT, node, profile

DATA = {"volumes": (Volume("data", "/data"),)}
DECLARED = {"kind": Kind.CONTAINER, "image": "db:1", "app": "shop", "together": Together(("w",))}
KEPT = Kept("w", 0, "data", used_ms=60_000, size=4000, backed_up_ms=120_000)
OLDER, RESTORED = replace(KEPT, used_ms=5), replace(KEPT, used_ms=10**9)
shapes = pytest.mark.parametrize("shape", [DATA, DECLARED], ids=["named", "declared"])


def keep(fleet: Fleet, name: str, *volumes: Kept) -> None:
    fleet.change(name, profile=replace(fleet.cluster.nodes[f"uid-{name}"].profile, volumes=volumes))


def with_data(**shape) -> Fleet:
    fleet = Fleet("ab")
    fleet.start(**shape)
    fleet.run(5)
    keep(fleet, "a", KEPT)
    return fleet


def set_up_anew(fleet: Fleet) -> None:
    """Replace ``a`` by a node of the same name, whose uid is ``uid-new``."""
    fleet.change("a", state=NodeState.REVOKED, replaced_by="uid-new")
    for record in list(fleet.cluster.live_on("uid-a")):
        fleet.cluster.put_assignment(replace(record, state=AssignmentState.LOST))
    fleet.cluster.put_agent("uid-new", AGENT)
    fleet.cluster.put_node(
        replace(
            fleet.cluster.nodes["uid-b"], node_uid="uid-new", name="a", profile=profile("a", engine="docker")
        )
    )
    fleet.run(5)


@shapes
@pytest.mark.parametrize("target", ["new", "b"])
def test_after_a_device_was_set_up_anew_its_replica_waits_for_a_restore_on_any_node(shape, target) -> None:
    fleet = with_data(**shape)
    keep(fleet, "b", OLDER)
    set_up_anew(fleet)
    assert fleet.serving() == []
    assert fleet["w"].pending_reason == (
        "SWL-589: the volume w/data is not on a any more (last mounted 1970-01-01 00:01 UTC, 4 kB, last"
        " backup 1970-01-01 00:02 UTC, b has an older copy);  to restore a backup, run"
        "  stratoswarm volume restore FILE;  to start with an empty volume, run:"
        "  stratoswarm volume rm w/data"
    )
    keep(fleet, target, RESTORED)
    fleet.run(5)
    assert [record.node_uid for record in fleet.cluster.latest("w").values()] == [f"uid-{target}"]
    assert (len(fleet.serving()), list(losses(fleet.cluster))) == (1, [])
    assert outdated_with(fleet.cluster, fleet.cluster.nodes[f"uid-{target}"], RESTORED) == ["uid-a"]


@shapes
def test_it_begins_empty_once_the_lost_volume_is_removed(shape) -> None:
    fleet = with_data(**shape)
    set_up_anew(fleet)
    assert [loss.node_uid for loss in losses(fleet.cluster)] == ["uid-a"]
    keep(fleet, "a")
    fleet.run(5)
    assert len(fleet.serving()) == 1


def test_a_volume_that_was_left_behind_and_is_not_used_any_more_holds_up_no_update() -> None:
    fleet = with_data(**DECLARED)
    fleet.wait(100)
    fleet.cluster.put_workload(replace(fleet["w"], rollout=replace(fleet["w"].rollout, left={0: 1})))
    set_up_anew(fleet)
    fleet.update(image="db:2")
    fleet.run(30)
    assert ([version for _, version in fleet.serving()], list(losses(fleet.cluster))) == ([2], [])


@pytest.mark.parametrize(("copy", "notes"), [(RESTORED, 0), (OLDER, 1)])
def test_a_volume_that_moved_without_the_cluster_knowing_is_no_problem(copy, notes) -> None:
    fleet = with_data(**DATA)
    keep(fleet, "a", replace(KEPT, lost=True))
    keep(fleet, "b", copy)
    assert len([*lost_volume_notes(fleet.cluster)]) == notes


def test_a_device_that_joins_anew_with_its_volumes_has_lost_nothing() -> None:
    fleet = with_data(**DATA)
    set_up_anew(fleet)
    keep(fleet, "new", KEPT)
    fleet.run(5)
    assert fleet.cluster.latest("w")[0].node_uid == "uid-new"


def test_a_new_workload_of_the_same_name_waits_too_and_so_does_the_rest_of_its_application() -> None:
    fleet = Fleet("ab")
    keep(fleet, "a", replace(KEPT, lost=True))
    fleet.start(**DECLARED)
    fleet.start("web", **DECLARED)
    fleet.run(5)
    assert fleet.serving() == fleet.serving("web") == []
    keep(fleet, "b", RESTORED)
    fleet.run(5)
    assert fleet.serving() == fleet.serving("web") == [("b", 1)]


def test_what_an_image_declares_holds_its_application_on_a_node_that_is_off() -> None:
    fleet = with_data(**DECLARED)
    fleet.power("a", on=False)
    fleet.run(10)
    assert (fleet.serving(), fleet["w"].pending_reason) == ([], "its data is on a, which is down")


@pytest.mark.parametrize("mode", [Mode.SERVICE, Mode.DAEMON])
def test_a_replica_that_runs_goes_on_and_says_so_and_its_next_start_waits(mode) -> None:
    fleet = with_data(**DATA, mode=mode)
    keep(fleet, "a", replace(KEPT, lost=True))
    fleet.update(command=("serve", "2"))
    fleet.run(30)
    assert ("a", 1) in fleet.serving()
    assert "w/data is not on a any more" in current_status(fleet.cluster, fleet["w"]).reason
    fleet.trouble["a"] = trouble("SWL-589: the volume w/data is not on this node any more", volume="w/data")
    fleet.power("a", on=False)
    fleet.power("a", on=True)
    fleet.run(10)
    assert not list(fleet.cluster.live_on("uid-a"))
    assert "w/data is not on a any more" in current_status(fleet.cluster, fleet["w"]).reason
    del fleet.trouble["a"]
    keep(fleet, "a", RESTORED)
    fleet.run(30)
    assert (("a", 2) in fleet.serving(), fleet["w"].rollout.failed) == (True, None)


def test_a_daemon_waits_only_on_the_device_that_lost_its_volume() -> None:
    fleet = with_data(**DATA, mode=Mode.DAEMON)
    keep(fleet, "b", RESTORED)
    set_up_anew(fleet)
    assert fleet.serving() == [("b", 1)]
    assert "w/data is not on a any more" in current_status(fleet.cluster, fleet["w"]).reason
    assert [loss.node_uid for loss in losses(fleet.cluster)] == ["uid-a"]
    keep(fleet, "a")
    fleet.run(5)
    assert fleet.serving() == [("a", 1), ("b", 1)]


def test_a_volume_that_is_missing_at_a_hello_is_lost_and_one_that_a_connected_node_drops_is_removed() -> None:
    row = node("a", profile=replace(profile("a"), volumes=(KEPT,)))

    def after_hello(*volumes: Kept):
        hello = Hello(1, "0", "boot", "a", profile("a"), 0, volumes=volumes)
        return greeted(row, profile("a"), hello, 10**9).volumes

    assert after_hello() == (replace(KEPT, lost=True),)
    assert after_hello(replace(KEPT, size=0)) == (KEPT,), "its size stays known"
    assert len(after_hello(*(Kept("other", number, "data") for number in range(MOST)))) == MOST, "a part"
    assert not volumes_command(row, (), 10**9).profile.volumes
    row = replace(row, profile=replace(row.profile, volumes=after_hello()))
    assert volumes_command(row, (), 10**9).profile.volumes == (replace(KEPT, lost=True),)
    assert volumes_command(row, (RESTORED,), 10**9).profile.volumes == (RESTORED,)
