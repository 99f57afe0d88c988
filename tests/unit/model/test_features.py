"""Nothing that an agent does not know is sent to it (``model/features.py``)."""

from __future__ import annotations

import enum

import msgspec
import pytest

from swarmlet.agent.connection.events import Garbled, Received
from swarmlet.agent.connection.session import Session
from swarmlet.agent.connection.session_loop import Conversation
from swarmlet.coordinator.feasibility.facts import Usage, demand_of, facts_of
from swarmlet.coordinator.feasibility.filters import refuse
from swarmlet.coordinator.nodes.dispatcher import wanted
from swarmlet.coordinator.scheduling.planner import plan
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.link.messages import Desired, encode
from swarmlet.model import features
from swarmlet.model.features import in_first_words, lacking, names, needs, supported
from swarmlet.model.spec import ContainerOptions, HealthCheck, as_hashed
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Assignment, Kind, OnPartition, WorkloadSpec
from tests.fakes.records import CLUSTER, assignment, desired, node, spec, workload


class LaterKind(enum.StrEnum):
    WASM = "wasm"


def later(**given) -> WorkloadSpec:
    return spec(**{"health": HealthCheck(http="/up"), **given})


def test_a_node_without_what_a_specification_uses_is_refused_with_the_reason() -> None:
    row = node("n2")
    refused = refuse(demand_of(later()), row, facts_of(row), Usage())
    assert refused == ("version", "the node's agent (0.1.0) does not support health checks")
    assert refuse(demand_of(later()), row, facts_of(row, features=("health",)), Usage()) is None
    assert refuse(demand_of(later(health=None)), row, facts_of(row), Usage()) is None


def test_every_agent_of_today_can_run_every_specification_of_today() -> None:
    assert lacking(needs(spec()), ()) is None
    assert lacking(needs(later()), features.names()) is None


def test_a_health_check_is_stored_and_sent_as_before_unless_it_says_what_it_restarts() -> None:
    assert b"restart" not in msgspec.msgpack.encode(HealthCheck(http="/up"))
    assert lacking(needs(later()), ("health",)) is None
    telling = needs(later(health=HealthCheck(http="/up", restart=False)))
    assert lacking(telling, ("health",)) == "health checks that only report and never restart"


def test_a_number_of_processes_needs_an_agent_that_heeds_it() -> None:
    asked = needs(spec(container=ContainerOptions(pids=9000)))
    assert lacking(asked, ("starts",)) == "process limits for containers"
    assert lacking(asked, ("pids",)) is None


def test_a_new_option_of_containers_is_a_feature_without_a_row() -> None:
    class Later(ContainerOptions, frozen=True):
        score: int = 0

    (feature,) = map(features.option_feature, {*features.later_options(Later)} - {*features.later_options()})
    used = [feature.needed_by(spec(container=one)) for one in (msgspec.UNSET, Later(), Later(score=-5))]
    assert (feature.name, used) == ("container.score", [False, False, True])


def test_what_waits_for_a_feature_is_placed_when_a_node_says_it_has_it() -> None:
    cluster = ClusterState(CLUSTER)
    cluster.load([node()], [workload()], [])
    cluster.put_workload(msgspec.structs.replace(cluster.workloads["w"], spec=later()))
    decided = plan(cluster, cluster.take_dirty_workloads(), PlanContext(0))
    assert decided.pending == {"w": "n: the node's agent (0.1.0) does not support health checks"}
    cluster.put_workload(msgspec.structs.replace(cluster.workloads["w"], pending_reason="it waits"))
    cluster.take_dirty_workloads()
    cluster.put_features("uid-n", ("health",))
    (placed,) = plan(cluster, (), PlanContext(0), cluster.take_changed_nodes()).place
    assert placed.node_uid == "uid-n"


@pytest.mark.parametrize("kind", [Kind.PROCESS, LaterKind.WASM])
def test_a_node_set_back_to_an_older_agent_is_asked_to_end_what_it_cannot_run(kind) -> None:
    cluster = ClusterState(CLUSTER)
    cluster.load([node()], [workload()], [assignment()])
    cluster.put_workload(msgspec.structs.replace(cluster.workloads["w"], spec=later(kind=kind)))
    (told,) = wanted(cluster, "uid-n", 0).assignments.values()
    assert (told.stop, told.spec) == (True, spec())
    assert type(told.spec) is WorkloadSpec
    cluster.put_features("uid-n", ("health",))
    (told,) = wanted(cluster, "uid-n", 0).assignments.values()
    assert (told.stop, told.spec) == (False, later(kind=kind))


def test_first_words_say_all_that_today_s_specifications_hold() -> None:
    whole = spec(env={"A": "b"}, constraints=("arch==arm64",), stop_grace_s=1.0, image="x")
    assert in_first_words(whole) == whole


# ---- an agent that is told something it does not know all the same


class Duties:
    def now_ms(self) -> int:
        return 77


def heard(payload: bytes):
    conversation = Conversation(Session("00", 0), None, Duties(), None)  # type: ignore[arg-type]
    return conversation._understand(payload)


def test_one_assignment_that_cannot_be_read_costs_no_other() -> None:
    strange = [
        Assignment(f"s{number}", "w", 0, 5, spec(kind=LaterKind.WASM), stop=number == 1)
        for number in range(2)
    ]
    told = Desired(9, 8, full=False, assignments=(desired("a"), *strange, desired("b")), removed=("c",))
    event = heard(encode(told))
    assert isinstance(event, Received)
    assert event.message == Desired(9, 8, False, (desired("a"), desired("b")), ("c",))  # noqa: FBT003
    assert [(seen.assignment_id, seen.epoch, seen.state) for seen in event.unread] == [
        ("s0", 5, AssignmentState.FAILED),
        ("s1", 5, AssignmentState.STOPPED),
    ]
    assert "Invalid enum value 'wasm'" in event.unread[0].reason
    assert "update the agent" in event.unread[0].reason


@pytest.mark.parametrize("garbage", [b"", b"\xc1", b"\x81\xa1t\xa4nope", b"\x81\xa1t\xa7desired"])
def test_what_is_no_desired_state_stays_garbled(garbage) -> None:
    assert isinstance(heard(garbage), Garbled)


@pytest.mark.parametrize(
    ("kind", "on_partition", "guarded", "refused"),
    [
        (Kind.CONTAINER, OnPartition.STOP, False, "guard"),
        (Kind.CONTAINER, OnPartition.STOP, True, None),
        (Kind.CONTAINER, OnPartition.KEEP, False, None),
        (Kind.PROCESS, OnPartition.STOP, False, None),
    ],
)
def test_a_container_that_must_never_run_twice_goes_where_something_outlives_the_agent(
    kind: Kind, on_partition: OnPartition, guarded: bool, refused: str | None
) -> None:
    once = spec(kind=kind, image="shop:2" if kind is Kind.CONTAINER else None, on_partition=on_partition)
    row = node("n1")
    found = refuse(demand_of(once), row, facts_of(row, features=names(guarded=guarded)), Usage())
    # Without an engine there, a container is refused for that next.
    assert (None if found is None or found.filter == "capability" else found.filter) == refused


def test_what_an_agent_says_that_this_version_does_not_know_is_dropped() -> None:
    assert supported(("teleport", *names(guarded=False))) == names(guarded=False)


def test_options_of_a_container_are_hashed_in_the_bytes_of_earlier_releases() -> None:
    packed = msgspec.msgpack.encode({"container": ContainerOptions(init=False)})
    assert as_hashed(packed) == b"\x81\xa9container\x81\xa4init\xc2"
    binary = msgspec.msgpack.encode([packed, 1])
    assert as_hashed(binary) == binary
