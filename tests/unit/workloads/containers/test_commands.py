"""Only a command that has exited with code 0 counts as a success."""

from __future__ import annotations

import pytest

from swarmlet.workloads.containers.commands import exit_of


@pytest.mark.parametrize(
    ("state", "code"),
    [
        ({"Running": False, "ExitCode": 0}, 0),
        ({"Running": False, "ExitCode": 3}, 3),
        ({"Running": False, "ExitCode": None}, 255),
        (None, 255),
    ],
)
def test_a_command_that_never_started_or_lost_its_container_has_failed(state, code) -> None:
    assert exit_of(state).code == code


@pytest.mark.parametrize("code", [None, 0], ids=["Docker", "Podman"])
def test_a_command_that_still_runs_has_no_exit_code(code) -> None:
    assert exit_of({"Running": True, "ExitCode": code}) is None
