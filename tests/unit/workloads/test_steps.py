"""Steps before a start: what each runs as, and how a replica goes through them."""

from __future__ import annotations

import pytest

from swarmlet.model.spec import ContainerOptions, HealthCheck, Secret, Step, Together, Volume
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.steps import all_env, login_of, spec_of_step, with_env
from swarmlet.model.workload import Kind, RestartPolicy, secret_files_of
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle.machine import recover
from swarmlet.workloads.lifecycle.replica import Phase
from tests.unit.workloads.lifecycle.test_machine import LATER, drive, kinds, running
from tests.unit.workloads.samples import NOW, spec

STEPS = (Step("fetch", ("fetch",)), Step("migrate", ("migrate",)))
NEXT = (ev.Exited(-1, Exit(code=0)), ev.Started(-1))


def test_steps_run_in_order_as_preparation_and_then_the_program_runs() -> None:
    first = running(before=STEPS)
    assert (first.state, first.reason) == (State.PREPARING, "step fetch (1 of 2) runs")
    second, actions = drive(first, *NEXT)
    assert (second.reason, kinds(actions)) == ("step migrate (2 of 2) runs", ["Journal", "Start", "Observe"])
    program, _ = drive(second, *NEXT)
    assert (program.state, program.step, program.restarts) == (State.RUNNING, 0, 0)


def test_a_failed_step_is_named_and_counted_and_the_next_try_begins_with_the_first() -> None:
    failed, _ = drive(running(before=STEPS, restart=RestartPolicy.ALWAYS), *NEXT, ev.Exited(-1, Exit(code=3)))
    assert failed.reason == "step migrate (2 of 2) failed: exit code 3; starts again in 1 s"
    assert (failed.restarts, failed.exit_code) == (1, 3)
    assert drive(failed, ev.RestartDue(-1), ev.Prepared(-1))[0].step == 1


def test_without_a_restart_a_failed_step_ends_the_replica() -> None:
    assert drive(running(before=STEPS), ev.Exited(-1, Exit(code=3)))[0].state is State.FAILED
    unstarted, _ = drive(running(before=STEPS), NEXT[0], ev.Failed(-1, "SWL-501: no such command"))
    assert unstarted.reason == "SWL-501: no such command; in step migrate (2 of 2)"


def test_a_step_that_ends_well_because_it_was_stopped_starts_nothing() -> None:
    stopped, actions = drive(running(before=STEPS), ev.StopAsked("stop"), NEXT[0])
    assert stopped.state is State.STOPPED
    assert "Terminate" in kinds(actions)
    assert "Start" not in kinds(actions)


def test_a_deadline_counts_from_the_first_step() -> None:
    _, actions = drive(running(before=STEPS, deadline_s=60.0), *NEXT, *NEXT, now=LATER)
    assert [action.delay for action in actions if isinstance(action, ev.SetTimer)] == [55.0, 55.0]


@pytest.mark.parametrize(("image", "after"), [(None, (Phase.WAITING, 0)), ("app", (Phase.ADOPTING, 2))])
def test_the_next_agent_looks_for_the_container_of_a_step_and_begins_a_process_anew(image, after) -> None:
    recovered, _ = recover(drive(running(before=STEPS, image=image), *NEXT)[0], NOW)
    assert (recovered.phase, recovered.step) == after


def test_a_step_has_its_own_start_and_neither_the_names_nor_the_secrets_of_others() -> None:
    own = Step("a", image="ghcr.io/tool", env={"KEY": "plain"}, mounts={"/in": "/data/"})
    logins = (Secret("registry/docker.io"), Secret("registry/ghcr.io"))
    whole = spec(
        image="app",
        user="1000",
        secrets=(Secret("key", 1), Secret("admin", 1), Secret("file", 1), *logins),
        secret_env={"KEY": "key"},
        container=ContainerOptions(entrypoint=("serve",), directory="/app"),
        volumes=(Volume("data", "/data"), Volume("other", "/other")),
        together=Together(names=("web",)),
        health=HealthCheck(tcp=True),
        before=(own, Step("b", ("migrate",), secret_env={"ADMIN": "admin"})),
    )
    first, second = spec_of_step(whole, 1), spec_of_step(whole, 2)
    assert (first.image, first.user, first.container) == ("ghcr.io/tool", None, ContainerOptions())
    assert (first.volumes, first.together, first.health) == ((Volume("data", "/in"),), Together(), None)
    assert (first.secret_env, first.env) == ({}, {"KEY": "plain", "SWARM_STEP": "a"})
    assert (second.user, second.container) == ("1000", ContainerOptions(directory="/app"))
    assert (second.volumes, second.secret_env) == (whole.volumes, {"KEY": "key", "ADMIN": "admin"})
    assert [secret_files_of(part) for part in (whole, first, second)] == [{"file": "file"}] * 3
    assert (login_of(whole), login_of(first)) == logins


def test_a_step_of_a_python_workload_is_a_plain_command_unless_it_names_python() -> None:
    whole = spec(kind=Kind.PYTHON, before=(Step("a", ("python", "-m", "migrate")), Step("b", ("ls",))))
    steps = [spec_of_step(whole, number) for number in (1, 2)]
    assert [(step.kind, step.command) for step in steps] == [
        (Kind.PYTHON, ("-m", "migrate")),
        (Kind.PROCESS, ("ls",)),
    ]


def test_the_variables_of_steps_leave_a_specification_with_its_own_and_come_back() -> None:
    whole = spec(env={"A": "canary"}, before=(Step("a", env={"A": "canary of a"}), Step("b")))
    stored = with_env(whole, {})
    assert (stored.env, stored.before) == ({}, (Step("a"), Step("b")))
    assert with_env(stored, all_env(whole)) == whole
