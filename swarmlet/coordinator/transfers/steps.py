"""The steps that backups, restores and moves share: copy between nodes, ask one, hold workloads meanwhile."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Mapping
from collections.abc import Set as AbstractSet
from typing import Final, TypeVar, cast

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.clock import Clock
from swarmlet.coordinator.apps.operations import Operation, Plan, Progress
from swarmlet.coordinator.apps.records import Instance
from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.nodes.members import Members
from swarmlet.coordinator.nodes.volume_records import volumes_command
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.old_copies import rank_copies
from swarmlet.coordinator.state.outdated_agents import why_outdated
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.store.work_commands import PlanAssignments, PutOperation, Steer
from swarmlet.coordinator.transfers import node_copy
from swarmlet.coordinator.transfers.job_reruns import Reruns, make_command
from swarmlet.coordinator.transfers.node_copy import Open
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.node_stream import read_answer
from swarmlet.link.stream_targets import (
    AnyTarget,
    Installed,
    InstallTarget,
    MarkTarget,
    Owner,
    ProgressTarget,
    ReceiveTarget,
)
from swarmlet.model.backups import TransferView
from swarmlet.model.membership import ONLINE, PAST, NodeState
from swarmlet.model.records import AssignmentRecord
from swarmlet.model.rollout import Moved
from swarmlet.model.volumes import Kept
from swarmlet.model.workload import longest_stop_s

#: Seconds between two looks at the cluster.
_LOOK_S: Final = 0.05
#: Seconds beyond its grace in which a replica has to end.
STOP_S: Final = 60.0
#: Seconds to wait for the scheduler's next run.
_PLAN_S: Final = 5.0
#: Seconds between two questions of how far a copy is.
_PROGRESS_S: Final = 1.0
#: Seconds between two tries of what an operation cannot do without.
_RETRY_S: Final = 0.5

#: A replica: the id of its workload, and its number.
Replica = tuple[str, int]
_Answer = TypeVar("_Answer")


@dataclasses.dataclass(frozen=True, slots=True)
class Steps:
    """The parts of the coordinator that transfers use; ``wake`` requests a plan."""

    cluster: ClusterState
    members: Members
    state_writer: StateWriter
    store: Store
    content: Content
    clock: Clock
    wake: Callable[[], None]

    @property
    def _keys(self) -> DataKeys:
        return cast("DataKeys", self.cluster.keys)  # only the state of a test may have none

    def within(self, cluster: ClusterState) -> Steps:
        """Return the steps for the workloads of another state, such as that of one device."""
        return dataclasses.replace(self, cluster=cluster)

    def opener(self, node_uid: str, target: AnyTarget) -> Open:
        """Return a function that opens a target on a node."""
        return lambda: self.members.open_stream(node_uid, target)

    async def copy(self, sender: Open, node_uid: str, target: ReceiveTarget, *, patience_s: float) -> None:
        """Copy from a sender to a node; raises as :func:`node_copy.copy`."""
        await node_copy.copy(sender, self.opener(node_uid, target), self.clock, patience_s)

    async def ask(self, node_uid: str, target: AnyTarget, kind: type[_Answer]) -> _Answer:
        """Return the answer of a node, which may work long for it.

        Raises:
            SwarmletError: The node's failure, or ``SWL-518``.
        """
        async with self.members.open_stream(node_uid, target) as node_stream:
            answer = await read_answer(node_stream)
        try:
            return msgspec.msgpack.decode(answer, type=kind)
        except (msgspec.MsgspecError, UnicodeDecodeError):
            name = self.members.streams.name_of(node_uid)
            raise error(
                Code.NODE_UNREACHABLE, node=name, detail="the node sent an invalid response"
            ) from None

    async def change_volumes(self, node_uid: str, target: AnyTarget) -> Installed:
        """Let a node change its volumes, and record those that it has then: its own report comes later."""
        answer = await self.ask(node_uid, target, Installed)
        owners = target.owners if isinstance(target, InstallTarget | MarkTarget) else ()
        await self.record_volumes(node_uid, answer.items, owners)
        return answer

    async def record_volumes(self, node_uid: str, reported: Iterable[Kept], changed: Iterable[Owner]) -> None:
        """Record the volumes of a node on which the coordinator has just ``changed`` those of some owners."""
        items = rank_copies(
            self.cluster, node_uid, reported, {(one.workload, one.replica) for one in changed}
        )
        await self.state_writer.apply(
            volumes_command(self.cluster.nodes[node_uid], items, self.clock.wall_ms())
        )

    @contextlib.asynccontextmanager
    async def watching(
        self, node_uid: str, name: str, on_progress: Callable[[int, int], None]
    ) -> AsyncIterator[None]:
        """Ask a node during a block how far its receiver or its check with this name is."""

        async def watch() -> None:
            while True:
                await asyncio.sleep(_PROGRESS_S)
                with contextlib.suppress(SwarmletError):  # the copy itself reports a node that is away
                    on_progress(*await self.ask(node_uid, ProgressTarget(name), tuple[int, int]))

        task = asyncio.ensure_future(watch())
        try:
            yield
        finally:
            task.cancel()

    # ---- holds, and the record of an operation

    @contextlib.asynccontextmanager
    async def holding(self, job: Job, replicas: Collection[Replica], reason: str) -> AsyncIterator[None]:
        """Stop replicas, and let nothing start or change their workloads during a block.

        The hold outlasts this coordinator if the block commits. Its last command then has to store
        ``job.make_record()``.

        Raises:
            SwarmletError: ``SWL-576``: a replica does not end, or its node could not start it again.
        """
        for record in filter(is_live, () if job.is_holding else self.records(replicas)):
            if outdated := why_outdated(self.cluster, self.cluster.nodes[record.node_uid]):
                raise error(Code.TRANSFER_FAILED, detail=outdated)
        ids, was_holding = {workload_id for workload_id, _ in replicas}, job.is_holding
        try:
            self.hold(job, ids, reason)
            if not was_holding:  # the store applies this after any placement that is on its way
                await self.put(job.make_record())
            await self.stop(replicas)
            yield
        except SwarmletError as failure:
            await self.finish(job, job.make_result(failure))  # a job may go on with another app
            raise
        self._release(job)
        # Until the scheduler has run, the workloads seem to lack room, and clients do not wait for those.
        rows = self.cluster.workloads
        await self.until(
            lambda: all(rows[one].pending_reason != reason for one in ids if one in rows), _PLAN_S
        )

    def hold(self, job: Job, workload_ids: Iterable[str], reason: str) -> None:
        """Let nothing start or change some workloads, at the longest until a job ends."""
        job.holds = dict.fromkeys(workload_ids, reason)
        self.cluster.holds.update(job.holds)
        self._replan(job.holds.keys())

    def _release(self, job: Job) -> None:
        held, job.holds = job.holds or {}, None
        for workload_id in held:
            self.cluster.holds.pop(workload_id, None)
        self._replan(held.keys())

    def _replan(self, workload_ids: AbstractSet[str]) -> None:
        if workload_ids:
            self.cluster.mark_dirty(workload_ids & self.cluster.workloads.keys())
            self.wake()

    def seal_plan(self, job: Job, change: msgspec.Struct | None = None) -> Progress:
        """Return the record of a job with its plan. With a ``change`` it commits, and keeps its holds."""
        if job.plan is None or not (record := job.make_record()):
            return UNSET
        encoded = msgspec.msgpack.encode(change) if change else b""
        job.plan = replace(job.plan, change=encoded, at_ms=self.clock.wall_ms())
        sealed = self._keys.seal(msgspec.msgpack.encode(job.plan), "operation", job.view.id)
        return replace(record, plan=sealed, holds=job.holds if change else None)

    def unseal_plan(self, stored: Operation) -> Plan:
        """Return the plan of an operation that has not ended."""
        plan = self._keys.unseal(stored.plan, "operation", stored.read_view().id)
        return msgspec.msgpack.decode(plan, type=Plan)

    async def put(self, operation: Progress) -> None:
        """Store the record of an operation by itself."""
        if operation:
            await self.state_writer.apply(
                PutOperation(at_ms=self.clock.wall_ms(), actor=ACTOR, operation=operation)
            )

    async def finish(self, job: Job, result: TransferView) -> None:
        """Store the result of a job, and only then release what it holds."""
        while True:
            try:
                await self.put(job.make_record(result))
            except SwarmletError:  # the next leader would go on with it, after the app has run again
                await asyncio.sleep(_RETRY_S)
            else:
                break
        self._release(job)

    async def wait_for_node(self, job: Job, node_uid: str, way_out: str) -> None:
        """Return when a node that did not answer is ready, or is no member any more."""

        def is_away() -> bool:
            node = self.cluster.nodes.get(node_uid)
            is_back = node and node.state is NodeState.READY and self.cluster.has_said_hello(node_uid)
            return bool(node and node.state not in PAST and not is_back)

        with job.stalled(f"waiting for {self.cluster.called(node_uid)}, which does not respond; {way_out}"):
            await asyncio.sleep(_RETRY_S)
            while is_away():  # noqa: ASYNC110 - a hello is no command of the store
                await asyncio.sleep(_RETRY_S)

    async def stop(self, replicas: Collection[Replica]) -> None:
        """Return when some held replicas have ended, except on nodes that are away.

        Raises:
            SwarmletError: ``SWL-576``: one does not end.
        """

        def live() -> list[AssignmentRecord]:
            return [record for record in self.records(replicas) if is_live(record)]

        if not live():
            return
        grace_s = longest_stop_s(self.cluster.version(record.workload_id).spec for record in live())
        if stop := tuple(record.assignment_id for record in live() if not record.stop):
            await self.state_writer.apply(PlanAssignments(at_ms=self.clock.wall_ms(), actor=ACTOR, stop=stop))

        def reachable() -> list[AssignmentRecord]:
            return [record for record in live() if self.cluster.nodes[record.node_uid].state in ONLINE]

        if not await self.until(lambda: not reachable(), grace_s + STOP_S):
            raise error(
                Code.TRANSFER_FAILED,
                detail=f"{self.cluster.called(reachable()[0].workload_id)} did not stop",
            )

    def records(self, replicas: Iterable[Replica]) -> list[AssignmentRecord]:
        """Return the newest assignment of each replica that has one."""
        found = (self.cluster.latest(workload_id).get(number) for workload_id, number in replicas)
        return [record for record in found if record is not None]

    async def until(self, condition: Callable[[], object], seconds: float) -> bool:
        """Return whether a condition came to hold within some seconds."""
        until = self.clock.boot() + seconds
        while not condition():
            if self.clock.boot() >= until:
                return False
            await asyncio.sleep(_LOOK_S)
        return True

    async def send_to(self, nodes: Mapping[Replica, str], operation: Progress = UNSET) -> None:
        """Record, in one step, on which node each of some held replicas begins next.

        Raises:
            SwarmletError: One of their workloads was stopped or changed at the same moment.
        """
        steers = []
        for workload_id in {workload_id for workload_id, _ in nodes}:
            row, latest = self.cluster.workloads[workload_id], self.cluster.latest(workload_id)
            moved = {
                number: Moved(node_uid, latest[number].epoch if number in latest else 0)
                for (other_id, number), node_uid in nodes.items()
                if other_id == workload_id
            }
            rollout = replace(
                row.rollout,
                moved=row.rollout.moved | moved,
                left={number: epoch for number, epoch in row.rollout.left.items() if number not in moved},
                revision=row.rollout.revision + 1,
            )
            steers.append(Steer(workload_id, row.version, rollout))
        await self.state_writer.apply(
            PlanAssignments(at_ms=self.clock.wall_ms(), actor=ACTOR, steer=tuple(steers), operation=operation)
        )

    async def run_jobs(
        self, job: Job, instance: Instance, reruns: Reruns, *, is_restore: bool
    ) -> tuple[str, ...]:
        """Complete a move or a restore with the jobs that it needs; return the ids of their new workloads."""
        command = make_command(self.cluster, instance, reruns, self.clock.wall_ms(), is_restore=is_restore)
        if command.submit or command.aim:
            await self.state_writer.apply(replace(command, operation=job.make_record()))
        else:
            await self.put(job.make_record())
        return tuple(one.workload_id for one in command.submit)
