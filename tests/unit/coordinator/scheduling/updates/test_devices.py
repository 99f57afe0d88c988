"""The trouble of one device stays there when a daemon is updated."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from swarmlet.client.progress import End
from swarmlet.coordinator.nodes.dispatcher import wanted
from swarmlet.coordinator.scheduling.replica_steps import ImageNews
from swarmlet.coordinator.scheduling.updates.rollout import go_back
from swarmlet.coordinator.views.problems.causes import problems
from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.membership import Availability
from swarmlet.model.rollout import Obstacle, Phase
from swarmlet.model.spec import AwaitedDaemon, Condition, HealthCheck, ImageHealth, Mode, StartOrder
from swarmlet.model.states import AssignmentState
from swarmlet.model.update_policy import OnFailure, UpdatePolicy
from tests.fakes.fleet import CRASHES, SICK, Fleet, trouble
from tests.unit.coordinator.scheduling.updates.test_rollout import CONTAINER, DATA, running
from tests.unit.coordinator.views.test_fleet_status import daemon, progress, symptoms

EVERY_VERSION = range(100)
DOWNLOADING = ImageNews()


def deploy(fleet: Fleet, name: str = "w", **changes) -> None:
    """Update as a file does, which is watched for a while afterwards."""
    fleet.update(name, **changes or {"command": ("serve", str(fleet[name].rollout.newest + 1))})
    row = fleet[name]
    fleet.cluster.put_workload(replace(row, rollout=replace(row.rollout, deployed_ms=fleet.now_ms)))


def run(fleet: Fleet, seconds: int = 90) -> None:
    for _ in range(seconds):
        assert not fleet.tick().reverts, "the deployment was taken back"


def list_problems(fleet: Fleet) -> list[str]:
    """Return the problems of a moment at which each replica that keeps crashing is down."""
    for _ in range(2):
        if any(one.exits and not one.reason for one in fleet.cluster.latest("w").values()):
            fleet.tick()
    return [one.detail.rpartition("; ")[2] for one in symptoms(fleet)]


def versions(fleet: Fleet, name: str = "w") -> dict[str, int]:
    records = fleet.cluster.latest(name).values()
    return {fleet.cluster.nodes[record.node_uid].name: record.version for record in records}


@settings(max_examples=60)
@given(
    st.lists(st.sampled_from(["well", "broken", "slow", "off", "late", "cordoned"]), min_size=4, max_size=4),
    st.permutations("abcde"),
    st.integers(0, 1),
    st.booleans(),
)
def test_working_devices_get_a_good_version_and_a_bad_one_stops_at_the_first(kinds, names, canary, is_bad):
    fleet = daemon("abcde", **CONTAINER, update=UpdatePolicy(canary=canary, healthy_for_s=8))
    kind_of = dict(zip(names, ["well", *kinds], strict=True))
    for name, kind in kind_of.items():
        fleet.broken[name] = {"broken": EVERY_VERSION, "late": {2}}.get(kind, ())
        fleet.power(name, on=kind not in {"off", "late"})
        if kind == "slow":
            fleet.fetches[f"uid-{name}"] = DOWNLOADING
        if kind == "cordoned":
            fleet.change(name, availability=Availability.CORDONED)
    fleet.run(10)
    well = sorted(name for name, kind in kind_of.items() if kind == "well")
    fleet.update(command=CRASHES if is_bad else ("serve", "2"))
    fleet.run(100)
    if is_bad:
        harmed = {one.node_uid for one in fleet.stopped if kind_of[one.node_uid[-1]] != "broken"}
        assert (len(harmed), fleet["w"].version) == (1, 1)
        assert {(name, 1) for name in well} <= {*fleet.serving()}
        return
    assert {(name, 2) for name in well} <= {*fleet.serving()}
    fleet.stopped.clear()
    fleet.wait(3600)
    for name in (name for name, kind in kind_of.items() if kind == "late"):
        fleet.power(name, on=True)
    fleet.run(100)
    assert (fleet["w"].version, fleet["w"].rollout.failed) == (2, None)
    assert {kind_of[one.node_uid[-1]] for one in fleet.stopped} <= {"late"}
    assert len(fleet.stopped) <= 2, "a version that breaks late devices stops there too"


@pytest.mark.parametrize("names", ["ab", "abcd"])
@pytest.mark.parametrize("on_failure", list(OnFailure))
def test_a_device_that_was_failing_goes_last_and_is_named(names, on_failure) -> None:
    fleet = daemon(names, update=UpdatePolicy(on_failure=on_failure))
    fleet.broken["a"] = EVERY_VERSION
    fleet.run(10)
    deploy(fleet)
    run(fleet)
    assert [one.node_uid for one in fleet.stopped] == [f"uid-{name}" for name in (*names[1:], "a")]
    assert (fleet["w"].rollout.phase, versions(fleet)) == (Phase.SETTLED, dict.fromkeys(names, 2))
    status = progress(fleet)
    assert status.end is End.THROUGH
    assert "it does not work on a" in status.said
    assert list_problems(fleet) == ["failing on a"]


def test_a_device_that_has_not_passed_its_check_since_its_last_restart_is_no_witness() -> None:
    fleet = daemon(health=HealthCheck(http="/"))
    (record,) = fleet.cluster.live_on("uid-a")
    fleet.cluster.put_assignment(replace(record, healthy_ms=None, restarts=1))
    fleet.broken["a"] = {2}
    deploy(fleet)
    run(fleet)
    assert (fleet.serving(), fleet["w"].rollout.phase) == ([("b", 2), ("c", 2)], Phase.SETTLED)


def test_a_fix_for_all_devices_stays_although_one_is_broken_and_one_that_helps_none_fails() -> None:
    fleet = daemon()
    fleet.broken = {"a": EVERY_VERSION, "b": {1, 2}, "c": {1, 2}}
    fleet.run(10)
    fleet.update(command=("serve", "2"))
    fleet.run()
    assert fleet["w"].rollout.failed == 2
    fleet.update(command=("serve", "3"))
    fleet.run()
    assert (fleet.serving(), fleet["w"].rollout.phase) == ([("b", 3), ("c", 3)], Phase.SETTLED)


def test_a_device_that_a_paused_update_broke_gets_the_next_version_first_and_judges_it() -> None:
    fleet = daemon(update=UpdatePolicy(on_failure=OnFailure.PAUSE))
    fleet.broken = dict.fromkeys("abc", frozenset({2, 3}))
    for number in (2, 3):
        fleet.update(command=("serve", str(number)))
        fleet.run()
        assert (fleet["w"].rollout.failed, versions(fleet)) == (number, {"a": number, "b": 1, "c": 1})


def test_a_device_that_cannot_start_holds_up_neither_an_update_nor_its_rollback() -> None:
    fleet = daemon(health=HealthCheck(http="/"))
    fleet.trouble["a"] = trouble("SWL-508: the process could not be started", 16)
    fleet.power("a", on=False)
    fleet.power("a", on=True)
    fleet.run(5)
    fleet.update(command=("serve", "2"))
    fleet.run()
    assert (fleet.serving(), fleet["w"].rollout.phase) == ([("b", 2), ("c", 2)], Phase.SETTLED)
    fleet.update(command=SICK)
    fleet.run(200)
    assert (fleet.serving(), fleet["w"].rollout.phase) == ([("b", 2), ("c", 2)], Phase.SETTLED)


@pytest.mark.parametrize("names", ["ab", "abcd"])
def test_a_late_device_that_fails_reverts_no_other_and_is_a_problem(names) -> None:
    fleet = daemon(names)
    fleet.power("a", on=False)
    deploy(fleet)
    run(fleet)
    fleet.broken["a"] = {2}
    fleet.power("a", on=True)
    run(fleet)
    assert fleet.serving() == [(name, 2) for name in names[1:]]
    assert list_problems(fleet) == ["failing on a"]
    assert progress(fleet).end is End.FAILED, "a deployment that is still watched says so"


def test_a_late_device_without_the_image_keeps_its_version_and_fails_none() -> None:
    fleet = daemon(**CONTAINER)
    fleet.power("a", on=False)
    deploy(fleet, image="shop:2")
    run(fleet)
    fleet.fetches["uid-a"] = ImageNews(is_over=True, failure="no image for this processor")
    fleet.power("a", on=True)
    run(fleet)
    assert fleet.serving() == [("a", 1), ("b", 2), ("c", 2)]
    assert fleet["w"].rollout.why == "replica 0 on a: no image for this processor"


def test_a_download_of_hours_reverts_no_other_device() -> None:
    fleet = daemon(**CONTAINER)
    fleet.fetches["uid-a"], fleet.broken["a"] = DOWNLOADING, {2}
    fleet.update(image="shop:2")
    fleet.run()
    assert (fleet.serving(), fleet["w"].rollout.obstacle) == ([("a", 1), ("b", 2), ("c", 2)], Obstacle.IMAGE)
    fleet.wait(7200)
    fleet.fetches.clear()
    fleet.run()
    assert (fleet.serving(), fleet["w"].rollout.failed) == ([("b", 2), ("c", 2)], None)


def test_a_version_that_most_devices_run_is_the_one_to_go_back_to() -> None:
    fleet = daemon()
    fleet.change("a", availability=Availability.CORDONED)
    fleet.update(command=("serve", "2"))
    fleet.run()
    fleet.update(command=CRASHES)
    fleet.run()
    assert fleet.serving() == [("a", 1), ("b", 2), ("c", 2)]


@pytest.mark.parametrize("is_finished", [True, False])
def test_a_rollback_passes_a_broken_device(is_finished) -> None:
    fleet = daemon("abcd")
    fleet.power("d", on=is_finished)
    fleet.update(command=("serve", "2"))
    fleet.run()
    fleet.broken["a"] = EVERY_VERSION
    fleet.run(10)
    step = go_back(fleet["w"], fleet.now_ms)
    spec = fleet.cluster.version("w", step.version).spec
    fleet.cluster.put_workload(replace(fleet["w"], version=step.version, spec=spec, rollout=step.rollout))
    fleet.power("d", on=True)
    fleet.run(90)
    assert (fleet.serving(), fleet["w"].rollout.phase) == ([("b", 1), ("c", 1), ("d", 1)], Phase.SETTLED)


@pytest.mark.parametrize("mode", [Mode.DAEMON, Mode.SERVICE])
def test_a_device_that_returns_during_a_rollback_keeps_its_copy_until_it_has_the_image(mode) -> None:
    fleet = running(**CONTAINER, mode=mode, volumes=DATA, replicas=1 if mode is Mode.DAEMON else 3)
    fleet.power("c", on=False)
    for changes in ({"image": "shop:2"}, {"command": CRASHES}):
        fleet.update(**changes)
        fleet.run()
    fleet.fetches["uid-c"] = DOWNLOADING
    fleet.power("c", on=True)
    fleet.run()
    assert (fleet["w"].rollout.phase, fleet.serving()) == (Phase.REVERTING, [("a", 2), ("b", 2), ("c", 1)])
    fleet.fetches.clear()
    fleet.run()
    assert fleet.serving() == [("a", 2), ("b", 2), ("c", 2)]


def test_the_problem_of_a_failed_update_names_the_versions_that_run() -> None:
    fleet = daemon(**CONTAINER)
    fleet.broken["c"] = {2}
    fleet.update(image="shop:2")
    while fleet["w"].version == 2:
        fleet.tick()
    fleet.fetches["uid-a"] = DOWNLOADING
    fleet.run()
    problem, *_ = problems(symptoms(fleet), [], {})
    assert problem.view.detail.endswith("; version 1 runs on 2 replicas, version 2 runs on 1 replica")


# ---- daemons that start after each other


def shop(**broker) -> Fleet:
    fleet = Fleet()
    fleet.start("broker", mode=Mode.DAEMON, app="shop", **broker)
    fleet.start("w", mode=Mode.DAEMON, app="shop", after={"broker": Condition.HEALTHY})
    fleet.run(15)
    return fleet


def test_a_replica_waits_for_a_daemon_only_where_that_belongs() -> None:
    fleet = shop(constraints=("name!=c",))
    orders = {
        (name, one.workload_id): one.order
        for name in "ac"
        for one in wanted(fleet.cluster, f"uid-{name}", fleet.now_ms).assignments.values()
    }
    assert orders == {
        ("a", "broker"): StartOrder(image_health=ImageHealth()),
        ("a", "w"): StartOrder(daemons={"broker": AwaitedDaemon("broker", Condition.HEALTHY)}),
        ("c", "w"): StartOrder(),
    }


def test_each_device_updates_a_daemon_before_those_that_wait_for_it() -> None:
    fleet = shop()
    for name in ("w", "broker"):
        fleet.update(name, command=("serve", "2"))
    for _ in range(90):
        fleet.tick()
        updated = {name for name, version in versions(fleet).items() if version == 2}
        assert {(name, 2) for name in updated} <= {*fleet.serving("broker")}
    assert (fleet.serving(), fleet["w"].rollout.phase) == ([(name, 2) for name in "abc"], Phase.SETTLED)


@pytest.mark.parametrize("is_check_of_image", [False, True])
def test_a_replica_is_not_stopped_where_its_successor_would_wait_for_a_failing_daemon(
    is_check_of_image,
) -> None:
    fleet = shop()
    (broker,) = (one for one in fleet.cluster.live_on("uid-a") if one.workload_id == "broker")
    fleet.trouble["a"] = trouble("SWL-508: the process could not be started", 16)
    sick = {"reason": "health check failed 3 times", "cause": Cause(CauseKind.CHECK_FAILED)}
    failing = sick if is_check_of_image else {"state": AssignmentState.PREPARING}
    fleet.cluster.put_assignment(replace(broker, **failing))
    fleet.run(5)
    fleet.update(command=("serve", "2"))
    fleet.run()
    fleet.wait(3600)
    assert fleet.serving() == [("a", 1), ("b", 2), ("c", 2)]
    assert fleet["w"].rollout.why == "replica 0 on a: waits for broker, which is failing on this node"
    del fleet.trouble["a"]
    fleet.cluster.put_assignment(broker)
    fleet.run()
    assert fleet.serving() == [(name, 2) for name in "abc"]
