"""A node of the simulation with the agent's own supervisor, on an event loop with virtual time."""

from __future__ import annotations

import asyncio
import selectors
from pathlib import Path

from swarmlet.link import messages as m
from swarmlet.model.workload import Kind
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.limits import Limits
from swarmlet.workloads.supervisor import Settings, Supervisor
from tests.fakes.drivers import FakeDriver
from tests.fakes.records import profile
from tests.sim.brain import Brain
from tests.sim.clockwork import Clockwork, Wire
from tests.unit.workloads.test_supervisor import NODE


class VirtualLoop(asyncio.SelectorEventLoop):
    """Jumps to its next timer instead of waiting, and does the work of threads at once."""

    def __init__(self, clock: Clockwork) -> None:
        class Selector(selectors.SelectSelector):
            def select(self, timeout=None):
                clock.now += timeout
                return []

        super().__init__(Selector())
        self.time = lambda: clock.now
        clock.at = self.call_at

    def run_in_executor(self, executor, func, *args):
        done = self.create_future()
        try:
            done.set_result(func(*args))
        except Exception as failure:  # noqa: BLE001 - as a thread does
            done.set_exception(failure)
        return done


class SupervisedNode:
    """Passes messages between a supervisor and the coordinator; ``driver`` runs its containers."""

    def __init__(self, name: str, brain: Brain, driver: FakeDriver, directory: Path) -> None:
        self.name, self.brain, self.clock, self.driver = name, brain, brain.clock, driver
        self.uid, self._booted = f"uid-{name}", 0.0
        self._settings = Settings(str(directory / name), NODE, Limits())
        (directory / name).mkdir()
        brain.admit(self.uid, name, "docker")

    def boot(self) -> float:
        return self.clock.now - self._booted

    async def switch_on(self) -> None:
        self.supervisor = Supervisor(
            self._settings,
            now_ms=lambda: self.clock.ms,
            clock=self,
            rng=self.clock.dice,
            drivers={Kind.PROCESS: FakeDriver(), Kind.CONTAINER: self.driver},
        )
        self._wire = Wire(self.clock, 0)
        self._wire.open = False
        self._inbox = asyncio.Queue()
        self.supervisor.subscribe(self._report)
        await self.supervisor.start()
        self._tasks = [asyncio.create_task(work) for work in (self._connect(), self._receive())]

    async def switch_off(self, *, cuts_power: bool) -> None:
        self._wire.open = False
        for task in self._tasks:
            task.cancel()
        await self.supervisor.close()
        if cuts_power:
            self._booted = self.clock.now - 10  # the agent starts some seconds after the kernel
        for name, run in self.driver.runs.items():
            if not run.ended.done():
                self.driver.surviving[name] = run
                if cuts_power:
                    run.ended.set_result(Exit(code=255, unseen=True))

    async def _connect(self) -> None:
        while True:
            if not self.brain.beat(self.uid, self._wire) and self.brain.up:
                self._greet(Wire(self.clock, 0))
            await asyncio.sleep(5)

    def _greet(self, wire: Wire) -> None:
        self._wire = wire
        hello = m.Hello(
            1, "0", "boot", self.name, profile(self.name), self.supervisor.generation,
            observed=self.supervisor.observations(),
        )  # fmt: skip
        self.brain.hello(
            self.uid, wire, hello, lambda said: wire.send(lambda: self._inbox.put_nowait(said), up=False)
        )

    def _send(self, message: m.AnyMessage) -> None:
        wire = self._wire
        wire.send(lambda: self.brain.hear(wire, self.uid, message), up=True)

    def _report(self) -> None:
        self._send(m.Observed(self.supervisor.unacknowledged()))

    async def _receive(self) -> None:
        while True:
            message = await self._inbox.get()
            if isinstance(message, m.ObservedAck):
                await self.supervisor.acknowledge(message.taken)
            elif isinstance(message, m.Desired) and not await self.supervisor.apply(message):
                self._send(m.Resync(self.supervisor.generation))
