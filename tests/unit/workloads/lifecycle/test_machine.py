"""The law of one assignment's life, event by event."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.errors import Code
from swarmlet.model.causes import Cause, CauseKind, cause_of, is_unseen
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.workload import OnPartition, RestartPolicy
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle import machine, restarts, transitions
from swarmlet.workloads.lifecycle.machine import IllegalTransitionError, recover, step
from swarmlet.workloads.lifecycle.replica import RESERVE, Now, Phase, Replica, Sight
from tests.unit.workloads.samples import NOW, replica

LATER = Now(boot=NOW.boot + 5, ms=NOW.ms + 5000, jitter=0.5)


def drive(start: Replica, *events: ev.Event, now: Now = NOW) -> tuple[Replica, list[ev.Action]]:
    """Feed events; an attempt of -1 stands for the replica's own."""
    actions: list[ev.Action] = []
    for event in events:
        own = isinstance(event, ev.Attempted) and event.attempt == -1
        start, done = step(start, replace(event, attempt=start.attempt) if own else event, now)
        actions += done
    return start, actions


def running(**fields: object) -> Replica:
    return drive(replica(**fields), ev.Begin(), ev.Prepared(-1), ev.Started(-1))[0]


def kinds(actions: list[ev.Action] | tuple[ev.Action, ...]) -> list[str]:
    return [type(action).__name__ for action in actions]


def test_a_replica_is_on_disk_before_it_is_prepared() -> None:
    _, actions = step(replica(), ev.Begin(), NOW)
    assert kinds(actions) == ["Journal", "Observe", "Prepare"]


def test_a_good_end_is_on_disk_before_it_is_told() -> None:
    ended, actions = step(running(), ev.Exited(1, Exit(code=0)), LATER)
    assert (ended.state, ended.reason, ended.exit_code) == (State.SUCCEEDED, "exit code 0", 0)
    assert kinds(actions) == ["Journal", "Observe", "Clean"]
    assert ended.since_ms == LATER.ms


@pytest.mark.parametrize(
    ("exit_", "reason", "code"),
    [
        (Exit(code=3), "exit code 3", 3),
        (Exit(signal=9), "killed by signal 9 (out of memory?)", 137),
        (Exit(signal=9, out_of_memory=False), "killed by signal 9 (SIGKILL)", 137),
        (Exit(signal=9, out_of_memory=True), "killed: out of memory", 137),
        (Exit(signal=11), "killed by signal 11 (SIGSEGV)", 139),
        (Exit(signal=63), "killed by signal 63", 191),
        (Exit(code=1, detail="the engine lost it"), "the engine lost it", 1),
    ],
)
def test_a_bad_end_says_why(exit_: Exit, reason: str, code: int) -> None:
    ended, _ = step(running(), ev.Exited(1, exit_), NOW)
    assert (ended.phase, ended.state, ended.reason, ended.exit_code) == (
        Phase.ENDED,
        State.FAILED,
        reason,
        code,
    )


@pytest.mark.parametrize("policy", RestartPolicy)
def test_what_never_ran_ends_without_a_code_and_is_not_tried_again(policy: RestartPolicy) -> None:
    never = Exit(code=127, unstarted="SWL-501: the command nope does not exist")
    ended, _ = step(running(restart=policy), ev.Exited(1, never), NOW)
    assert (ended.phase, ended.state, ended.reason, ended.exit_code) == (
        Phase.ENDED,
        State.FAILED,
        never.unstarted,
        None,
    )


@pytest.mark.parametrize(
    ("policy", "exit_", "again"),
    [
        (RestartPolicy.NEVER, Exit(code=1), False),
        (RestartPolicy.ON_FAILURE, Exit(code=0), False),
        (RestartPolicy.ON_FAILURE, Exit(code=1), True),
        (RestartPolicy.ON_FAILURE, Exit(signal=9), True),
        (RestartPolicy.ALWAYS, Exit(code=0), True),
    ],
)
def test_the_restart_policy_decides_about_another_run(
    policy: RestartPolicy, exit_: Exit, again: bool
) -> None:
    after, actions = step(running(restart=policy), ev.Exited(1, exit_), NOW)
    assert (after.phase is Phase.BACKING_OFF) is again
    assert any(isinstance(action, ev.SetTimer) for action in actions) is again


@pytest.mark.parametrize(
    ("mode", "unseen", "again"),
    [
        (Mode.SERVICE, True, True),
        (Mode.DAEMON, True, True),
        (Mode.SERVICE, False, False),
        (None, True, False),
    ],
)
def test_a_service_that_ended_well_with_its_device_starts_again(
    mode: Mode | None, unseen: bool, again: bool
) -> None:
    service = running(restart=RestartPolicy.ON_FAILURE, mode=mode)
    after, _ = step(service, ev.Exited(1, Exit(code=0, unseen=unseen)), NOW)
    assert (after.phase is Phase.BACKING_OFF) is again


@pytest.mark.parametrize("retries", [0, 3])
def test_reboots_neither_lengthen_the_pause_nor_use_up_the_retries_of_a_service(retries: int) -> None:
    one = running(restart=RestartPolicy.ON_FAILURE, mode=Mode.SERVICE, retries=retries)
    for _ in range(12):
        one, actions = drive(one, ev.Exited(-1, Exit(code=255, unseen=True)))
        assert [action.delay for action in actions if isinstance(action, ev.SetTimer)] == [1.0]
        one, _ = drive(one, ev.RestartDue(-1), ev.Prepared(-1), ev.Started(-1))
    assert one.failed == 0


def test_pauses_double_up_to_a_bound_and_a_steady_run_begins_anew() -> None:
    one, delays = running(restart=RestartPolicy.ALWAYS), []
    for _ in range(12):
        one, actions = drive(one, ev.Exited(-1, Exit(code=1)))
        delays += [action.delay for action in actions if isinstance(action, ev.SetTimer)]
        one, _ = drive(one, ev.RestartDue(-1), ev.Prepared(-1), ev.Started(-1))
    assert delays[:4] == [1.0, 2.0, 4.0, 8.0]
    assert delays[-1] == restarts.BACKOFF_MAX_S
    assert one.restarts == 12
    steady = Now(boot=NOW.boot + restarts.STEADY_S, ms=NOW.ms, jitter=0.5)
    _, timers = step(one, ev.Exited(one.attempt, Exit(code=1)), steady)
    assert [a.delay for a in timers if isinstance(a, ev.SetTimer)] == [1.0]


def test_jitter_spreads_a_pause_by_a_quarter() -> None:
    assert restarts.backoff_s(3, 0.0) == 6.0
    assert restarts.backoff_s(3, 1.0) == 10.0
    assert restarts.backoff_s(10_000, 1.0) == restarts.BACKOFF_MAX_S * 1.25


def test_stopping_sends_term_waits_the_grace_and_kills() -> None:
    one, actions = step(running(stop_grace_s=7.0), ev.StopAsked("stopped on request"), NOW)
    assert kinds(actions) == ["Terminate", "SetTimer", "Observe", "Journal"]
    assert isinstance(actions[1], ev.SetTimer)
    assert actions[1].delay == 7.0
    one, actions = step(one, ev.GraceOver(one.attempt), NOW)
    assert (one.phase, kinds(actions)) == (Phase.KILLING, ["Kill", "SetTimer"])
    one, _ = step(one, ev.Exited(one.attempt, Exit(signal=9)), NOW)
    assert (one.state, one.exit_code) == (State.STOPPED, 137)
    assert "killed" in one.reason


def test_whatever_the_exit_code_a_stopped_replica_is_stopped() -> None:
    for exit_ in (Exit(code=0), Exit(code=3), Exit(signal=15)):
        one, _ = drive(running(), ev.StopAsked("stopped on request"), ev.Exited(-1, exit_))
        assert (one.state, one.reason) == (State.STOPPED, "stopped on request")


def test_what_the_node_ends_for_cause_has_failed() -> None:
    one, _ = drive(running(), ev.StopAsked("too much disk", failed=True), ev.Exited(-1, Exit(signal=15)))
    assert (one.state, one.reason) == (State.FAILED, "too much disk")


def test_a_stop_before_the_start_ends_it_and_gives_up_the_preparation() -> None:
    one, actions = drive(replica(), ev.Begin(), ev.StopAsked("stopped on request"))
    assert one.state is State.STOPPED
    assert "Cancel" in kinds(actions)
    after, late = step(one, ev.Prepared(1), NOW)
    assert (after, late) == (one, ())


def test_a_stop_while_it_starts_is_carried_out_once_it_runs() -> None:
    one, actions = drive(replica(), ev.Begin(), ev.Prepared(-1), ev.StopAsked("stopped on request"))
    assert one.phase is Phase.STARTING
    assert "Terminate" not in kinds(actions)
    one, actions = drive(one, ev.Started(-1))
    assert one.phase is Phase.STOPPING
    assert "Terminate" in kinds(actions)


def test_a_dropped_replica_is_removed_told_and_forgotten_once_acknowledged() -> None:
    one, actions = drive(running(), ev.Dropped("gone"), ev.Exited(-1, Exit(code=0)))
    assert kinds(actions)[-3:] == ["Journal", "Observe", "Remove"]
    assert step(one, ev.Acknowledged(one.sequence - 1), NOW)[1] == ()
    assert kinds(step(one, ev.Acknowledged(one.sequence), NOW)[1]) == ["Forget"]


def test_what_was_over_when_it_was_dropped_is_forgotten_at_once() -> None:
    one, _ = drive(running(), ev.Exited(-1, Exit(code=0)))
    assert kinds(step(one, ev.Dropped("gone"), NOW)[1]) == ["Remove", "Forget"]


@pytest.mark.parametrize("passing", [True, False])
@pytest.mark.parametrize("policy", list(RestartPolicy))
def test_a_failure_that_may_pass_is_tried_again_only_when_restarts_are_wanted(
    passing: bool, policy: RestartPolicy
) -> None:
    one, _ = drive(replica(restart=policy), ev.Begin(), ev.Failed(-1, "no engine", passing=passing))
    again = passing and policy is not RestartPolicy.NEVER
    assert one.phase is (Phase.BACKING_OFF if again else Phase.ENDED)


@pytest.mark.parametrize("code", ["SWL-301", "SWL-503", "SWL-508"])
def test_a_task_waits_with_a_fault_of_its_node_until_another_could_have_taken_it(code: str) -> None:
    fault = ev.Failed(-1, f"{code}: it does not work", passing=True, cause=Cause(CauseKind.ERROR, code))
    one, _ = drive(replica(restart=RestartPolicy.NEVER), ev.Begin(), fault)
    for _ in range(6):
        assert one.phase is Phase.BACKING_OFF
        one, _ = drive(one, ev.RestartDue(-1), fault)
    assert one.phase is Phase.ENDED


@pytest.mark.parametrize("policy", list(RestartPolicy))
def test_what_cannot_be_fetched_is_tried_again_by_growing_pauses_and_says_why_all_the_time(
    policy: RestartPolicy,
) -> None:
    one, _ = drive(replica(restart=policy), ev.Begin())
    for pause in (1, 2, 4, 8):
        one, actions = drive(one, ev.Failed(-1, "no route", waits=True))
        assert one.reason == f"no route; is tried again in {pause} s"
        assert ev.SetTimer(ev.Timer.RESTART, one.attempt, float(pause)) in actions
        one, _ = drive(one, ev.RestartDue(-1))
        assert (one.phase, one.reason) == (Phase.PREPARING, "no route; is being tried again")
    one, _ = drive(one, ev.Prepared(-1), ev.Started(-1))
    assert (one.state, one.reason, one.restarts) == (State.RUNNING, "", 0)
    # What ends later has nothing to do with it.
    one, _ = drive(one, ev.Exited(-1, Exit(code=1)))
    assert "route" not in one.reason


def test_what_ran_before_a_reboot_waits_for_its_engine() -> None:
    one, _ = recover(running(), NOW)
    one, _ = drive(one, ev.Begin(), ev.Failed(-1, "no engine", passing=True))
    assert one.phase is Phase.BACKING_OFF


def test_a_lapsed_lease_suspends_a_stop_replica_and_leaves_a_keep_one() -> None:
    assert step(running(), ev.LeaseLapsed(), NOW) == (running(), ())
    one, actions = step(running(on_partition=OnPartition.STOP), ev.LeaseLapsed(), NOW)
    assert kinds(actions) == ["Terminate", "SetTimer", "Observe"]
    assert isinstance(actions[1], ev.SetTimer)
    assert actions[1].delay == transitions.LAPSE_GRACE_S
    one, _ = drive(one, ev.Exited(-1, Exit(signal=15)))
    assert (one.phase, one.reason) == (Phase.WAITING, machine.LAPSED)
    one, _ = drive(one, ev.Begin(), ev.Prepared(-1), ev.Started(-1))
    assert (one.phase, one.restarts) == (Phase.RUNNING, 1)


def test_a_lapse_shortens_the_grace_of_a_replica_being_stopped() -> None:
    one = running(on_partition=OnPartition.STOP, stop_grace_s=60.0)
    one, _ = drive(one, ev.StopAsked("stopped on request"))
    _, actions = step(one, ev.LeaseLapsed(), NOW)
    assert [a.delay for a in actions if isinstance(a, ev.SetTimer)] == [transitions.LAPSE_GRACE_S]


def test_a_stop_asked_while_suspended_makes_it_end_for_good() -> None:
    one, _ = drive(
        running(on_partition=OnPartition.STOP),
        ev.LeaseLapsed(),
        ev.StopAsked("stopped on request"),
        ev.Exited(-1, Exit(code=0)),
    )
    assert (one.phase, one.state) == (Phase.ENDED, State.STOPPED)


def test_recovery_looks_for_a_container_and_starts_a_process_again() -> None:
    process, actions = recover(running(), NOW)
    assert (process.phase, actions) == (Phase.WAITING, ())
    container, actions = recover(running(image="x"), NOW)
    assert (container.phase, kinds(actions)) == (Phase.ADOPTING, ["Adopt"])
    adopted, _ = drive(container, ev.Adopted(-1))
    assert adopted.phase is Phase.RUNNING
    assert adopted.restarts == 0
    gone, _ = drive(container, ev.NotFound(-1))
    assert gone.phase is Phase.WAITING


def test_a_process_that_ended_with_its_agent_is_not_reported_as_running() -> None:
    first = recover(running(), LATER)[0].observation()
    assert (first.state, first.restarts, first.since_ms) == (State.PREPARING, 1, LATER.ms)


def test_recovery_of_what_was_to_stop_does_not_start_it_again() -> None:
    process, _ = drive(running(), ev.StopAsked("stopped on request"))
    process, actions = recover(process, NOW)
    assert process.state is State.STOPPED
    assert "Journal" in kinds(actions)
    container, _ = drive(running(image="x"), ev.StopAsked("stopped on request"))
    container, _ = recover(container, NOW)
    found, actions2 = drive(container, ev.Adopted(-1))
    assert (found.phase, "Terminate" in kinds(actions2)) == (Phase.STOPPING, True)
    missing, _ = drive(container, ev.NotFound(-1))
    assert missing.state is State.STOPPED


def test_recovery_tells_an_end_that_was_not_acknowledged() -> None:
    one, _ = drive(running(), ev.Exited(-1, Exit(code=0)))
    same, actions = recover(one, NOW)
    assert (same, kinds(actions)) == (one, ["Observe"])
    one, _ = drive(one, ev.Acknowledged(one.sequence))
    assert recover(one, NOW) == (one, ())


def test_an_engine_that_cannot_be_asked_is_asked_again() -> None:
    one, _ = recover(running(image="x"), NOW)
    one, actions = drive(one, ev.AdoptFailed(-1, "no engine"))
    assert (one.phase, kinds(actions)) == (Phase.ADOPTING, ["SetTimer"])
    _, actions = drive(one, ev.AdoptDue(-1))
    assert kinds(actions) == ["Adopt"]


def test_the_time_without_an_engine_hides_a_failed_check_only_until_the_engine_is_back() -> None:
    one, _ = drive(running(image="x"), ev.Unhealthy(-1, "is sick", Cause(CauseKind.CHECK_FAILED)))
    before = one.observation()
    one, _ = drive(one, ev.Sighted(-1, Sight.ALIVE))
    assert cause_of(one.observation()) == Cause(CauseKind.CHECK_FAILED, Code.ENGINE_MISSING)
    one, actions = drive(one, ev.Sighted(-1, Sight.UNKNOWN))
    assert (kinds(actions), is_unseen(one.observation())) == (["Observe"], True)
    assert drive(one, ev.Sighted(-1, Sight.UNKNOWN)) == (one, [])
    one, _ = drive(one, ev.Sighted(-1, Sight.WATCHED))
    assert one.observation() == replace(before, sequence=before.sequence + 3)


def test_sequences_are_reserved_on_disk_before_they_are_used() -> None:
    one = replica()
    highest = one.reserved
    for n in range(3 * RESERVE):
        one, actions = step(one, ev.Hold(f"reason {n}"), NOW)
        if any(isinstance(action, ev.Journal) for action in actions):
            assert kinds(actions)[0] == "Journal"
            highest = one.reserved
        assert one.sequence <= highest
    before = one.sequence
    assert recover(one, NOW)[0].sequence >= before


def test_saying_the_same_again_is_no_observation() -> None:
    one, _ = step(replica(), ev.Hold("no room"), NOW)
    assert step(one, ev.Hold("no room"), LATER) == (one, ())


def test_since_when_a_replica_is_well_is_told_once() -> None:
    one, actions = step(running(), ev.Healthy(1), LATER)
    (told,) = [action.observation for action in actions if isinstance(action, ev.Observe)]
    assert (told.state, told.since_ms, told.healthy_ms) == (State.RUNNING, NOW.ms, LATER.ms)
    assert step(one, ev.Healthy(1), Now(boot=NOW.boot + 50, ms=NOW.ms + 50_000)) == (one, ())


def test_a_replica_whose_check_only_tells_runs_on_while_it_is_unhealthy() -> None:
    one, _ = drive(running(image="x"), ev.Healthy(-1, "no limit of memory"))
    one, actions = drive(one, ev.Unhealthy(-1, "no answer"), now=LATER)
    assert (one.phase, one.state, one.reason, one.healthy_ms) == (
        Phase.RUNNING, State.RUNNING, "no answer", None,
    )  # fmt: skip
    assert kinds(actions) == ["Observe", "Journal"]
    assert drive(one, ev.Unhealthy(-1, "no answer"), now=LATER) == (one, [])
    one, _ = drive(one, ev.Healthy(-1, "no limit of memory"), now=LATER)
    assert (one.restarts, one.reason, one.healthy_ms) == (0, "no limit of memory", LATER.ms)


@pytest.mark.parametrize("policy", list(RestartPolicy))
def test_what_is_given_up_ends_and_has_failed_whatever_its_exit_code(policy: RestartPolicy) -> None:
    one, actions = drive(running(restart=policy), ev.Healthy(-1), ev.GivenUp(-1, "no answer"))
    assert (one.phase, one.state, one.reason, one.healthy_ms) == (
        Phase.STOPPING, State.STOPPING, "no answer", None,
    )  # fmt: skip
    assert "Terminate" in kinds(actions)
    one, _ = drive(one, ev.Exited(-1, Exit(code=0)))
    if policy is RestartPolicy.NEVER:
        assert (one.state, one.reason) == (State.FAILED, "no answer")
        return
    assert (one.phase, one.reason, one.restarts) == (Phase.BACKING_OFF, "no answer; starts again in 1 s", 1)
    one, _ = drive(one, ev.RestartDue(-1), ev.Prepared(-1), ev.Started(-1), ev.Exited(-1, Exit(code=3)))
    assert one.reason.startswith("exit code 3")


def test_what_is_given_up_and_killed_starts_again_too() -> None:
    one, _ = drive(running(restart=RestartPolicy.ALWAYS), ev.GivenUp(-1, "no answer"), ev.GraceOver(-1))
    one, _ = drive(one, ev.GivenUp(-1, "late"), ev.Healthy(-1), ev.Exited(-1, Exit(signal=9)))
    assert (one.phase, one.reason) == (Phase.BACKING_OFF, "no answer; starts again in 1 s")


def test_what_was_given_up_once_is_a_new_run_after_a_crash_of_the_agent() -> None:
    one, _ = drive(running(retries=2), ev.GivenUp(-1, "silent"), ev.Exited(-1, Exit(signal=15)))
    assert (one.phase, one.failing) == (Phase.BACKING_OFF, "")
    again, _ = recover(one, NOW)
    assert (again.phase, again.restarts) == (Phase.WAITING, one.restarts + 1)


def test_what_is_given_up_waits_for_the_lease_that_lapsed_meanwhile() -> None:
    one = running(on_partition=OnPartition.STOP, restart=RestartPolicy.ALWAYS)
    for late in ((), (ev.GraceOver(-1),)):
        ended, _ = drive(
            one, ev.GivenUp(-1, "no answer"), *late, ev.LeaseLapsed(), ev.Exited(-1, Exit(code=0))
        )
        assert (ended.phase, ended.reason) == (Phase.WAITING, machine.LAPSED)


def test_what_is_given_up_ends_for_good_when_it_is_stopped_meanwhile() -> None:
    one, _ = drive(
        running(restart=RestartPolicy.ALWAYS), ev.GivenUp(-1, "no answer"), ev.StopAsked("stopped")
    )
    one, _ = drive(one, ev.Exited(-1, Exit(code=0)))
    assert (one.state, one.reason) == (State.STOPPED, "stopped")


def test_a_container_that_was_well_still_is_after_a_restart_of_the_agent() -> None:
    one, actions = drive(running(image="x"), ev.Healthy(-1), now=LATER)
    assert kinds(actions) == ["Observe", "Journal"]
    one, _ = drive(recover(one, NOW)[0], ev.Adopted(-1))
    assert (one.phase, one.healthy_ms) == (Phase.RUNNING, LATER.ms)
    anew, _ = drive(recover(one, NOW)[0], ev.NotFound(-1), ev.Begin(), ev.Prepared(-1), ev.Started(-1))
    assert anew.healthy_ms is None


@pytest.mark.parametrize("policy", [RestartPolicy.NEVER, RestartPolicy.ON_FAILURE])
def test_a_task_that_fails_is_tried_again_so_often_and_each_time_is_a_restart(policy: RestartPolicy) -> None:
    one, pauses = running(retries=2, restart=policy), []
    for _ in range(2):
        one, actions = drive(one, ev.Exited(-1, Exit(code=4)))
        pauses += [action.delay for action in actions if isinstance(action, ev.SetTimer)]
        one, _ = drive(one, ev.RestartDue(-1), ev.Prepared(-1), ev.Started(-1))
    assert (pauses, one.restarts) == ([1.0, 2.0], 2)
    failed, _ = drive(one, ev.Exited(-1, Exit(code=4)))
    assert (failed.state, failed.reason, failed.restarts) == (State.FAILED, "exit code 4", 2)
    well, _ = drive(one, ev.Exited(-1, Exit(code=0)))
    assert (well.state, well.restarts) == (State.SUCCEEDED, 2)


def test_tries_are_not_forgotten_by_a_restart_of_the_agent() -> None:
    one, _ = drive(running(retries=1), ev.Exited(-1, Exit(code=4)))
    one, _ = drive(
        recover(one, NOW)[0], ev.Begin(), ev.Prepared(-1), ev.Started(-1), ev.Exited(-1, Exit(code=4))
    )
    assert one.state is State.FAILED


def test_what_cannot_be_started_costs_a_task_its_tries_too() -> None:
    one = replica(retries=1)
    one, _ = drive(one, ev.Begin(), ev.Failed(-1, "no engine", passing=True))
    assert one.phase is Phase.BACKING_OFF
    one, _ = drive(one, ev.RestartDue(-1), ev.Failed(-1, "no engine", passing=True))
    assert (one.state, one.reason) == (State.FAILED, "no engine")


def test_a_run_that_takes_too_long_is_ended_and_has_failed() -> None:
    one, actions = drive(replica(deadline_s=3600.0), ev.Begin(), ev.Prepared(-1), ev.Started(-1))
    assert ev.SetTimer(ev.Timer.DEADLINE, one.attempt, 3600.0) in actions
    one, actions = drive(one, ev.Overdue(-1))
    assert (one.phase, "Terminate" in kinds(actions)) == (Phase.STOPPING, True)
    one, _ = drive(one, ev.Overdue(-1), ev.Exited(-1, Exit(code=0)))
    assert (one.state, one.reason) == (State.FAILED, "took longer than 1h")


def test_the_time_of_a_container_counts_from_its_start_over_a_restart_of_the_agent() -> None:
    one, _ = drive(replica(deadline_s=600.0, image="x"), ev.Begin(), ev.Prepared(-1), ev.Started(-1))
    for later, left in ((100.0, 500.0), (900.0, machine.HEARD_S)):
        now = Now(boot=NOW.boot + later, ms=NOW.ms)
        adopted, actions = drive(recover(one, now)[0], ev.Adopted(-1), now=now)
        assert ev.SetTimer(ev.Timer.DEADLINE, adopted.attempt, left) in actions


def test_an_illegal_event_raises_names_both_and_changes_nothing() -> None:
    one = replica()
    with pytest.raises(IllegalTransitionError, match="GraceOver in phase waiting"):
        step(one, ev.GraceOver(one.attempt), NOW)
    assert one == replica()


def test_every_event_has_a_handler_and_every_phase_a_row() -> None:
    named = {event for row in machine.TABLE.values() for event in row}
    assert named == set(machine._HANDLERS)
    assert set(machine.TABLE) == set(Phase)


@pytest.mark.parametrize(
    ("first", "runs"),
    [(Exit(code=0), 1), (Exit(code=1), 1), (Exit(code=1, unseen=True), 7), (Exit(signal=9), 7)],
)
def test_a_service_that_stays_failed_gets_a_few_tries_after_an_interruption(first: Exit, runs: int) -> None:
    service, _ = drive(running(restart=RestartPolicy.NEVER, mode=Mode.SERVICE), ev.Exited(-1, first))
    for _ in range(runs - 1):
        service, _ = drive(
            service, ev.RestartDue(-1), ev.Prepared(-1), ev.Started(-1), ev.Exited(-1, Exit(code=1))
        )
    assert service.phase is Phase.ENDED
