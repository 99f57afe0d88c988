"""Asking what runs: whose fault it is when no answer comes."""

from __future__ import annotations

import asyncio

import pytest

from swarmlet.errors import error
from swarmlet.model.spec import HealthCheck, ReadyCheck
from swarmlet.model.workload import Resources
from swarmlet.workloads.driver_protocol import Job
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.health.checker import check_once, watch
from swarmlet.workloads.logs.output import LogBuffer
from tests.fakes.drivers import FakeRun
from tests.unit.workloads.samples import assignment


class Engineless(FakeRun):
    """A run whose engine is away for the first questions."""

    away = 4

    async def try_inside(self, command: tuple[str, ...], buffer: LogBuffer) -> Exit:
        self.away -= 1
        if self.away >= 0:
            raise error("SWL-503", detail="there is no socket")
        return await super().try_inside(command, buffer)

    async def address(self, port: int, *, udp: bool = False) -> tuple[str, int] | None:
        raise error("SWL-503", detail="there is no socket")


def noting(told: list[str]):
    async def note(reason: str, _output: str) -> None:
        told.append(reason)

    return note


def test_no_replica_is_given_up_because_its_engine_is_away() -> None:
    async def act() -> None:
        run = Engineless(Job(assignment(image="img"), Resources()), LogBuffer(), stubborn=False)
        check = HealthCheck(command=("true",), every_s=0.01, retries=1, start_s=0.0)
        well = asyncio.Event()
        async with asyncio.timeout(20):
            asking = asyncio.create_task(
                watch(run, check, well=False, is_well=well.set, unwell=pytest.fail, given_up=pytest.fail)
            )
            await well.wait()
        asking.cancel()
        assert run.away < 0
        assert await check_once(run, HealthCheck(tcp=True, port=80)) is None

    asyncio.run(act())


def test_a_check_that_only_tells_reports_each_change_once_and_never_ends() -> None:
    class Ailing(FakeRun):
        answers = iter([1, 1, 1, 1, 0, 0, 1, 0, 1, 1, 1, 0])

        async def try_inside(self, command: tuple[str, ...], buffer: LogBuffer) -> Exit:
            code = next(self.answers, None)
            if code is None:
                over.set()
            return Exit(code=code or 0)

    over, told = asyncio.Event(), []

    async def act() -> None:
        run = Ailing(Job(assignment(image="img"), Resources()), LogBuffer(), stubborn=False)
        check = HealthCheck(command=("true",), every_s=0.01, retries=2, start_s=0.0, restart=False)
        async with asyncio.timeout(20):
            asking = asyncio.create_task(
                watch(
                    run,
                    check,
                    well=False,
                    is_well=lambda: told.append("well"),
                    unwell=noting(told),
                    given_up=pytest.fail,
                )
            )
            await over.wait()
        assert not asking.done()
        asking.cancel()

    asyncio.run(act())
    failed = "health check failed 2 times: true ended with exit code 1"
    assert told == [failed, "well", failed, "well"]


def test_a_replica_without_a_port_or_a_network_says_so() -> None:
    class Alone(FakeRun):
        async def address(self, port: int, *, udp: bool = False) -> tuple[str, int] | None:
            return None

    async def act() -> None:
        run = Alone(Job(assignment(), Resources()), LogBuffer(), stubborn=False)
        assert await check_once(run, HealthCheck(http="/")) == (
            "GET / cannot be checked: the workload has no port",
            "",
        )
        said = await check_once(run, HealthCheck(tcp=True, port=80))
        assert said == ("port 80 cannot be checked: the workload has no network", "")

    asyncio.run(act())


async def test_the_second_check_says_alone_whether_a_replica_is_healthy_and_the_first_gives_it_up() -> None:
    codes, told = {"alive": 0, "ready": 1}, []

    class Both(FakeRun):
        async def try_inside(self, command: tuple[str, ...], buffer: LogBuffer) -> Exit:
            return Exit(code=codes[command[0]])

    async def unwell(reason: str, _output: str) -> None:
        told.append(reason)
        codes["ready"] = 0

    def is_well() -> None:
        told.append("well")
        codes["alive"] = 2

    run = Both(Job(assignment(image="img"), Resources()), LogBuffer(), stubborn=False)
    ready = ReadyCheck(command=("ready",), every_s=0.01, retries=1)
    check = HealthCheck(command=("alive",), every_s=0.001, retries=1, start_s=0.0, ready=ready)
    watching = watch(run, check, well=False, is_well=is_well, unwell=unwell, given_up=noting(told))
    await asyncio.wait_for(watching, 20)
    failed = "health check failed: {} ended with exit code {}".format
    assert told == [failed("ready", 1), "well", failed("alive", 2)]
