"""The planner of waves: its laws for any situation, and whole updates of made-up fleets."""

from __future__ import annotations

from collections import Counter
from itertools import count

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from swarmlet.coordinator.updating import waves
from swarmlet.coordinator.updating.unfinished_tasks import list_process_tasks
from swarmlet.coordinator.updating.update_view import view_of
from swarmlet.coordinator.updating.waves import Node, Situation, UpdateRequest, plan, progress_of
from swarmlet.model.node_updates import (
    NodeUpdateRecord,
    NodeUpdateRequest,
    Progress,
    Stage,
    Step,
    UpdateState,
)
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.updates import FailedUpdate, UpdateStatus
from swarmlet.model.workload import Kind, RestartPolicy
from tests.fakes.records import assignment, workload
from tests.fakes.releases import Signer
from tests.unit.coordinator.state.test_retention import cluster

OLD, NEW = "0.2.0", "0.3.0"
RELEASES = tuple(Signer().describe(b"agent", NEW, processor) for processor in ("x86_64", "arm64"))
UPDATE = NodeUpdateRecord("u", NEW, RELEASES, NodeUpdateRequest(), 0, 0)
ABLE = UpdateStatus("x86_64")
ASKED = Step("a", Stage.SWITCHING, 0, wave=1)
PATIENCE_MS = (UPDATE.request.trial_s + waves.RETURN_S) * 1000

statuses = st.builds(
    UpdateStatus,
    processor=st.sampled_from(["x86_64", "x86_64", "arm64", "armv7"]),
    refusal=st.sampled_from(["", "", "", "its owner said no"]),
    on_trial=st.booleans(),
)


@st.composite
def situations(draw: st.DrawFn) -> Situation:
    nodes, steps = [], {}
    for uid in map(str, range(draw(st.integers(0, 12)))):
        stage = draw(st.sampled_from([None] * 12 + [Stage.UPDATED] * 6 + list(Stage)))
        version = NEW if stage is Stage.UPDATED else draw(st.sampled_from([OLD, OLD, OLD, NEW, "0.10.0"]))
        node = Node(uid, uid, version, votes=draw(st.booleans()))
        if draw(st.integers(0, 4)):
            errand = draw(st.sampled_from([UpdateRequest.READY] * 4 + list(UpdateRequest)))
            node = node._replace(connected_s=draw(st.floats(0, 30)), status=draw(statuses), errand=errand)
        nodes.append(node)
        if stage is not None:
            steps[uid] = Step(uid, stage, 0, draw(st.integers(1, 3)))
    request = NodeUpdateRequest(wave=draw(st.none() | st.integers(1, 9)), downloads=draw(st.integers(1, 4)))
    update = replace(UPDATE, request=request, stopped=not draw(st.integers(0, 9)))
    closed = draw(st.sampled_from(["", "", "", "closed"]))
    return Situation(update, steps, nodes, 1000, closed=closed, spare_votes=draw(st.integers(0, 2)))


def wave_of(now: Situation) -> list[Node]:
    asked = {step.node_uid for step in plan(now).steps if step.stage is Stage.SWITCHING}
    return [node for node in now.nodes if node.uid in asked]


@given(situations())
def test_a_wave_begins_only_in_the_window_after_the_one_before_and_while_nothing_failed(
    now: Situation,
) -> None:
    stages = {step.stage for step in now.steps.values()}
    if now.closed or now.update.stopped or stages & {Stage.SWITCHING, Stage.FAILED}:
        assert wave_of(now) == []


@given(situations())
def test_a_wave_has_one_node_more_than_were_updated_also_of_each_processor(now: Situation) -> None:
    wave = wave_of(now)
    updated = [node for node in now.nodes if now.steps.get(node.uid, ASKED).stage is Stage.UPDATED]
    assert len(wave) <= min(len(updated) + 1, now.update.request.wave or max(1, len(now.nodes) // 4))
    for processor, number in Counter(node.processor for node in wave).items():
        assert number <= 1 + sum(node.processor == processor for node in updated)


@given(situations())
def test_a_wave_leaves_the_coordinators_their_majority(now: Situation) -> None:
    assert sum(node.votes for node in wave_of(now)) <= now.spare_votes


@given(situations())
def test_only_nodes_are_asked_that_are_there_behind_and_willing(now: Situation) -> None:
    assert all(node.errand is UpdateRequest.READY for node in wave_of(now))
    for node in (*wave_of(now), *plan(now).downloads):
        assert (node.version, node.status.refusal) == (OLD, "")
        assert node.processor in {"x86_64", "arm64"}


@given(situations())
def test_no_more_nodes_download_than_allowed(now: Situation) -> None:
    running = sum(progress_of(now, node)[0] is Progress.DOWNLOADING for node in now.nodes)
    assert len(plan(now).downloads) <= max(0, now.update.request.downloads - running)
    assert waves.goes_on(now) or not plan(now).downloads


def carried_out(nodes: list[Node], broken: frozenset[str] = frozenset(), **request) -> Situation:
    """Return the end of an update of nodes that do at once what they are asked."""
    now = Situation(replace(UPDATE, request=NodeUpdateRequest(**request)), {}, nodes, 0, spare_votes=1)
    for second in count():
        decided, by_uid = plan(now), {node.uid: node for node in now.nodes}
        if decided == waves.Plan():
            break
        assert second < 500
        by_uid |= {node.uid: node._replace(errand=UpdateRequest.READY) for node in decided.downloads}
        for step in (step for step in decided.steps if step.stage is Stage.SWITCHING):
            node = by_uid[step.node_uid]._replace(errand=UpdateRequest.NONE)
            failed = FailedUpdate(NEW, waves.attempt_of(now.update, step), "it crashed")
            by_uid[node.uid] = (
                node._replace(status=replace(ABLE, failed=failed))
                if node.uid in broken
                else node._replace(version=NEW)
            )
        steps = {**now.steps, **{step.node_uid: step for step in decided.steps}}
        now = now._replace(steps=steps, nodes=list(by_uid.values()), now_ms=second * 1000)
    return now


def fleet(size: int) -> list[Node]:
    return [Node(f"{number:02}", f"shop-{number}", OLD, 1.0, ABLE) for number in range(size)]


@given(situations())
def test_every_node_that_is_there_and_willing_is_updated_whatever_the_others_are(start: Situation) -> None:
    nodes = [
        node._replace(errand=UpdateRequest.NONE, status=replace(node.status, on_trial=False))
        for node in start.nodes
    ]
    able = {
        node.uid for node in nodes if progress_of(Situation(UPDATE, {}, nodes, 0), node)[0] is Progress.QUEUED
    }
    end = carried_out(nodes, downloads=start.update.request.downloads)
    assert {uid: step.stage for uid, step in end.steps.items()} == dict.fromkeys(able, Stage.UPDATED)
    assert view_of(end, str).state is UpdateState.DONE


def test_waves_grow_from_a_canary_to_a_quarter_of_the_fleet() -> None:
    sizes = Counter(step.wave for step in carried_out(fleet(40), downloads=40).steps.values())
    assert list(sizes.values()) == [1, 2, 4, 8, 10, 10, 5]


def test_a_node_that_goes_back_halts_the_update_after_its_wave() -> None:
    view = view_of(carried_out(fleet(40), frozenset({"04"}), downloads=40), lambda uid: f"shop-{int(uid)}")
    assert (view.state, view.reason) == (
        UpdateState.HALTED,
        "shop-4: the node rolled back to 0.2.0: it crashed",
    )
    assert (view.counts["updated"], view.counts["failed"], view.counts["ready"]) == (6, 1, 33)


def back(attempt: str, *, interrupted: bool = False) -> Node:
    return Node("a", "a", OLD, 1.0, replace(ABLE, failed=FailedUpdate(NEW, attempt, "why", interrupted)))


TRIED = replace(ABLE, on_trial=True)


@pytest.mark.parametrize(
    ("node", "step", "now_ms", "stage"),
    [
        (Node("a", "a", OLD, 99.0, ABLE, UpdateRequest.SWITCHING), ASKED, 1000, None),
        (Node("a", "a", OLD), ASKED, PATIENCE_MS - 1, None),
        (Node("a", "a", OLD), ASKED, PATIENCE_MS, Stage.FAILED),
        (Node("a", "a", NEW), ASKED, PATIENCE_MS, Stage.FAILED),
        (Node("a", "a", OLD, 999.0, ABLE, UpdateRequest.SWITCHING), ASKED, PATIENCE_MS, Stage.FAILED),
        (Node("a", "a", NEW, waves.KEPT_AFTER_S - 1, TRIED), ASKED, PATIENCE_MS, None),
        (Node("a", "a", NEW, waves.KEPT_AFTER_S, TRIED), ASKED, 1000, Stage.UPDATED),
        (Node("a", "a", NEW, 0.0, ABLE), ASKED, 1000, Stage.UPDATED),
        (back("u-1"), ASKED, 0, Stage.FAILED),
        (back("u-1"), replace(ASKED, stage=Stage.UPDATED), 0, Stage.FAILED),
        (back("u-1"), replace(ASKED, stage=Stage.AGAIN), 0, None),
        (back("u-1", interrupted=True), ASKED, 0, Stage.AGAIN),
        (back("u-1", interrupted=True), replace(ASKED, interruptions=2), 0, Stage.FAILED),
        (back("of-another-update"), ASKED, 0, Stage.AGAIN),
    ],
)
def test_a_trial_ends_by_what_the_node_says_or_by_its_silence(
    node: Node, step: Step, now_ms: int, stage: Stage | None
) -> None:
    steps = plan(Situation(UPDATE, {"a": step}, [node], now_ms)).steps
    assert [step.stage for step in steps] == ([] if stage is None else [stage])


def test_a_broken_connection_is_not_blamed_on_the_new_version() -> None:
    (step,) = plan(Situation(UPDATE, {"a": ASKED}, [Node("a", "a", OLD, 1.0, ABLE)], 1000)).steps
    assert step.stage is Stage.AGAIN
    assert step.reason.endswith(f"the connection to the node broke, and the node still runs {OLD}")


def test_a_flapping_node_goes_last_and_then_waits_for_a_stable_connection() -> None:
    flapping, other = (Node(name, name, OLD, 5.0, ABLE, UpdateRequest.READY) for name in "ab")
    steps = {"a": ASKED}
    for _ in range(waves.MOST_INTERRUPTIONS):
        (broken,) = plan(Situation(UPDATE, steps, [flapping], 1000)).steps
        assert wave_of(Situation(UPDATE, {"a": broken}, [flapping, other], 1000)) == [other]
        alone = Situation(UPDATE, {"a": broken}, [flapping], 1000)
        steps = {step.node_uid: step for step in plan(alone).steps}
    assert (steps, progress_of(alone, flapping)[0]) == ({}, Progress.AWAY)
    stable = flapping._replace(connected_s=waves.STABLE_S)
    assert wave_of(alone._replace(nodes=[stable])) == [stable]


def test_silence_while_no_coordinator_led_does_not_count() -> None:
    now = Situation(UPDATE, {"a": ASKED}, [Node("a", "a", OLD)], 2 * PATIENCE_MS, 2 * PATIENCE_MS - 1000)
    assert plan(now) == waves.Plan()


def test_after_a_retry_the_node_that_failed_is_the_canary() -> None:
    nodes = [node._replace(errand=UpdateRequest.READY) for node in fleet(12)]
    nodes[:3] = [node._replace(version=NEW) for node in nodes[:3]]
    steps = {node.uid: Step(node.uid, Stage.UPDATED, 0, 1) for node in nodes[:3]}
    steps["07"] = Step("07", Stage.AGAIN, 5000, 2)
    now = Situation(replace(UPDATE, resumed_ms=5000), steps, nodes, 6000)
    assert plan(now).steps == (Step("07", Stage.SWITCHING, 6000, 3),)


def test_a_node_that_had_the_version_and_was_rolled_back_by_hand_is_left_as_it_is() -> None:
    nodes = [Node(uid, uid, OLD, connected_s=5, status=ABLE) for uid in "ab"]
    now = Situation(UPDATE, {}, nodes, 1000, were_current={"a"})
    (step,) = plan(now).steps
    now = now._replace(steps={"a": step})
    assert "rolled back on the node itself" in waves.progress_of(now, nodes[0])[1]
    assert plan(now).downloads == (nodes[1],)


def test_a_node_waits_for_its_process_tasks_and_holds_up_no_other() -> None:
    work = [
        workload("train", mode=Mode.BATCH),
        workload("once", restart=RestartPolicy.NEVER),
        workload("web", mode=Mode.SERVICE),
        workload("boxed", mode=Mode.BATCH, kind=Kind.CONTAINER, image="busybox"),
        workload("done", mode=Mode.BATCH),
    ]
    running = [assignment(name, state=AssignmentState.RUNNING) for name in ("train", "once", "web", "boxed")]
    state = cluster(
        workloads=work, assignments=[*running, assignment("done", state=AssignmentState.SUCCEEDED)]
    )
    idle = Node("b", "b", OLD, 30, ABLE, UpdateRequest.READY)
    busy = idle._replace(uid="a", name="a", tasks=list_process_tasks(state, "uid-n"))
    now = Situation(UPDATE, {}, [busy, idle], 1000)
    assert wave_of(now) == [idle]
    assert wave_of(now._replace(nodes=[busy])) == []
    assert "once its tasks have finished: once, train;" in waves.progress_of(now, busy)[1].replace(
        " and", ","
    )
