"""An update never costs what runs: its laws over nodes that are off, full or cordoned, and its cases."""

from __future__ import annotations

import re

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from swarmlet.coordinator.scheduling.replica_steps import ImageNews
from swarmlet.model.membership import Availability
from swarmlet.model.rollout import Obstacle, Phase
from swarmlet.model.spec import Condition, HealthCheck, Mode, Together, Volume
from swarmlet.model.update_policy import Order, UpdatePolicy
from swarmlet.model.workload import Kind, Resources
from tests.fakes.fleet import CRASHES, SICK, Fleet, trouble

DATA = (Volume("data", "/data"),)
NOWHERE = ("name==nowhere",)
CONTAINER = {"kind": Kind.CONTAINER, "image": "shop:1"}
SHAPES: dict[str, dict] = {
    "start-first": {},
    "port": {"port": 80},
    "volumes": {"volumes": DATA},
    "daemon": {"mode": Mode.DAEMON},
    "together": {**CONTAINER, "app": "shop", "together": Together(("w",))},
}
shapes = pytest.mark.parametrize("shape", SHAPES.values(), ids=SHAPES)


def running(names: str = "abc", **given) -> Fleet:
    fleet = Fleet(names)
    fleet.start(**given)
    fleet.run(15)
    return fleet


# ---- the laws

VERSIONS: dict[str, dict] = {
    "good": {},
    "larger": {"resources": Resources(cpu=2)},
    "crashes": {"command": CRASHES},
    "nowhere": {"constraints": NOWHERE},
    "too large": {"resources": Resources(cpu=5)},
}
USUAL = {"command": ("serve",), "constraints": (), "resources": Resources(cpu=1)}
policies = st.builds(
    UpdatePolicy,
    order=st.sampled_from(list(Order)),
    max_unavailable=st.integers(0, 2),
    canary=st.integers(0, 2),
    healthy_for_s=st.just(3.0),
)
mishaps = st.tuples(st.sampled_from(["off", "on", "cordon", "fill"]), st.sampled_from("abc"))


def _happen(fleet: Fleet, what: str, name: str) -> None:
    if what == "cordon":
        fleet.change(name, availability=Availability.CORDONED)
    elif what == "fill":  # more urgent than the update, and waits for all room that becomes free
        rival = f"rival{len(fleet.cluster.workloads)}"
        fleet.start(rival, replicas=4, resources=Resources(cpu=1), constraints=(f"name=={name}",), priority=9)
    else:
        fleet.power(name, on=what == "on")


def _heal(fleet: Fleet) -> None:
    for name in "abc":
        fleet.power(name, on=True)
        fleet.change(name, availability=Availability.ACTIVE)
    for name, row in list(fleet.cluster.workloads.items()):
        if name != "w":
            fleet.cluster.put_workload(replace(row, stopping=True))
    fleet.run(70)


@settings(max_examples=150)
@given(
    st.sampled_from(list(SHAPES)),
    st.integers(1, 3),
    policies,
    st.lists(
        st.tuples(st.lists(mishaps, max_size=3), st.sampled_from(list(VERSIONS))), min_size=1, max_size=3
    ),
)
def test_an_update_ends_nothing_that_it_cannot_replace(shape, replicas, policy, rounds) -> None:
    fleet = running(**SHAPES[shape], **USUAL, replicas=replicas, update=policy)
    for before, version in rounds:
        for mishap in before:
            _happen(fleet, *mishap)
        fleet.run(50)
        serving, fleet.stopped = fleet.serving(), []
        fleet.update(**USUAL | VERSIONS[version])
        number = fleet["w"].version
        for _ in range(60):
            fleet.tick()
            assert len(fleet.serving()) >= len(serving) - max(1, policy.max_unavailable)
        fleet.wait(3600)
        rollout = fleet["w"].rollout
        assert len(fleet.serving()) >= len(serving), "each successor got its place"
        assert rollout.phase is Phase.SETTLED or rollout.why, "an update that waits says why"
        if version in {"nowhere", "too large"}:
            assert fleet.serving() == serving
        if rollout.failed == number:
            assert version == "crashes"
            assert re.fullmatch(r"replica \d on [abc]: exit code 1", rollout.reason)


@settings(max_examples=100)
@given(
    st.sampled_from(list(SHAPES)),
    st.integers(1, 3),
    policies,
    st.lists(st.tuples(mishaps, st.integers(0, 6), st.sampled_from([0, 3600])), max_size=8),
)
def test_a_good_version_arrives_whatever_happens_to_nodes_meanwhile(shape, replicas, policy, events) -> None:
    fleet = running(**SHAPES[shape], **USUAL, replicas=replicas, update=policy)
    fleet.update(command=("serve", "2"))
    for mishap, ticks, away_s in events:
        fleet.run(ticks)
        _happen(fleet, *mishap)
        if away_s:
            fleet.run(5)
            fleet.wait(away_s)
    _heal(fleet)
    row = fleet["w"]
    assert (row.version, row.rollout.failed, row.rollout.phase) == (2, None, Phase.SETTLED)
    assert [version for _, version in fleet.serving()] == [2] * row.wanted


# ---- room


@shapes
def test_an_update_that_fits_nowhere_says_why_and_goes_on_once_it_fits(shape) -> None:
    fleet = running("a", **shape)
    fleet.update(constraints=("zone==cellar",))
    fleet.wait(3600)
    rollout = fleet["w"].rollout
    assert (fleet.serving(), rollout.obstacle, rollout.failed) == ([("a", 1)], Obstacle.NO_FIT, None)
    assert "zone==cellar" in rollout.why
    fleet.change("a", labels={"zone": "cellar"})
    fleet.run()
    assert (fleet.serving(), fleet["w"].rollout.phase) == ([("a", 2)], Phase.SETTLED)


@shapes
def test_a_version_for_another_node_gets_there_unless_volumes_hold_it(shape) -> None:
    fleet = running("ab", **shape, constraints=("name==a",))
    fleet.update(constraints=("name==b",))
    fleet.run()
    assert fleet.serving() == [("a", 1) if "volumes" in shape else ("b", 2)]


def test_the_way_back_stays_free_while_a_smaller_version_is_tried() -> None:
    fleet = running("a", volumes=DATA, resources=Resources(cpu=4))
    fleet.start("rival", resources=Resources(cpu=2), priority=9)
    fleet.update(resources=Resources(cpu=1), command=CRASHES)
    fleet.run()
    assert (fleet.serving(), fleet.serving("rival")) == ([("a", 1)], [])
    fleet.update(resources=Resources(cpu=1))
    fleet.run()
    assert (fleet.serving(), fleet.serving("rival")) == ([("a", 3)], [("a", 1)])


def test_a_replica_that_loses_its_node_keeps_its_version_while_the_new_one_fits_nowhere() -> None:
    fleet = running("ab")
    fleet.update(constraints=NOWHERE)
    fleet.run(5)
    fleet.power("a", on=False)
    fleet.run(10)
    assert fleet.serving() == [("b", 1)]
    fleet.power("a", on=True)
    fleet.change("b", availability=Availability.DRAINING)
    fleet.run(10)
    assert fleet.serving() == [("a", 1)]


# ---- nodes that are off


@pytest.mark.parametrize("shape", [{"mode": Mode.DAEMON}, {"volumes": DATA, "replicas": 3}])
@pytest.mark.parametrize("off", "abc")
def test_a_canary_is_a_node_that_is_there_and_the_others_follow_when_they_are_back(shape, off) -> None:
    fleet = running(**shape, update=UpdatePolicy(canary=1))
    fleet.power(off, on=False)
    fleet.update(command=("serve", "2"))
    fleet.run()
    fleet.wait(86_400)
    assert fleet.serving() == [(name, 2) for name in "abc" if name != off]
    assert re.fullmatch(rf"replica \d is on {off}, which is down", fleet["w"].rollout.why)
    fleet.power(off, on=True)
    fleet.run()
    assert (fleet.serving(), fleet["w"].rollout.phase) == ([(name, 2) for name in "abc"], Phase.SETTLED)


@pytest.mark.parametrize("returns", [True, False])
def test_a_canary_does_not_pass_while_its_node_is_silent(returns) -> None:
    fleet = running(mode=Mode.DAEMON, update=UpdatePolicy(canary=1, max_unavailable=2))
    fleet.update(command=("serve", "2"))
    fleet.run(8)
    fleet.cut_ms["uid-a"] = fleet.now_ms
    fleet.run()
    assert fleet.serving() == [("a", 2), ("b", 1), ("c", 1)]
    if returns:
        fleet.cut_ms.clear()
    else:
        fleet.power("a", on=False)
    fleet.run(8)
    assert fleet.serving() == ([("a", 2), ("b", 2), ("c", 2)] if returns else [("b", 2), ("c", 1)])


def test_a_version_that_reached_all_nodes_that_are_there_is_the_one_to_go_back_to() -> None:
    fleet = running(mode=Mode.DAEMON)
    fleet.power("c", on=False)
    fleet.update(command=("serve", "2"))
    fleet.run()
    fleet.update(command=CRASHES)
    fleet.run()
    assert fleet.serving() == [("a", 2), ("b", 2)]


def test_boots_of_a_node_are_no_crashes_of_the_version() -> None:
    fleet = running("a", volumes=DATA)
    fleet.update(command=("serve", "2"))
    for _ in range(5):
        fleet.run(6)
        fleet.power("a", on=False)
        fleet.wait(3600)
        fleet.power("a", on=True)
    fleet.run()
    assert fleet.serving() == [("a", 2)]


def test_an_engine_that_is_down_does_not_count_against_the_version() -> None:
    fleet = running("a", **CONTAINER, volumes=DATA)
    fleet.trouble["a"] = trouble("SWL-503: no container engine is available on this node: it is off", 4)
    fleet.update(image="shop:2")
    fleet.run(20)
    fleet.wait(3600)
    assert (
        fleet["w"].rollout.why
        == "replica 0 on a: SWL-503: no container engine is available on this node: it is off"
    )
    del fleet.trouble["a"]
    fleet.run()
    assert fleet.serving() == [("a", 2)]


# ---- broken versions


@pytest.mark.parametrize(
    ("asked", "is_patient"),
    [
        ({"health": HealthCheck(http="/"), "volumes": DATA}, False),
        ({"health": HealthCheck(http="/", restart=False), "port": 80}, False),
        ({"health": HealthCheck(http="/", restart=False), "volumes": DATA}, True),
    ],
)
def test_a_failed_health_check_ends_a_version_soon_unless_it_may_migrate_data(asked, is_patient) -> None:
    fleet = running("a", **asked)
    fleet.update(command=SICK)
    fleet.run(80)
    assert fleet.serving() == ([] if is_patient else [("a", 1)])
    fleet.wait(600)
    assert fleet.serving() == [("a", 1)]
    assert fleet["w"].rollout.reason.endswith(
        "replica 0 on a: health check failed 3 times: GET / answered 500"
    )


def test_a_copy_that_is_late_without_a_reason_of_its_own_gets_one() -> None:
    fleet = running("a", health=HealthCheck(http="/", start_s=0), update=UpdatePolicy(deadline_s=20))
    fleet.update(command=SICK)
    fleet.run(40)
    expected = "no replica made progress in 20 s; replica 1 on a: the health check has not passed"
    assert fleet["w"].rollout.reason == expected


def test_crashes_while_its_database_is_away_are_not_those_of_the_version() -> None:
    shop = {**CONTAINER, "app": "shop"}
    fleet = running("a", **shop, together=Together(("w",), {"db": Condition.HEALTHY}))
    fleet.start("db", **shop, together=Together(("db",)), health=HealthCheck(tcp=True), command=SICK)
    fleet.update(command=CRASHES)
    fleet.run(30)
    assert fleet["w"].rollout.failed is None
    fleet.update("db", command=("serve",))
    fleet.run(30)
    assert fleet["w"].rollout.failed == 2


# ---- images


@pytest.mark.parametrize(
    ("news", "obstacle"),
    [
        (ImageNews(), Obstacle.IMAGE),
        (ImageNews(is_over=True, failure="no answer", may_pass=True), Obstacle.TROUBLE),
    ],
)
def test_the_old_copy_runs_until_its_node_has_the_new_image(news, obstacle) -> None:
    fleet = running("a", **CONTAINER, volumes=DATA)
    fleet.registry = news
    fleet.update(image="shop:2")
    fleet.wait(3600)
    assert (fleet.stopped, fleet["w"].rollout.obstacle) == ([], obstacle)
    fleet.registry = None
    fleet.run()
    assert fleet.serving() == [("a", 2)]


def test_an_image_that_does_not_exist_fails_the_version_and_ends_nothing() -> None:
    fleet = running("a", **CONTAINER, volumes=DATA)
    fleet.registry = ImageNews(is_over=True, failure="there is no such tag")
    fleet.update(image="shop:2")
    fleet.run(10)
    row = fleet["w"]
    assert (fleet.stopped, row.version, row.rollout.phase) == ([], 1, Phase.SETTLED)
    assert row.rollout.reason == "replica 0 on a: there is no such tag"
