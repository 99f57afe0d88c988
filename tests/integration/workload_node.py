"""One node's workloads without a cluster: the real supervisor, journal, processes and engine.

Run as a program it is an agent to be killed: it takes the assignments in a file and runs them until then.
"""

from __future__ import annotations

import asyncio
import sys
import time
import uuid
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec

from swarmlet.clock import SystemClock
from swarmlet.link.messages import Desired
from swarmlet.model.gpus import Card
from swarmlet.model.log_lines import Range
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Assignment, Observation
from swarmlet.workloads.driver_protocol import Node
from swarmlet.workloads.limits import Limits
from swarmlet.workloads.supervisor import Settings, Supervisor
from tests.fakes.waiting import DEADLINE_S, MANY_CONTAINERS_S, until

NO_LIMITS = Limits()


class WorkloadNode:
    """A supervisor and the questions a test asks of it."""

    def __init__(
        self,
        data: Path,
        uid: str,
        *,
        limits: Limits = NO_LIMITS,
        engine: str = "auto",
        gpus: tuple[Card, ...] = (),
        allows_root: bool = False,
        blocks_metadata: bool = False,
    ) -> None:
        self.data = data
        self.uid = uid
        self.node = Node("c" * 32, uid, "node-1")
        self.supervisor = Supervisor(
            Settings(
                str(data),
                self.node,
                limits,
                engine,
                gpus=lambda: gpus,
                allows_root=lambda: allows_root,
                blocks_metadata=blocks_metadata,
            ),
            now_ms=lambda: time.time_ns() // 1_000_000,
            clock=SystemClock(),
        )
        self._generation = 0
        self._deadline_s = MANY_CONTAINERS_S if engine.startswith("/") else DEADLINE_S

    async def run(self, *assignments: Assignment) -> None:
        """Make exactly these the desired state."""
        self._generation = self.supervisor.generation + 1
        assert await self.supervisor.apply(Desired(self._generation, 0, full=True, assignments=assignments))

    def seen(self, name: str = "w.0.1") -> Observation | None:
        found = [one for one in self.supervisor.observations() if one.assignment_id == name]
        return found[-1] if found else None

    async def until(self, condition: Callable[[], object], what: str, deadline_s: float = 0) -> None:
        try:
            await until(condition, what, deadline_s or self._deadline_s)
        except AssertionError as late:
            raise AssertionError(f"{late}; seen: {self.supervisor.observations()}") from None

    async def until_state(
        self, state: AssignmentState, name: str = "w.0.1", deadline_s: float = 0
    ) -> Observation:
        def there() -> bool:
            one = self.seen(name)
            return one is not None and one.state is state

        await self.until(there, f"{name} did not become {state}", deadline_s)
        one = self.seen(name)
        assert one is not None
        return one

    async def output(self, name: str = "w.0.1", *, follow: bool = False, tail: int | None = None) -> str:
        parts = [part async for part in self.supervisor.output(name, Range(follow, tail), lines=False)]
        return b"".join(parts).decode()

    async def until_said(self, words: str, name: str = "w.0.1") -> str:
        text = ""
        try:
            async with asyncio.timeout(self._deadline_s):
                while words not in (text := await self.output(name)):
                    await asyncio.sleep(0.005)
        except TimeoutError:
            raise AssertionError(f"{name} said {text!r}, not {words!r}; seen: {self.seen(name)}") from None
        return text


@asynccontextmanager
async def workload_node(
    data: Path,
    *,
    uid: str | None = None,
    limits: Limits = NO_LIMITS,
    engine: str = "auto",
    gpus: tuple[Card, ...] = (),
    allows_root: bool = False,
    blocks_metadata: bool = False,
) -> AsyncIterator[WorkloadNode]:
    """A started node; closed at the end as an agent closes, containers left running."""
    name = uid or str(uuid.uuid4())
    node = WorkloadNode(
        data,
        name,
        limits=limits,
        engine=engine,
        gpus=gpus,
        allows_root=allows_root,
        blocks_metadata=blocks_metadata,
    )
    await node.supervisor.start()
    try:
        yield node
    finally:
        await node.supervisor.close()


async def _serve(data: str, uid: str, file: str) -> None:
    assignments = msgspec.json.decode(Path(file).read_bytes(), type=tuple[Assignment, ...])
    async with workload_node(Path(data), uid=uid) as node:
        await node.run(*assignments)
        for one in assignments:
            await node.until_state(AssignmentState.RUNNING, one.assignment_id)
        print("running", flush=True)
        await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(_serve(*sys.argv[1:]))
