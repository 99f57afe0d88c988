"""Errors name the arguments of the library, and keep the options of other commands."""

from __future__ import annotations

import pytest

from swarmlet.client.deploy.options import DeployOptions, checked
from swarmlet.client.python_wording import in_python, python_errors
from swarmlet.client.shells import in_a_shell
from swarmlet.errors import Code, UsageError, error


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (error(Code.NAME_TAKEN, name="web").next, "choose another name=, or  stratoswarm stop web"),
        (in_a_shell(["echo hi"]), """run(["sh", "-c", 'echo hi'])"""),
        (in_a_shell(["echo hi"], "box:1"), """run(["sh", "-c", 'echo hi'], image="box:1")"""),
        ("stratoswarm deploy a.yaml --prune --without ipc,pid  leaves", 'without="ipc,pid"  leaves'),
        ("at most --cpu 1.5 --memory 900m;  or", 'at most resources={"cpu": 1.5, "memory": "900m"};  or'),
        ("stratoswarm ps --all  or  --constraint a==b", 'stratoswarm ps --all  or  constraints=["a==b"]'),
    ],
)
def test_options_become_arguments(text: str, expected: str) -> None:
    assert in_python(text) == expected


@pytest.mark.parametrize(
    "text",
    ["stratoswarm cluster create-join-token --name pi", "helm template a | stratoswarm deploy -", "a--name"],
)
def test_other_commands_and_words_stay(text: str) -> None:
    assert in_python(text) == text


def test_an_error_keeps_its_class_and_where_it_arose() -> None:
    with (
        pytest.raises(UsageError, match="SWL-400: together= and spread= cannot be combined") as refused,
        python_errors(),
    ):
        checked(DeployOptions(together=True, spread=True))
    assert refused.traceback[-1].name == "checked"
