"""A pause waits for commands that start in a container, and new commands wait for the pause to end."""

from __future__ import annotations

import asyncio

import pytest

from swarmlet.workloads.containers import pause_gate
from swarmlet.workloads.containers.pause_gate import ABANDONED_S, PauseGate, is_starting
from tests.fakes.waiting import until

CREATED = {"Running": False, "Pid": 0, "ExitCode": None}
STARTING = CREATED | {"Running": True}


class Docker:
    """Has one command, in the state ``command``."""

    podman = False

    def __init__(self) -> None:
        self.command, self.looks = STARTING, 0

    async def ask(self, _target):
        return {"ExecIDs": ["1"]}

    async def command_state(self, _command_id):
        self.looks += 1
        return self.command


@pytest.mark.parametrize(
    ("command", "age_s", "expected"),
    [
        (CREATED, 0, True),
        (CREATED, ABANDONED_S, False),
        (STARTING, 10 * ABANDONED_S, True),
        (STARTING | {"Pid": 7}, 0, False),
        (CREATED | {"ExitCode": 0}, 0, False),
        (CREATED | {"ExitCode": 126}, 0, False),
    ],
)
def test_a_command_is_starting_until_it_has_a_process_or_was_abandoned(command, age_s, expected) -> None:
    assert is_starting(command, age_s) is expected


def test_a_pause_waits_for_a_command_and_the_next_command_for_the_pause() -> None:
    async def run() -> None:
        docker = Docker()
        gate = PauseGate(docker, "c")

        async def start() -> None:
            async with gate.starting():
                pass

        async with gate.starting():
            closing, later = asyncio.create_task(gate.close()), asyncio.create_task(start())
            await asyncio.sleep(0)
            assert not docker.looks
        await until(lambda: docker.looks > 1)
        assert not closing.done()
        docker.command = STARTING | {"Pid": 7}
        assert await closing
        assert not later.done()
        gate.open()
        await later

    asyncio.run(run())


def test_a_command_that_never_starts_forbids_the_pause(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pause_gate, "WAIT_S", 0)

    async def run() -> None:
        assert not await PauseGate(Docker(), "c").close()

    asyncio.run(run())


def test_an_abandoned_command_delays_only_one_pause(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pause_gate, "ABANDONED_S", 0.05)

    async def run() -> None:
        docker = Docker()
        docker.command, gate = CREATED, PauseGate(docker, "c")
        assert await gate.close()
        assert docker.looks > 1
        gate.open()
        docker.looks = 0
        assert await gate.close()
        assert docker.looks == 1

    asyncio.run(run())
