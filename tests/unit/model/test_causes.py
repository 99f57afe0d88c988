"""An agent reports the cause of each failure as data."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.errors import Code, error
from swarmlet.model.causes import Cause, cause_of, of_error, without_output, without_retry
from swarmlet.model.spec import Step
from swarmlet.model.workload import RestartPolicy
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.health.rules import with_output
from swarmlet.workloads.lifecycle import events as ev
from tests.unit.workloads.lifecycle.test_machine import drive, running

NO_IMAGE = error(Code.IMAGE_NOT_FOUND, image="web:2", detail="denied")
CHECK = with_output("health check failed 3 times: psql ended with exit code 2", "db: no response")
AGAIN = ev.Exited(-1, Exit(code=1)), ev.RestartDue(-1)
FAILED = ev.Failed(-1, str(NO_IMAGE), passing=True, cause=of_error(NO_IMAGE))
LIVES = {
    "exited": [ev.Exited(-1, Exit(code=1))],
    "out-of-memory": [ev.Exited(-1, Exit(signal=9, out_of_memory=True))],
    "check-failed": [ev.GivenUp(-1, *CHECK), ev.Exited(-1, Exit(signal=15))],
    "error": [*AGAIN, FAILED],
    "error, during the next try": [*AGAIN, FAILED, ev.RestartDue(-1)],
}


@pytest.mark.parametrize("steps", [(), (Step(name="migrate", command=("true",)),)])
@pytest.mark.parametrize("life", LIVES)
def test_each_failure_has_its_cause(life: str, steps) -> None:
    seen = drive(running(restart=RestartPolicy.ALWAYS, before=steps), *LIVES[life])[0].observation()
    cause = cause_of(seen)
    assert cause.kind == life.partition(",")[0]
    assert "again" not in without_retry(seen)
    assert "no response" not in without_output(seen.reason, cause)


def test_a_cause_does_not_depend_on_the_wording_of_its_reason() -> None:
    seen = replace(running().observation(), reason="health check failed", cause=Cause())
    assert cause_of(seen).kind == ""
