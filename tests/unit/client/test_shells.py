"""Commands that expect a shell."""

from __future__ import annotations

import subprocess

import pytest

from swarmlet.client.shells import unreplaced


@pytest.mark.parametrize(
    ("command", "literal"),
    [
        (["server", "--port", "$SWARM_PORT"], "$SWARM_PORT"),
        (["server", "--name=${LEVEL} two"], "${LEVEL}"),
        (["sh", "-c", "server $SWARM_PORT"], ""),
        (["/bin/busybox", "sh", "-c", "server $SWARM_PORT"], ""),
        (["awk", "{print $1}"], ""),
        (["grep", "$HOME"], ""),
        ([], ""),
    ],
)
def test_a_variable_that_only_a_shell_would_replace_is_named(command: list[str], literal: str) -> None:
    told = unreplaced(command, {"LEVEL": "info"})
    assert (f"so {literal} is not expanded" in told) if literal else told == ""


def test_what_is_offered_gives_the_program_its_value() -> None:
    told = unreplaced(["printf", "%s|%s", "a b", "$LEVEL", "is $LEVEL"], {"LEVEL"})
    line = told.partition(" write  ")[2]
    done = subprocess.run(["sh", "-c", line], capture_output=True, text=True, env={"LEVEL": "5"}, check=True)
    assert done.stdout == "a b|5is 5|"
