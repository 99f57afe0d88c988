"""The rehearsal of a release runs each step of the workflow, or lists it with a reason."""

from __future__ import annotations

import collections
import re

import pytest

from tests.rehearsal import workflow
from tests.rehearsal.runner import ACTIONS
from tests.rehearsal.workflow import INSTEAD, LEFT_OUT

JOBS = workflow.list_jobs()
REHEARSED = [
    (job, step)
    for job in {job.name: job for job in JOBS if job.name not in LEFT_OUT}.values()
    for step in workflow.list_steps(job)
    if step.name not in LEFT_OUT
]
#: The keys that the rehearsal follows, and those that change nothing in it.
STEP_KEYS = {"name", "id", "if", "uses", "with", "run", "shell", "env"}
JOB_KEYS = {"name", "needs", "if", "strategy", "env", "steps", "outputs", "runs-on"}
JOB_KEYS |= {"permissions", "environment", "timeout-minutes"}


def test_every_step_is_rehearsed_or_listed() -> None:
    assert {"release/version", "wheels/client-use", "images/push"} <= {job.name for job, _ in REHEARSED}
    anything = collections.defaultdict(str)
    for job, step in REHEARSED:
        assert "run" in step.body or step.action in ACTIONS, step.name
        assert set(job.body) <= JOB_KEYS, job.name
        assert set(step.body) <= STEP_KEYS, step.name
        assert step.body.get("shell", "bash") == "bash", step.name
        assert "${{" not in step.body.get("run", ""), step.name
        workflow.is_wanted(step.body, anything)
        for body in (job.caller, job.body, step.caller, step.body):
            for table in ("with", "env", "outputs"):
                assert "${{" not in str(workflow.expand_values(body.get(table, {}), anything)), step.name


def test_the_list_names_only_steps_that_exist() -> None:
    names = {job.name for job in JOBS} | {step.name for job in JOBS for step in workflow.list_steps(job)}
    assert set(INSTEAD) <= set(LEFT_OUT) <= names


def test_the_rehearsal_publishes_nothing() -> None:
    publishing = re.compile(r"\b(push|uv\W* publish|upload|login|imagetools|cosign|gh )")
    assert [step.name for _, step in REHEARSED if publishing.search(step.body.get("run", ""))] == []


def test_a_job_comes_after_those_that_it_needs() -> None:
    seen = set()
    for job in JOBS:
        file = job.name.partition("/")[0]
        needs = {f"{file}/{need}" for need in workflow.list_needs(job.body)}
        needs |= {f"release/{need}" for need in workflow.list_needs(job.caller)}
        assert needs <= seen, job.name
        seen |= {job.name, f"release/{job.caller.get('name')}"}


@pytest.mark.parametrize(
    ("expression", "value"),
    [
        ("a.b-c", "x"),
        ("!a.b-c", "false"),
        ("a.b-c != ''", "true"),
        ("a.b-c != 'x'", "false"),
        ("matrix.a", ""),
    ],
)
def test_an_expression_has_its_value(expression: str, value: str) -> None:
    assert workflow.evaluate(expression, {"a.b-c": "x"}) == value


def test_an_unknown_name_or_operator_is_refused() -> None:
    with pytest.raises(KeyError):
        workflow.evaluate("needs.version.outputs.key", {})
    with pytest.raises(ValueError, match="cannot evaluate"):
        workflow.evaluate("a || b", {"a": "", "b": ""})
