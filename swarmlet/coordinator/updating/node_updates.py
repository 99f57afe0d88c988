"""Carries out the update of nodes: looks at them, records what ``waves.py`` decides, and then asks them.

A step is on disk before its node is asked, so the next leader knows every node that may be restarting.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import secrets
from collections.abc import Callable, Collection, Iterable, Sequence
from pathlib import Path
from typing import Final, NamedTuple, Protocol

from msgspec.structs import replace

from swarmlet import __version__
from swarmlet.clock import Clock
from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.nodes.members import Members
from swarmlet.coordinator.scheduling.updates.update_window import wait_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.coordinator.store import node_updates as stored
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.store.update_commands import (
    NodeUpdateCommand,
    RetryNodeUpdate,
    StartNodeUpdate,
    StepNodeUpdate,
    StopNodeUpdate,
)
from swarmlet.coordinator.updating import waves
from swarmlet.coordinator.updating.agents import newest_agents, offer
from swarmlet.coordinator.updating.unfinished_tasks import list_process_tasks
from swarmlet.coordinator.updating.update_requests import Errands
from swarmlet.coordinator.updating.update_view import EVENTS, halt_of, view_of
from swarmlet.coordinator.updating.waves import Node, Situation
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.stream_targets import UpdateTarget
from swarmlet.model.constraints import explain, parse_constraint
from swarmlet.model.membership import NodeState
from swarmlet.model.names import few
from swarmlet.model.node_updates import (
    NodeUpdateRecord,
    NodeUpdateRequest,
    NodeUpdateView,
    Progress,
    Stage,
    Step,
    UpdateState,
)
from swarmlet.model.notes import Note
from swarmlet.model.records import NodeRecord
from swarmlet.model.releases import is_higher
from swarmlet.model.text import printable
from swarmlet.model.update_policy import UpdatePolicy, Window
from swarmlet.model.updates import UpdateStatus
from swarmlet.updates.files import ProgramFile

#: Seconds between two looks: at least, at most while nodes restart or wait to, and at most otherwise.
_LEAST_S: Final = 0.2
_BUSY_S: Final = 1.0
_IDLE_S: Final = 30.0
#: Steps that are recorded together.
_AT_ONCE: Final = 100
#: Most characters of a reason, part of which a node wrote.
_LONGEST: Final = 500

logger = logging.getLogger(__name__)


class Company(Protocol):
    """The other coordinators: ``peers/group.py``, which layers above own."""

    async def spread_files(self, digests: Iterable[str]) -> None:
        """Return once enough coordinators have these files."""
        ...

    def node_votes(self) -> tuple[Collection[str], int]:
        """Return the nodes that vote, and how many voters may fail together now."""
        ...


class UpdateParts(NamedTuple):
    """The parts that :class:`NodeUpdates` uses; ``event`` gets a word, a node's uid and a detail."""

    cluster: ClusterState
    members: Members
    state_writer: StateWriter
    store: Store
    content: Content
    clock: Clock
    tasks: asyncio.TaskGroup
    event: Callable[[str, str, str], None]
    agents_dir: Path | None = None
    company: Company | None = None


class NodeUpdates:
    """The update of nodes, while this coordinator leads."""

    def __init__(self, parts: UpdateParts) -> None:
        self._parts = parts
        self._cluster, self._clock = parts.cluster, parts.clock
        self._leads_since_ms = parts.clock.wall_ms()
        self._woken = asyncio.Event()
        self._errands = Errands(parts.members, parts.tasks, self.wake)
        #: Held from a look to its records, so that no wave begins for an update that was stopped meanwhile.
        self._deciding = asyncio.Lock()
        self._update: NodeUpdateRecord | None = None
        self._steps: dict[str, Step] = {}
        self._were_current: set[str] = set()
        self._is_stale = True
        #: The version that a node should have: that of the cluster's agents, else this coordinator's.
        self.version = __version__
        self._agents_seen_s = -_IDLE_S
        parts.state_writer.on_changed(self._changed)

    # ---- for the API

    async def view(self) -> NodeUpdateView:
        """Return the newest update."""
        async with self._deciding:
            return await self._view()

    async def start(self, request: NodeUpdateRequest, *, actor: str, key: str, intent: str) -> NodeUpdateView:
        """Begin an update, unless the same one is under way or it is a dry run; return it.

        Raises:
            SwarmletError: ``SWL-740`` another one is under way, ``SWL-743`` the cluster has no agents,
                ``SWL-744`` no node is meant, ``SWL-320`` a file was altered, or it could not be recorded.
        """
        agents = await self._agents()
        if not agents:
            raise error(Code.NO_AGENTS)
        now_ms, releases = self._clock.wall_ms(), tuple(agent.release for agent in agents)
        update = NodeUpdateRecord(secrets.token_hex(8), self.version, releases, request, now_ms, now_ms)
        planned = view_of(self._situation(update, {}), self._cluster.called)
        if not planned.nodes:
            raise error(Code.NO_NODE_MEANT)
        if request.dry_run:
            return replace(planned, state=UpdateState.PLANNED, update_id="")
        await asyncio.to_thread(offer, self._parts.content, agents)
        if self._parts.company is not None:
            await self._parts.company.spread_files(release.sha256 for release in releases)
        async with self._deciding:
            before = await self._view()
            if is_under_way(before):
                if (before.version, before.request) == (update.version, request) and not _has_ended(before):
                    return before
                raise error(Code.NODE_UPDATE_UNDER_WAY, version=before.version)
            command = StartNodeUpdate(
                at_ms=self._clock.wall_ms(), actor=actor, key=key, intent=intent, update_id=update.update_id,
                version=update.version, request=request, releases=releases,
            )  # fmt: skip
            await self._parts.state_writer.apply(command)
            view = await self._view()
        return replace(view, notes=_left_behind(before, view))

    async def steer(self, command: StopNodeUpdate | RetryNodeUpdate) -> NodeUpdateView:
        """Stop the update or try it again; return it.

        Raises:
            SwarmletError: ``SWL-742`` there is none, or it could not be recorded.
        """
        async with self._deciding:
            if (await self._view()).state is UpdateState.NONE:
                raise error(Code.NO_NODE_UPDATE)
            await self._parts.state_writer.apply(command)
            return await self._view()

    def notes(self) -> tuple[Note, ...]:
        """Return a note while the update is halted."""
        halt = halt_of(self._steps, self._cluster.called)
        if self._update is None or self._update.stopped or not halt:
            return ()
        summary = f"the update of nodes to {self._update.version} is halted by {halt}"
        return (Note("node-update", summary, step="for details, run: stratoswarm nodes update --status"),)

    # ---- the loop

    def wake(self) -> None:
        """Look at the nodes soon."""
        self._woken.set()

    async def run(self) -> None:
        """Carry out updates until cancelled."""
        try:
            while True:
                self._woken.clear()
                if self._clock.boot() - self._agents_seen_s >= _IDLE_S:
                    await self._agents()
                try:
                    async with self._deciding:
                        pause_s = await self._advance()
                except SwarmletError as failure:
                    logger.warning("the node update is delayed", extra={"why": failure.what})
                    pause_s = _IDLE_S
                await asyncio.sleep(_LEAST_S)
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(pause_s):
                        await self._woken.wait()
        finally:
            self._errands.end(also_switches=True)

    async def _advance(self) -> float:
        """Carry out one plan; return the most seconds until the next one."""
        update = await self._loaded()
        if update is None:
            return _IDLE_S
        if self._errands.refusals:
            await self._record_refusals(update)
            return 0
        now = self._situation(update, self._steps)
        self._were_current |= {node.uid for node in now.nodes if not is_higher(update.version, node.version)}
        plan = waves.plan(now._replace(were_current=self._were_current))
        nodes = {node.uid: node for node in now.nodes}
        if not waves.goes_on(now):
            self._errands.end(also_switches=False)
        for node in plan.downloads:
            self._ask(update, node, "")
        for begin in range(0, len(plan.steps), _AT_ONCE):
            steps = plan.steps[begin : begin + _AT_ONCE]
            await self._record(update, steps)
            for step in steps:
                if step.stage is Stage.SWITCHING:
                    self._ask(update, nodes[step.node_uid], waves.attempt_of(update, step))
        is_switching = any(step.stage is Stage.SWITCHING for step in now.steps.values())
        is_waiting = not now.closed and any(
            (node.votes or node.tasks) and node.errand is waves.UpdateRequest.READY for node in now.nodes
        )
        return _BUSY_S if is_switching or is_waiting else _IDLE_S

    def _ask(self, update: NodeUpdateRecord, node: Node, attempt: str) -> None:
        release = waves.release_for(update, node)
        if release is not None:
            self._errands.send(node.uid, UpdateTarget(release, attempt, update.request.trial_s))

    async def _record_refusals(self, update: NodeUpdateRecord) -> None:
        for node_uid, reason in list(self._errands.refusals.items()):
            wave = self._steps[node_uid].wave if node_uid in self._steps else 0
            await self._record(update, [Step(node_uid, Stage.REFUSED, 0, wave, reason=reason)])
            del self._errands.refusals[node_uid]

    async def _record(self, update: NodeUpdateRecord, steps: Sequence[Step]) -> None:
        commands = [
            StepNodeUpdate(
                at_ms=self._clock.wall_ms(), actor=ACTOR, update_id=update.update_id, node_uid=step.node_uid,
                stage=step.stage, wave=step.wave, interruptions=step.interruptions,
                reason=printable(step.reason[:_LONGEST]),
            )
            for step in steps
        ]  # fmt: skip
        await asyncio.gather(*map(self._parts.state_writer.apply, commands))

    def _changed(self, command: AnyCommand, result: Result) -> None:
        if isinstance(command, NodeUpdateCommand):
            self._is_stale = True
        if isinstance(command, StartNodeUpdate) and not result.repeated:
            self._errands.end(also_switches=True)
            self._were_current.clear()
        if isinstance(command, StepNodeUpdate) and self._update is not None:
            detail = command.reason or f"version {self._update.version}, wave {command.wave}"
            self._parts.event(EVENTS[command.stage], command.node_uid, detail)
            level = logging.WARNING if command.stage is Stage.FAILED else logging.INFO
            extra = {
                "node": self._cluster.called(command.node_uid),
                "step": command.stage.value,
                "why": detail,
            }
            logger.log(level, "a node's update status changed", extra=extra)
        if self._is_stale or result.nodes:
            self.wake()

    # ---- what is seen

    async def _agents(self) -> tuple[ProgramFile, ...]:
        agents = await asyncio.to_thread(newest_agents, self._parts.agents_dir)
        self.version = agents[0].release.version if agents else __version__
        self._agents_seen_s = self._clock.boot()
        return agents

    async def _loaded(self) -> NodeUpdateRecord | None:
        """Return the update, after reading it and its steps again if a command has changed them."""
        while self._is_stale:
            self._is_stale = False
            try:
                self._update, self._steps = await self._parts.store.read(
                    lambda db: (stored.update(db), stored.steps(db))
                )
            except BaseException:
                self._is_stale = True
                raise
        return self._update

    async def _view(self) -> NodeUpdateView:
        update = await self._loaded()
        if update is None:
            return NodeUpdateView(state=UpdateState.NONE, version=self.version)
        return view_of(self._situation(update, self._steps), self._cluster.called)

    def _situation(self, update: NodeUpdateRecord, steps: dict[str, Step]) -> Situation:
        request, company, now_ms = update.request, self._parts.company, self._clock.wall_ms()
        voters, spare_votes = ((), 0) if company is None else company.node_votes()
        named, conditions = frozenset(request.nodes), [parse_constraint(text) for text in request.where]

        def is_meant(node: NodeRecord) -> bool:
            if node.joined_ms > update.created_ms or (named and node.node_uid not in named):
                return False
            return all(explain(condition, node) is None for condition in conditions)

        members = (self._cluster.nodes[uid] for uid in self._cluster.roster.uids(None, None))
        nodes = [self._seen(node, voters) for node in members if node.node_uid in steps or is_meant(node)]
        wait = request.window and wait_of(
            UpdatePolicy(window=Window(request.window, request.timezone)), now_ms
        )
        closed = wait.reason if wait else ""
        return Situation(update, steps, nodes, now_ms, self._leads_since_ms, closed, spare_votes)

    def _seen(self, node: NodeRecord, voters: Collection[str]) -> Node:
        uid = node.node_uid
        peer = self._parts.members.connections_by_node().get(uid)
        if peer is None or peer.greeting is None or node.state is not NodeState.READY:
            return Node(uid, node.name, node.version, votes=uid in voters)
        version, reported, welcomed_s = peer.greeting
        status = reported or UpdateStatus()
        if status.refusal and (step := self._cluster.agent_of(uid).update_step):
            status = replace(status, refusal=step)  # the same advice as in  problems  and  why
        errand = self._errands.of(uid, peer.conn)
        tasks = list_process_tasks(self._cluster, uid) if errand is waves.UpdateRequest.READY else ()
        connected_s = self._clock.boot() - welcomed_s
        return Node(uid, node.name, version, connected_s, status, errand, uid in voters, tasks)


def is_under_way(view: NodeUpdateView) -> bool:
    """Return whether nodes restart for an update, or are about to."""
    is_active = view.state in {UpdateState.RUNNING, UpdateState.WAITING}
    return is_active or bool(view.counts.get(Progress.RESTARTING))


def _has_ended(view: NodeUpdateView) -> bool:
    return view.state in {UpdateState.HALTED, UpdateState.STOPPED}


def _left_behind(before: NodeUpdateView, view: NodeUpdateView) -> tuple[str, ...]:
    """Return a warning about the nodes that would have taken the update before when they return."""
    meant = {node.node_uid for node in view.nodes}
    names = [
        node.name for node in before.nodes if node.progress is Progress.AWAY and node.node_uid not in meant
    ]
    if not names or _has_ended(before):
        return ()
    return (
        (
            f"this update replaces the previous update, which {few(names, 5)} did not receive; update those"
            " nodes afterwards"
        ),
    )
