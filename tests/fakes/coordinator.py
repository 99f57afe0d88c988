"""The inside of a coordinator for tests: real store, state writer and planning, without a network."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from swarmlet import _native
from swarmlet.clock import SystemClock
from swarmlet.coordinator.apps.registry import Registry
from swarmlet.coordinator.nodes.image_requests import FetchedImage
from swarmlet.coordinator.nodes.lease_grants import Terms
from swarmlet.coordinator.nodes.node_states import NodeStates
from swarmlet.coordinator.scheduling.scheduler_loop import SchedulerLoop
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import AdmitNode, AnyCommand, InitCluster, MintToken, NodeTransition
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.store.work_commands import ReportObserved
from swarmlet.model.membership import NodeState
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Observation
from tests.fakes.records import profile
from tests.fakes.waiting import until

CLUSTER_ID = "ab" * 16
NOW_MS = 1_700_000_000_000
CLAIMS = _native.encode_claims(
    (
        1, bytes.fromhex(CLUSTER_ID), "test", b"\xaa" * 16, bytes(8), 1_700_000_000, 1_800_000_000,
        [bytes(32)],
        ["192.0.2.1:7946"], 10**6, [], [], ["docker"], "", _native.TokenSeed.generate().public_key,
    )
)  # fmt: skip


#: What seals in tests.
KEYS = DataKeys([b"k" * 32])


@dataclass
class Inside:
    """The parts, wired as in the real one."""

    store: Store
    cluster: ClusterState
    state_writer: StateWriter
    registry: NodeStates
    planning: SchedulerLoop
    tasks: asyncio.TaskGroup
    clock: Any = field(default_factory=SystemClock)
    keys: DataKeys = KEYS
    directory: Path = Path()

    async def apply(self, kind: type[AnyCommand], /, **given: Any):
        fields = {"at_ms": self.clock.wall_ms(), "actor": "test", **given}
        return await self.state_writer.apply(kind(**fields))

    async def join(self, name: str, *, state: NodeState = NodeState.READY, **given: Any) -> str:
        """Admit a node as admission would, and return its uid."""
        number = len(self.cluster.nodes) + 1
        uid = f"00000000-0000-4000-8000-{number:012d}"
        if not await self.store.read(queries.tokens):
            await self.apply(MintToken, jti="aa" * 16, claims=CLAIMS, expires_ms=2**50, max_uses=10**6)
        await self.apply(
            AdmitNode,
            jti="aa" * 16,
            csr_key=f"{number:064x}",
            node_uid=uid,
            name=name,
            asked_name=name,
            chain=(b"leaf", b"root"),
            serial=f"{number:032x}",
            not_after_ms=self.clock.wall_ms() + 86_400_000,
            profile=given.pop("profile", None) or profile(name),
            capabilities=given.pop("capabilities", ()),
            clamped=(),
            version=given.pop("version", "0.1.0"),
            seen="127.0.0.1:1",
        )
        if state is not NodeState.JOINED:
            await self.apply(NodeTransition, node_uid=uid, state=NodeState.READY, reason="test")
        if state not in (NodeState.JOINED, NodeState.READY):
            await self.apply(NodeTransition, node_uid=uid, state=state, reason="test")
        return uid

    async def observe(self, assignment_id: str, state: AssignmentState, **given: Any) -> None:
        """Report a new state of an assignment as its node would."""
        record = self.cluster.assignments[assignment_id]
        seen = Observation(
            assignment_id, record.epoch, record.sequence + 1, state, self.clock.wall_ms(), **given
        )
        await self.apply(ReportObserved, node_uid=record.node_uid, observations=(seen,))

    async def until(self, condition, what: str = "") -> None:
        """Wait until ``condition()`` holds."""
        await until(condition, what)


@contextlib.asynccontextmanager
async def inside(directory: Path, *, planning: bool = True) -> AsyncIterator[Inside]:
    """Open the parts on a store in ``directory``, founding a cluster when there is none."""
    clock = SystemClock()
    async with (
        await Store.open(directory / "cluster.db", clock, KEYS) as store,
        asyncio.TaskGroup() as tasks,
    ):
        if await store.read(queries.cluster) is None:
            await store.apply(
                InitCluster(
                    at_ms=NOW_MS,
                    actor="test",
                    cluster_id=CLUSTER_ID,
                    name="test",
                    root=b"root",
                    intermediate=b"intermediate",
                    token_kid=bytes(8),
                    token_key=bytes(32),
                    keeps_apps=True,
                )
            )
        snapshot = await store.read(queries.snapshot)
        assert snapshot.cluster is not None
        cluster = ClusterState(snapshot.cluster, KEYS)
        cluster.load_apps(Registry(snapshot.apps, snapshot.instances, snapshot.definitions))
        cluster.load(snapshot.nodes, snapshot.workloads, snapshot.assignments)
        state_writer = StateWriter(store, cluster, tasks)
        registry = NodeStates(Terms())
        planner = SchedulerLoop(cluster, state_writer, registry, clock, lambda: None, fetch_image=_has_image)
        state_writer.on_changed(lambda _command, _result: planner.wake())
        loop = tasks.create_task(planner.run()) if planning else None
        planner.wake()
        yield Inside(store, cluster, state_writer, registry, planner, tasks, clock, directory=directory)
        if loop is not None:
            loop.cancel()


async def _has_image(_node_uid: str, _spec: object, **_how: object) -> FetchedImage:
    return FetchedImage()
