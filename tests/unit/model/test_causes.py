"""The cause that today's agent reports is the one that is read from the same sentence of an older agent."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from swarmlet.model.old_reasons import read_cause

from swarmlet.errors import Code, error
from swarmlet.model.causes import Cause, CauseKind, cause_of, of_error, without_output, without_retry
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
def test_an_older_agent_is_understood_as_a_new_one_is(life: str, steps) -> None:
    seen = drive(running(restart=RestartPolicy.ALWAYS, before=steps), *LIVES[life])[0].observation()
    cause, read = cause_of(seen), read_cause(seen.reason)
    assert cause.kind == life.partition(",")[0]
    assert replace(read, fields={}) == replace(cause, fields={})
    assert read.fields.items() <= cause.fields.items()
    assert "again" not in without_retry(seen)
    assert "no response" not in without_output(seen.reason, cause)


def test_a_cause_does_not_depend_on_the_wording_of_its_reason() -> None:
    seen = replace(running().observation(), reason="health check failed", cause=Cause())
    assert cause_of(seen).kind == ""


@pytest.mark.parametrize(
    ("code", "fields"),
    [
        (Code.IMAGE_NOT_FOUND, {"image": "registry.example/web:2"}),
        (Code.OVER_LIMIT, {"key": "SWARM_MAX_MEMORY"}),
        (Code.OTHER_PROCESSOR, {"made_for": "arm64", "processor": "amd64"}),
        (Code.VOLUME_LOST, {"volume": "db/data"}),
    ],
)
def test_the_fields_that_advice_needs_are_read_from_old_errors(code: str, fields: dict[str, str]) -> None:
    assert read_cause(f"{error(code, **fields)}; is tried again in 4 s") == Cause(
        CauseKind.ERROR, code, fields, retry_s=4
    )


@given(
    st.lists(
        st.sampled_from(
            ["step a (1 of 2)", " failed: ", "; in ", "SWL-502: ", " runs", "; starts again in 9 s"]
        )
        | st.text()
    )
)
def test_any_sentence_has_a_cause(parts: list[str]) -> None:
    assert isinstance(read_cause("".join(parts)), Cause)
