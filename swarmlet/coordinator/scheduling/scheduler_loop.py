"""Runs the scheduler after changes: wait, plan, apply. ``planner.py`` makes the plan.

Events start a plan, never polling. The first event is planned at once; events that follow within
:data:`DEBOUNCE_S` of each other are planned together.
"""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict
from collections.abc import Callable, Iterable, Mapping, Sequence

from msgspec.structs import replace

from swarmlet.clock import Clock
from swarmlet.coordinator.nodes.node_states import NodeStates
from swarmlet.coordinator.nodes.reassignment_hold import Suspension
from swarmlet.coordinator.scheduling.overload_relief import OverloadRelief, relief
from swarmlet.coordinator.scheduling.planner import Plan, explain, plan
from swarmlet.coordinator.scheduling.rebalance import Move, going_back, moving, stranded
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.scheduling.updates.image_fetches import Fetch, ImageFetches
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.work_commands import Place, PlanAssignments
from swarmlet.errors import SwarmletError
from swarmlet.model.node_conditions import strain_of
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.views import PlacementView

#: Seconds in which further events join the next plan, soon after another plan.
DEBOUNCE_S = 0.001
#: Seconds without a plan after which an event is planned at once.
_QUIET_S = 0.002
#: Seconds until a failed plan is retried; doubles with each failure in a row.
RETRY_S = 0.1
RETRY_MOST_S = 5.0
#: Seconds between two checks for replicas that can return to their earlier nodes.
LOOK_BACK_S = 30.0
#: Rough limit on the judgements in one plan; each takes some 5 us.
JUDGEMENTS = 20_000
#: Replicas that a plan records first when it places at least twice as many.
_FIRST = 64
#: Most new replicas of a plan that are logged one by one.
_LOGGED = 16
#: Most workloads whose last decisions are kept for explanations.
_EXPLAINED = 1000

logger = logging.getLogger("swarmlet.coordinator.planning")


class SchedulerLoop:
    """The scheduler's loop."""

    def __init__(  # noqa: PLR0913 - its tools
        self,
        cluster: ClusterState,
        state_writer: StateWriter,
        registry: NodeStates,
        clock: Clock,
        renew_loads: Callable[[], None],
        *,
        fetch_image: Fetch,
        silent_ms: Callable[[str], float] = lambda _node_uid: 0,
    ) -> None:
        self._cluster = cluster
        self._state_writer = state_writer
        self._registry = registry
        self._clock = clock
        self._renew_loads = renew_loads
        self._silent_ms = silent_ms
        self._images = ImageFetches(cluster, fetch_image, self.wake)
        self._began = clock.boot()
        self._began_ms = clock.wall_ms()
        self._plan_requested = asyncio.Event()
        self._later: frozenset[str] = frozenset()
        self._changed_nodes: frozenset[str] = frozenset()
        self._placements: OrderedDict[str, dict[int, PlacementView]] = OrderedDict()
        self.suspended: str | None = None

    def wake(self) -> None:
        """Request a plan because something changed."""
        self._plan_requested.set()

    def replan(self, workload_id: str) -> None:
        """Request a plan for a workload under update, after a change that no command has made."""
        row = self._cluster.workloads.get(workload_id)
        if workload_id in self._cluster.rolling or (row and row.is_on_device):
            self._cluster.mark_dirty([workload_id])
            self.wake()

    def placement(self, workload_id: str) -> tuple[PlacementView, ...]:
        """Return why each replica of a workload is on its node, where that is kept, or why it waits."""
        views = dict(self._placements.get(workload_id, {}))
        workload = self._cluster.workloads.get(workload_id)
        if workload is not None and workload_id in self._cluster.waiting:
            _, waiting = explain(self._cluster, workload, self.context())
            views.update((view.replica, view) for view in waiting)
        numbers = views if workload is None else workload.numbers
        return tuple(views[replica] for replica in sorted(views) if replica in numbers)

    def explained(self, workload: WorkloadRecord) -> WorkloadRecord:
        """Return a workload's record with the current reason for waiting, if it waits."""
        if workload.workload_id not in self._cluster.waiting:
            return workload
        decided = plan(self._cluster, [workload.workload_id], self.context(), explains=False)
        reason = decided.pending.get(workload.workload_id, workload.pending_reason)
        # A workload without a reason is about to be placed.
        return replace(workload, pending_reason=reason) if reason else workload

    async def run(self) -> None:
        """Plan after each change until cancelled."""
        try:
            await self._plan_for_ever()
        finally:
            self._images.close()

    async def _plan_for_ever(self) -> None:
        wait_s: float | None = None
        failures = 0
        planned_s = 0.0
        while True:
            await self._sleep(wait_s)
            await asyncio.sleep(DEBOUNCE_S if self._clock.boot() - planned_s < _QUIET_S else 0)
            self._plan_requested.clear()
            try:
                wait_s, failed = await self._plan_once()
            except Exception:
                # The coordinator goes on; the plan is retried, ever more rarely.
                logger.exception("scheduling failed")
                wait_s, failed = None, True
            planned_s = self._clock.boot()
            failures = failures + 1 if failed else 0
            if failed:
                wait_s = min(RETRY_S * 2 ** (failures - 1), RETRY_MOST_S)

    async def send_back(self) -> None:
        """Move replicas back to nodes that returned, and off strained or faulty ones, until cancelled.

        ``rebalance.py`` and ``overload_relief.py`` select the replicas.
        """
        overload_relief = OverloadRelief()
        while True:
            await asyncio.sleep(LOOK_BACK_S)
            if self.suspended is not None:
                continue
            back = tuple(going_back(self._cluster, self._clock.wall_ms()))
            await self._move("moving replicas back to nodes that are online again", back)
            stuck = tuple(stranded(self._cluster, self._clock.wall_ms()))
            await self._move("moving replicas off nodes that cannot start them", stuck)
            for node_uid in overload_relief.due(self._cluster.ailments, self._clock.boot()):
                relieved = relief(self._cluster, node_uid)
                if relieved is not None:
                    strain = strain_of(self._cluster.ailments[node_uid])
                    node = self._cluster.nodes[node_uid].name
                    await self._move(f"moving a service off {node}: {strain}", (relieved,))

    async def _move(self, message: str, moves: tuple[Move, ...]) -> None:
        if not moves:
            return
        logger.info(message, extra={"assignments": tuple(move.record.assignment_id for move in moves)})
        stop, steer = moving(self._cluster, moves)
        now_ms = self._clock.wall_ms()
        try:
            await self._state_writer.apply(PlanAssignments(at_ms=now_ms, actor=ACTOR, stop=stop, steer=steer))
        except SwarmletError as refusal:
            logger.warning("failed to move replicas", extra={"why": refusal.what})

    async def _sleep(self, seconds: float | None) -> None:
        """Wait for a change, or for ``seconds``; after a timeout mark the workloads left for later dirty."""
        try:
            async with asyncio.timeout(seconds):
                await self._plan_requested.wait()
        except TimeoutError:
            self._cluster.mark_dirty(self._later)
            self._later = frozenset()

    async def _plan_once(self) -> tuple[float | None, bool]:
        """Plan and apply; return the seconds until the next plan, and whether applying failed."""
        now_s = self._clock.boot()
        suspension = self._registry.suspended(now_s)
        self._log_suspension(suspension)
        settles_s = None if suspension is None else suspension.wake_s
        dirty = self._cluster.take_dirty_workloads() | self._later
        changed_nodes = self._cluster.take_changed_nodes() | self._changed_nodes
        if not dirty and not (changed_nodes and self._cluster.awaits_nodes()):
            return settles_s, False
        self._later, self._changed_nodes = (
            dirty,
            changed_nodes,
        )  # planned again if this plan fails
        self._renew_loads()
        context = self.context()
        decided = plan(self._cluster, dirty, context, changed_nodes, JUDGEMENTS, explains=False)
        self._images.follow(decided.fetch)
        self._later = decided.decided
        self._changed_nodes = changed_nodes if decided.unfinished else frozenset()
        self._cluster.mark_dirty(decided.rest)
        if decided.rest or decided.unfinished:
            self.wake()
        if not await self._apply(decided):
            # Room that the refused plan gave away may suit another waiting workload.
            also_waiting = frozenset(self._cluster.waiting) if changed_nodes else frozenset()
            if not await self._apply_each(decided.decided | also_waiting, context):
                return None, True
        self._later = decided.later
        return min(filter(None, (decided.wake_s, settles_s)), default=None), False

    def context(self) -> PlanContext:
        """Return the current circumstances that a plan depends on beside the cluster state."""
        now_s = self._clock.boot()
        return PlanContext(
            now_ms=self._clock.wall_ms(),
            gone_s=self._registry.gone_s(now_s),
            present=self._registry.present,
            up_s=now_s - self._began,
            terms=self._registry.terms,
            suspended=self.suspended,
            began_ms=self._began_ms,
            founded_ms=self._cluster.cluster.created_ms,
            images=self._images.news,
            silent_ms=self._silent_ms,
        )

    async def _apply(self, decided: Plan) -> bool:
        if not await self._write(decided):
            return False
        for workload_id, sought in decided.sought.items():
            if workload_id in self._cluster.workloads:
                self._cluster.replicas(workload_id).seeking -= sought
        return True

    async def _write(self, decided: Plan) -> bool:
        self._remember(decided.placements)
        if decided.empty and not decided.reverts:
            return True
        # Of very many replicas the first start while the rest is written.
        is_alone = not (decided.stop or decided.lose or decided.steer)
        first = _FIRST if is_alone and len(decided.place) >= 2 * _FIRST else len(decided.place)
        command = PlanAssignments(
            at_ms=self._clock.wall_ms(),
            actor=ACTOR,
            place=decided.place[:first],
            stop=decided.stop,
            lose=decided.lose,
            pending=decided.pending,
            steer=decided.steer,
        )
        try:
            if not decided.empty:
                await self._state_writer.apply(command)
            for revert in decided.reverts:
                await self._state_writer.apply(revert)
                logger.warning("a deployment has failed", extra={"app": revert.app})
            if rest := decided.place[first:]:
                await self._state_writer.apply(
                    PlanAssignments(at_ms=self._clock.wall_ms(), actor=ACTOR, place=rest)
                )
        except SwarmletError as refusal:
            logger.warning(
                "a scheduling plan was rejected", extra={"code": refusal.code, "why": refusal.what}
            )
            return False
        self._log_placements(decided.place)
        for lost_id in decided.lose:
            logger.warning("replica marked as lost, because its node is down", extra={"assignment": lost_id})
        return True

    def _log_placements(self, places: Sequence[Place]) -> None:
        if len(places) > _LOGGED:
            logger.info("replicas placed", extra={"count": len(places)})
            return
        for place in places:
            node = self._cluster.nodes[place.node_uid].name
            logger.info("replica placed", extra={"assignment": place.assignment_id, "node": node})

    async def _apply_each(self, dirty: Iterable[str], context: PlanContext) -> bool:
        """Plan and apply workload by workload, so that a refused one holds up no other."""
        applied = [
            await self._apply(plan(self._cluster, [workload_id], context)) for workload_id in sorted(dirty)
        ]
        return all(applied)

    def _log_suspension(self, suspension: Suspension | None) -> None:
        before, self.suspended = self.suspended, None if suspension is None else suspension.reason
        if before is None and self.suspended is not None:
            logger.error(self.suspended)
        elif before is not None and self.suspended is None:
            logger.warning("workloads are being reassigned again: enough nodes are back or were removed")
            self._cluster.mark_pending_dirty()

    def _remember(self, placements: Mapping[str, tuple[PlacementView, ...]]) -> None:
        for workload_id, views in placements.items():
            placed = {view.replica: view for view in views if view.node is not None}
            if not placed:
                continue
            kept = self._placements.setdefault(workload_id, {})
            kept.update(placed)
            self._placements.move_to_end(workload_id)
        while len(self._placements) > _EXPLAINED:
            self._placements.popitem(last=False)
