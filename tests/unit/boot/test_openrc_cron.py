"""The script of OpenRC and cron runs a program with its settings, and tells how it ended."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

import pytest

from swarmlet.boot import scripts
from swarmlet.boot.openrc_cron import Cron
from swarmlet.boot.service import AGENT, Service


@pytest.fixture
def started(tmp_path) -> Iterator[Callable[[str], Cron]]:
    """Start a line of shell as a service in a home of its own; no crontab is touched."""
    manager = Cron(AGENT, str(tmp_path / "ana's home"))

    def start(program: str) -> Cron:
        for file in (manager.settings, manager.log):
            file.parent.mkdir(parents=True)
        manager.settings.write_text('SWARM_NODE_NAME="my node"\n')
        service = Service(AGENT, ("/bin/sh", "-c", program), (), "/nowhere")
        manager.script.write_text(
            scripts.keeper(service, *map(str, (manager.settings, manager.log, manager.pid_file)))
        )
        manager.start()
        return manager

    yield start
    manager.stop()


def until(condition: Callable[[], object]) -> None:
    end = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.02)


def test_a_program_gets_its_settings_and_time_to_end(started):
    manager = started('trap "echo tidied; exit" TERM; echo "$SWARM_NODE_NAME"; while :; do sleep 0.05; done')
    until(manager.output)
    assert (manager.is_running(), manager.exit_code()) == (True, None)
    manager.stop()
    assert (manager.output(), manager.pid_file.exists()) == ("my node\ntidied\n", False)


@pytest.mark.parametrize("code", [0, 2, 4])
def test_a_program_that_a_restart_would_not_help_stays_ended(started, code):
    manager = started(f"exit {code}")
    until(lambda: not manager.is_running())
    assert manager.exit_code() == code


def test_the_script_outlives_a_program_that_dies(started):
    manager = started("kill -9 $$")
    until(manager.exit_code)
    assert (manager.exit_code(), manager.is_running()) == (137, True)


def test_the_process_id_of_an_earlier_boot_is_not_taken_for_the_service(started):
    manager = started("exit 0")
    until(lambda: not manager.is_running())
    manager.pid_file.write_text("1\n")
    assert not manager.is_running()
