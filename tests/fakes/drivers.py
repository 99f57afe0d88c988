"""A way to run things that runs nothing: what it was asked, and ends that the test decides."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection

from swarmlet.errors import SwarmletError
from swarmlet.model.workload import Assignment
from swarmlet.workloads.driver_protocol import ExecSession, Job, Measure
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.lifecycle.replica import Sight
from swarmlet.workloads.logs.output import STDOUT, LogBuffer


class FakeRun:
    """Something that runs until the test, SIGTERM or SIGKILL ends it."""

    def __init__(self, job: Job, buffer: LogBuffer, *, stubborn: bool) -> None:
        self.job = job
        self.buffer = buffer
        self.note = ""
        self.port: int | None = None
        self.stubborn = stubborn
        self.paused_until = 0.0
        self.sight, self.on_sight = Sight.WATCHED, lambda: None
        self.image_check, self.is_warning = None, False
        self.ended: asyncio.Future[Exit] = asyncio.get_running_loop().create_future()

    async def wait(self) -> Exit:
        return await asyncio.shield(self.ended)

    async def watch_dns(self, seen: object) -> None:
        """It has no DNS servers."""

    async def pause(self) -> None:
        self.paused_until = float("inf")

    async def resume(self) -> None:
        self.paused_until = asyncio.get_running_loop().time()

    async def address(self, port: int, *, udp: bool = False) -> tuple[str, int] | None:
        return "127.0.0.1", port

    async def used(self, machine: object) -> Measure | None:
        return Measure(1.0, 2.0, 3)

    async def exec_session(self, command: tuple[str, ...], terminal: object) -> ExecSession:
        raise NotImplementedError

    async def try_inside(self, command: tuple[str, ...], buffer: LogBuffer) -> Exit:
        buffer.append(STDOUT, f"tried {command}\n".encode())
        return Exit(code=0)

    def end(self, code: int = 0) -> None:
        if not self.ended.done():
            self.ended.set_result(Exit(code=code))

    async def terminate(self) -> None:
        if not self.stubborn and not self.ended.done():
            self.ended.set_result(Exit(signal=15))

    async def kill(self) -> None:
        if not self.ended.done():
            self.ended.set_result(Exit(signal=9))


class FakeDriver:
    """Records what it was asked; ``surviving`` are runs from before this agent."""

    def __init__(self) -> None:
        self.runs: dict[str, FakeRun] = {}
        self.started: list[str] = []
        self.removed: list[str] = []
        self.cleaned: list[str] = []
        self.swept: list[list[str]] = []
        self.surviving: dict[str, FakeRun] = {}
        self.failures: list[SwarmletError] = []
        self.stubborn = False
        self.preparing: asyncio.Event | None = None
        self.said: str | None = None
        self.on_start: Callable[[Job], None] = lambda _: None

    async def prepare(self, job: Job) -> None:
        if self.preparing is not None:
            await self.preparing.wait()
        if self.failures:
            raise self.failures.pop(0)

    async def start(self, job: Job, buffer: LogBuffer) -> FakeRun:
        name = job.assignment.assignment_id
        live = self.runs.get(name)
        assert live is None or live.ended.done(), "two runs of one assignment"
        self.on_start(job)
        self.started.append(name)
        buffer.append(STDOUT, f"hello from {name}\n".encode())
        self.runs[name] = FakeRun(job, buffer, stubborn=self.stubborn)
        return self.runs[name]

    async def adopt(self, job: Job, buffer: LogBuffer) -> FakeRun | None:
        run = self.surviving.pop(job.assignment.assignment_id, None)
        if run is not None:
            self.runs[job.assignment.assignment_id] = run
        return run

    async def clean(self, assignment: Assignment) -> None:
        self.cleaned.append(assignment.assignment_id)

    async def remove(self, assignment: Assignment) -> None:
        self.removed.append(assignment.assignment_id)

    async def sweep(self, keep: Callable[[], Collection[Assignment]]) -> None:
        self.swept.append([one.assignment_id for one in keep()])

    def trouble(self) -> str | None:
        return self.said

    async def close(self) -> None:
        pass
