"""Decides on which node each replica runs, and why. Pure.

For every replica :func:`judge` returns the next step for its newest assignment. ``feasibility/filters.py``
excludes the nodes that cannot run it, and :mod:`.scoring` ranks the others. Laws, tested as properties:

* at most one assignment of a replica has not ended, and a new one has a higher epoch than all before it;
* no replica is put on a node that a filter refuses;
* a replica whose node is down is declared lost only by the plan that places its replacement, and not before
  :data:`.judging.GRACE_S` have passed since the lease lapsed (N4); when no other node fits, the replica stays
  assigned and continues if its node returns;
* a singleton (``on_partition: stop``) of a removed node starts elsewhere once that node's lease would have
  lapsed: a removed node that is unreachable runs it until then;
* a replica with volumes is placed on the node that has them, and waits for it (:mod:`.volume_affinity`);
* replicas that share a volume are placed on one node (:mod:`.shared_volumes`);
* no replica is placed while the newest copy of one of its volumes is lost (``state/lost_volumes.py``);
* a replica of a sidecar is placed only beside that of its main workload (:mod:`.sidecars`);
* a cron workload that its node runs without the cluster stays there until the node is removed;
* a service stays on a node with a notice of interruption while no other node fits;
* while reassignment is suspended (N6) no replica is declared lost and no lost replica is placed again.

The node restarts a replica that ended; the scheduler places only lost and moved replicas again, and those of
a service whose node lacks their command (:mod:`.missing_commands`).

A waiting workload is scheduled again when a changed node can run it, and not at other changes. Its recorded
reason is that of the last decision; :func:`explain` returns the current one.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.feasibility.facts import demand_of, may_queue
from swarmlet.coordinator.scheduling import missing_commands, sidecars
from swarmlet.coordinator.scheduling.candidates import Candidates, tasks_ahead
from swarmlet.coordinator.scheduling.colocation import Applications, AppPlacement
from swarmlet.coordinator.scheduling.daemons import plan_daemon
from swarmlet.coordinator.scheduling.node_choice import (
    SHOWN,
    Choice,
    choose_any,
    choose_home,
    choose_seat,
    staying,
    view_of,
    without_other_node,
)
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.plan_order import Turns
from swarmlet.coordinator.scheduling.replica_steps import (
    HOMELESS,
    ImageKey,
    PlanContext,
    Step,
    is_sent_away,
    judge,
    patience,
)
from swarmlet.coordinator.scheduling.shared_volumes import SharedVolumes, awaits_writer
from swarmlet.coordinator.scheduling.successors import Successors, may_fall_back
from swarmlet.coordinator.scheduling.updates import application_order
from swarmlet.coordinator.scheduling.updates.application_revert import revert_of
from swarmlet.coordinator.scheduling.updates.rollout import starts_first
from swarmlet.coordinator.scheduling.updates.update_window import advance
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import Dependencies
from swarmlet.coordinator.state.lost_volumes import loss_of, misses_volume, why_lost
from swarmlet.coordinator.state.replicas import Replicas, is_finishing, is_live, may_seek_command
from swarmlet.coordinator.store.work_commands import Deploy, Place, Steer
from swarmlet.model.records import AssignmentRecord, NodeRecord, WorkloadRecord
from swarmlet.model.rollout import numbers_of
from swarmlet.model.spec import Mode
from swarmlet.model.views import PlacementView
from swarmlet.model.workload import OnPartition, own_ports

#: Most replicas of one decision whose whole score table is kept.
_TABLES = 16
#: Seconds until a workload is planned again whose deployment is taken back, or whose volumes are not free.
_SOON_S = 0.05

#: Epochs that a workload skips after a restore of the cluster.
_RESTORED_EPOCHS = 100


class Plan(NamedTuple):
    """Decisions to apply together, with their reasons.

    Attributes:
        place: New assignments.
        stop: Assignments to stop.
        lose: Assignments to declare lost with their node.
        pending: New reason of each workload whose reason for waiting changed; empty when it waits no more.
        placements: The decisions about each workload, for explanations.
        wake_s: Seconds after which to plan the workloads in ``later`` again, if any.
        later: Workloads that wait for a time, not for an event.
        decided: All workloads that this plan covers.
        rest: Dirty workloads left for the next plan, because this one reached its limit.
        steer: Next rollout state of each workload whose replicas are exchanged or moved.
        unfinished: Whether more waiting workloads may fit the changed nodes, so that these are planned again.
        fetch: Images that nodes should fetch before old copies are stopped.
        sought: Assignments without their command for which this plan looked for other nodes, by workload.
        reverts: Commands that take back failed deployments; the plan has nothing else for their applications.
    """

    place: tuple[Place, ...] = ()
    stop: tuple[str, ...] = ()
    lose: tuple[str, ...] = ()
    pending: dict[str, str] = {}  # noqa: RUF012 - a named tuple's default, never changed
    placements: dict[str, tuple[PlacementView, ...]] = {}  # noqa: RUF012 - as above
    wake_s: float | None = None
    later: frozenset[str] = frozenset()
    decided: frozenset[str] = frozenset()
    rest: frozenset[str] = frozenset()
    unfinished: bool = False
    steer: tuple[Steer, ...] = ()
    fetch: tuple[ImageKey, ...] = ()
    sought: dict[str, frozenset[str]] = {}  # noqa: RUF012 - as above
    reverts: tuple[Deploy, ...] = ()

    @property
    def empty(self) -> bool:
        """Return whether there is nothing to apply beside ``reverts``."""
        return not (self.place or self.stop or self.lose or self.pending or self.steer)


def plan(  # noqa: PLR0913 - the state, and how much to plan
    cluster: ClusterState,
    dirty: Iterable[str],
    context: PlanContext,
    changed_nodes: Iterable[str] = (),
    judgements: int | None = None,
    *,
    explains: bool = True,
) -> Plan:
    """Plan the dirty workloads, and waiting ones that fit a changed node, the oldest first.

    Args:
        cluster: The cluster state as it is on disk.
        dirty: Ids of the workloads to plan; unknown ones are skipped.
        context: The time, the leases and the suspension that the plan depends on.
        changed_nodes: Nodes that changed. Waiting workloads are planned when one of these can run them now.
        judgements: Rough limit on the judgements in this plan; ``None`` is no limit.
        explains: Whether ``placements`` has each of many replicas that wait for the same reason.
    """
    planner = _Planner(cluster, context, changed_nodes, explains=explains)
    turns = Turns(
        cluster, sidecars.with_pods(cluster, application_order.with_dependents(cluster, dirty)), planner.pool
    )
    decided: set[str] = set()
    while judgements is None or not decided or planner.judged < judgements:
        workload_id = turns.next()
        if workload_id is None:
            return planner.plan(frozenset(decided))
        decided.add(workload_id)
        # A fleet has no node to choose, since each device is a place (``switches.py``).
        if not (workload := cluster.workloads[workload_id]).fleet_role:
            planner.decide(workload, anew=turns.is_asked(workload_id))
    rest, unfinished = turns.rest()
    return planner.plan(frozenset(decided))._replace(rest=rest, unfinished=unfinished)


def explain(
    cluster: ClusterState, workload: WorkloadRecord, context: PlanContext
) -> tuple[str, tuple[PlacementView, ...]]:
    """Return why a workload waits now, and which nodes refuse each waiting replica; change nothing.

    The reason is empty when a plan made now would leave no replica waiting.
    """
    decisions = plan(cluster, [workload.workload_id], context)
    reason = decisions.pending.get(workload.workload_id, workload.pending_reason)
    views = decisions.placements.get(workload.workload_id, ())
    return reason, tuple(view for view in views if view.node is None)


class _Planner:
    """Collects the decisions of one plan."""

    def __init__(
        self, cluster: ClusterState, context: PlanContext, changed_nodes: Iterable[str], *, explains: bool
    ) -> None:
        self._cluster = cluster
        self._explains = explains
        self._context = context
        self._changed_nodes = frozenset(changed_nodes)
        self._place: list[Place] = []
        self._stop: list[str] = []
        self._lose: list[str] = []
        self._pending: dict[str, str] = {}
        self._steer: list[Steer] = []
        self._placements: dict[str, tuple[PlacementView, ...]] = {}
        self._wake_s: float | None = None
        self._later: set[str] = set()
        self._sought: dict[str, frozenset[str]] = {}
        self.pool = NodePool(
            cluster.groups, cluster.nodes, cluster.loads, self._changed_nodes, cluster.conditions
        )
        self._applications = Applications(cluster, self.pool)
        self._shared = SharedVolumes(cluster)
        self._successors = Successors(cluster, self.pool, self._applications, context)
        self._dependencies = self._successors.dependencies
        self._reverts: dict[str, Deploy | None] = {}
        #: Number of replicas and groups of nodes judged so far.
        self.judged = 0

    def plan(self, decided: frozenset[str]) -> Plan:
        return Plan(
            tuple(self._place),
            tuple(self._stop),
            tuple(self._lose),
            self._pending,
            self._placements,
            self._wake_s,
            frozenset(self._later),
            decided,
            steer=tuple(self._steer),
            fetch=tuple(self._successors.fetch),
            sought=self._sought,
            reverts=tuple(filter(None, self._reverts.values())),
        )

    def decide(self, workload: WorkloadRecord, *, anew: bool) -> None:
        """Plan one workload; ``anew`` renews its reason for waiting also when no replica is placed."""
        replicas = self._cluster.replicas(workload.workload_id)
        self.judged += 1
        if replicas.seeking:
            self._sought[workload.workload_id] = frozenset(replicas.seeking)
        if self._goes_back(workload) or awaits_writer(self._cluster, workload):
            self._wake_after(_SOON_S, workload.workload_id)
            return
        if workload.stopping:
            for record in replicas.latest.values():
                self._stop_or_lose(record)
            self._set_reason(workload, "")
            return
        if (hold := self._cluster.holds.get(workload.workload_id, "")) or workload.rollout.inherited:
            self._set_reason(workload, hold)
            return
        if renumbered := sidecars.renumbered(self._cluster, workload):
            self._steer.append(Steer(workload.workload_id, workload.version, renumbered))
            return
        placed = len(self._place)
        self._successors.release(workload)
        if workload.spec.mode is Mode.DAEMON:
            reason = self._plan_daemon(workload, replicas, anew=anew)
        else:
            reason = self._plan_replicas(workload, replicas)
        if replicas.seeking and may_seek_command(workload):
            self._place_elsewhere(workload)
        if anew or len(self._place) > placed:
            self._set_reason(workload, reason)

    def _goes_back(self, workload: WorkloadRecord) -> bool:
        """Return whether this plan takes back a deployment of a workload's application."""
        instance = workload.instance
        if not workload.may_be_rolled_back:
            return False
        if (key := instance or workload.workload_id) not in self._reverts:
            application = (
                self._dependencies(instance) if instance else Dependencies(self._cluster, instance, workload)
            )
            self._reverts[key] = revert_of(application, self._successors.observed, self._context.now_ms)
        return self._reverts[key] is not None

    def _is_withheld(self, workload: WorkloadRecord) -> bool:
        if not application_order.may_be_withheld(self._cluster, workload):
            return False
        why = application_order.why_withheld(self._dependencies(workload.instance), workload)
        return bool(why) or self._successors.awaits_images(workload)

    def _place_elsewhere(self, workload: WorkloadRecord) -> None:
        """Place the replicas whose nodes lack their command on other nodes, as far as some are left."""
        views = list(self._placements.get(workload.workload_id, ()))
        for record, choice in missing_commands.elsewhere(self._cluster, workload, self.pool):
            if choice.pick is not None:
                self._add_placement(workload, record, record.replica, choice.pick.node_uid)
                views.append(view_of(record.replica, self._context.now_ms, choice))
        self._placements[workload.workload_id] = tuple(views)

    def _stop_or_lose(self, record: AssignmentRecord) -> None:
        """Stop one replica that is no longer wanted, or declare it lost with its node."""
        if not is_live(record):
            return
        node = self._cluster.nodes.get(record.node_uid)
        context = self._context._replace(suspended=None)
        step = judge(record, node, context)
        if step in {Step.LOSE, Step.MOVE}:
            self._lose.append(record.assignment_id)
            return
        if step is Step.WAIT:
            self._wake_after(patience(record, node, context, singleton=False), record.workload_id)
        if not record.stop:
            self._stop.append(record.assignment_id)

    def _plan_replicas(self, workload: WorkloadRecord, replicas: Replicas) -> str:
        """Plan every replica that is not settled; return why some wait, or an empty text."""
        singleton = workload.spec.on_partition is OnPartition.STOP or workload.spec.mode is Mode.CRON
        alone = sidecars.without_main(self._cluster, workload)
        # A batch has hundreds of replicas that never had a node, in each of its plans.
        new = replicas.unsettled.difference(replicas.latest, alone).intersection(replicas.numbers)
        homeless = dict.fromkeys(new, Step.PLACE)
        waiting = [why for number in alone if (why := sidecars.why_waiting(self._cluster, workload, number))]
        stranded = without_other_node(self._cluster, self.pool, workload)
        exchange = workload.changing or bool(workload.rollout.kept) or workload.rollout.waits
        self.judged += len(replicas.unsettled)
        for replica in sorted(alone.union(replicas.unsettled - new).difference(stranded)):
            record = replicas.latest.get(replica)
            if replica not in replicas.numbers or replica in alone:
                if record is not None:
                    self._stop_or_lose(record)
                continue
            node = self._node_of(record)
            step = self._next_step(workload, record, node, singleton=singleton)
            if step in HOMELESS:
                homeless[replica] = step
            if step is Step.STOP and starts_first(workload.spec):
                exchange = True  # the replica runs until its replacement does
            elif record is not None:
                self._apply_step(step, record, singleton=singleton)
            if step is Step.HOLD and self._context.suspended is not None:
                waiting.append(self._context.suspended)
        homeless = {} if self._is_withheld(workload) else homeless
        limit = _room_for_tasks(workload, replicas)
        if limit is not None and limit < len(homeless):
            waiting.append(
                f"{workload.spec.parallel} tasks run at a time; {len(homeless) - limit} more are queued"
            )
            homeless = {replica: homeless[replica] for replica in sorted(homeless)[:limit]}
        reasons = self._place_either_version(workload, replicas, homeless) if homeless else {}
        waiting += reasons.values()
        self._successors.hold(workload, placed=homeless.keys() - reasons.keys())
        if exchange:
            self._advance_rollout(workload, replicas, reasons, crowded=bool(waiting), stranded=stranded)
        return _combined_reason([*waiting, *stranded.values()], workload.wanted)

    def _next_step(
        self,
        workload: WorkloadRecord,
        record: AssignmentRecord | None,
        node: NodeRecord | None,
        *,
        singleton: bool,
    ) -> Step:
        is_sent = record is not None and is_sent_away(workload, record, node)
        context = self._context._replace(suspended=None) if is_sent else self._context
        step = judge(record, node, context, singleton=singleton, version=workload.version)
        if step is Step.KEEP and record is not None and misses_volume(self._cluster, workload, record):
            return Step.STOP  # it waits without a node, since its volume may be restored on any
        # A node that is cut off continues its cron workload: a second node would run each job twice.
        stays = workload.spec.mode is Mode.CRON and workload.spec.on_partition is not OnPartition.STOP
        lives = record is not None and is_live(record)
        if stays and lives and not is_sent and step in {Step.MOVE, Step.HOLD}:
            return Step.KEEP
        # A replica that runs to its end may finish on a drained node, unless that machine is about to go.
        finishing = record is not None and is_finishing(record, workload.spec) and not (node and node.notice)
        return Step.KEEP if finishing and step is Step.STOP else step

    def _apply_step(self, step: Step, record: AssignmentRecord, *, singleton: bool) -> None:
        """Apply a step to the current assignment of a replica."""
        if step is Step.LOSE:
            self._lose.append(record.assignment_id)
        elif step is Step.STOP:
            self._stop.append(record.assignment_id)
        elif step is Step.WAIT:
            left_s = patience(record, self._node_of(record), self._context, singleton=singleton)
            self._wake_after(left_s, record.workload_id)

    def _plan_daemon(self, workload: WorkloadRecord, replicas: Replicas, *, anew: bool) -> str:
        """Plan a daemon workload; return why a node that fits has no replica yet."""
        cluster, workload_id = self._cluster, workload.workload_id
        nodes = self._changed_nodes
        if anew or workload.pending_reason or workload.changing:
            nodes = frozenset(cluster.nodes) | {record.node_uid for record in replicas.latest.values()}
        steps = plan_daemon(cluster, workload, demand_of(workload.spec), self.pool.usage, nodes)
        self.judged += len(nodes)
        self._stop.extend(steps.stop)
        self._lose.extend(steps.lose)
        if steps.rollout is not None:
            self._steer.append(Steer(workload_id, workload.version, steps.rollout))
        for replica, node_uid in steps.place:
            self._add_placement(workload, replicas.latest.get(replica), replica, node_uid)
            spec = workload.spec
            self.pool.move(node_uid, self.pool.usage(node_uid).plus(spec.resources, own_ports(spec)))
        self._successors.hold(workload, placed={replica for replica, _ in steps.place})
        if (workload.changing or workload.rollout.waits) and steps.rollout is None:
            self._advance_rollout(workload, replicas, steps.homeless, crowded=False)
        if not steps.reason or (steps.unplaced and not workload.pending_reason):
            self._set_reason(workload, steps.reason)  # the first node lacks a replica, or none does any more
        return steps.reason

    def _add_placement(
        self, workload: WorkloadRecord, record: AssignmentRecord | None, replica: int, node_uid: str
    ) -> None:
        """Place a replica on a node, with an epoch above all its earlier ones."""
        epoch = next_epoch(record, workload, self._context)
        new_id, following = assignment_id(workload.workload_id, replica, epoch), workload.rollout.next
        # An earlier version must not read a volume that a later one wrote.
        keeps_version = workload.spec.keeps_volumes and record is not None and record.version == following
        is_current = workload.version == self._cluster.workloads[workload.workload_id].version
        version = following if keeps_version else None if is_current else workload.version
        self._shared.placed(workload, replica, node_uid)
        self._place.append(Place(new_id, workload.workload_id, replica, epoch, node_uid, version))

    def _advance_rollout(
        self,
        workload: WorkloadRecord,
        replicas: Replicas,
        homeless: Mapping[int, str],
        *,
        crowded: bool,
        stranded: Iterable[int] = (),
    ) -> None:
        """Plan the next step of an update or a move; ``crowded`` when a replica waits."""
        cluster = self._cluster
        self.judged += len(replicas.numbers)
        observed = self._successors.observed(workload)._replace(
            homeless=homeless, crowded=crowded, stranded=frozenset(stranded)
        )
        step = advance(workload, cluster.next_version(workload.workload_id), observed)
        if step.rollout is not None and not step.rollout.active:
            replicas.seen.clear()
        if step.rollout is not None:
            workload_id, numbers = workload.workload_id, numbers_of(step.rollout, workload.spec.replicas)
            self._steer.append(Steer(workload_id, step.version, step.rollout))
            # The same plan must not place a replica that the rollout removes.
            self._place = [
                place for place in self._place if place.workload_id != workload_id or place.replica in numbers
            ]
        self._stop.extend(step.stop)
        if step.wake_s is not None:
            self._wake_after(step.wake_s, workload.workload_id)

    def _place_replicas(
        self, workload: WorkloadRecord, replicas: Replicas, homeless: dict[int, Step]
    ) -> dict[int, str]:
        """Place the replicas in ``homeless``; return a reason for each that finds no node."""
        own_seat, rollout = self._applications.seat(workload), workload.rollout
        ahead = tasks_ahead(replicas.ended, self._context.now_ms) if may_queue(workload.spec) else 0
        candidates = Candidates(demand_of(workload.spec), self.pool, staying(workload, replicas), ahead=ahead)
        reasons: dict[int, str] = {}
        views: list[PlacementView] = []
        numbers = sorted(homeless)
        if rollout.reserved:
            numbers.sort(key=lambda replica: replica not in rollout.reserved)
        for index, replica in enumerate(numbers):
            record, step = replicas.latest.get(replica), homeless[replica]
            table = SHOWN if len(views) < _TABLES else 0
            choice, is_tied = self._choose(candidates, workload, replica, own_seat, table)
            views.append(view_of(replica, self._context.now_ms, choice))
            if choice.pick is None:
                reasons[replica] = (
                    choice.reason if is_tied else self._waiting_reason(record, step, choice.reason)
                )
                if _are_alike(workload) and replicas.latest.keys().isdisjoint(rest := numbers[index + 1 :]):
                    reasons.update(dict.fromkeys(rest, choice.reason))
                    if self._explains:
                        views += [replace(views[-1], replica=other) for other in rest]
                    break
                continue
            if record is not None and step is Step.MOVE:
                self._lose.append(record.assignment_id)
            self._add_placement(workload, record, replica, choice.pick.node_uid)
        candidates.settle()
        self.judged += candidates.judged
        self._placements[workload.workload_id] = tuple(views)
        return reasons

    def _choose(
        self,
        candidates: Candidates,
        workload: WorkloadRecord,
        replica: int,
        own_seat: AppPlacement | None,
        table: int,
    ) -> tuple[Choice, bool]:
        """Choose the node of one replica; also return whether volumes tie the replica to a node."""
        (home, together), rollout = self._shared.of(workload, replica), workload.rollout
        seat = own_seat or self._applications.seat(together or workload)
        if loss := loss_of(self._cluster, workload, replica):
            choice = Choice(None, (), why_lost(self._cluster, loss))
        elif home is not None:
            choice = choose_home(candidates, workload, home)
        elif seat is not None:
            choice = choose_seat(candidates, seat, table=table)
        else:
            pinned_uid = rollout.pins.get(replica, rollout.reserved.get(replica, ""))
            choice = choose_any(candidates, pinned_uid, table=table)
        return choice, home is not None

    def _place_either_version(
        self, workload: WorkloadRecord, replicas: Replicas, homeless: dict[int, Step]
    ) -> dict[int, str]:
        """Place replicas; one that ran the last good version keeps that where the new one fits nowhere."""
        reasons = self._place_replicas(workload, replicas, homeless)
        falling_back = {
            replica: homeless[replica]
            for replica in reasons.keys() & replicas.latest.keys()
            if may_fall_back(workload, replicas, replica)
        }
        if not falling_back:
            return reasons
        good, views = (
            self._cluster.version(workload.workload_id, workload.rollout.good),
            self._placements[workload.workload_id],
        )
        left = self._place_replicas(
            replace(workload, spec=good.spec, version=good.version), replicas, falling_back
        )
        placed = tuple(view for view in self._placements[workload.workload_id] if view.node is not None)
        waiting = {
            replica: why for replica, why in reasons.items() if replica in left or replica not in falling_back
        }
        self._placements[workload.workload_id] = (*views, *placed)
        return waiting

    def _waiting_reason(self, record: AssignmentRecord | None, step: Step, reason: str) -> str:
        node = self._node_of(record)
        if step is not Step.MOVE or node is None:
            return reason
        return f"waiting for {node.name}, which is down ({node.state_reason}); {reason}"

    def _node_of(self, record: AssignmentRecord | None) -> NodeRecord | None:
        return None if record is None else self._cluster.nodes.get(record.node_uid)

    def _wake_after(self, seconds: float, workload_id: str) -> None:
        self._later.add(workload_id)
        self._wake_s = seconds if self._wake_s is None else min(self._wake_s, seconds)

    def _set_reason(self, workload: WorkloadRecord, reason: str) -> None:
        if reason != workload.pending_reason:
            self._pending[workload.workload_id] = reason


def _are_alike(workload: WorkloadRecord) -> bool:
    """Return whether the nodes that refuse one replica of a workload refuse all the others too."""
    spec, rollout = workload.spec, workload.rollout
    return not (spec.volumes or spec.together or rollout.pins or rollout.reserved or rollout.moved)


def _room_for_tasks(workload: WorkloadRecord, replicas: Replicas) -> int | None:
    """Return how many more tasks of a batch may start now; ``None`` for all."""
    limit = workload.spec.parallel
    return None if limit is None else max(0, limit - replicas.homes.total())


def next_epoch(record: AssignmentRecord | None, workload: WorkloadRecord, context: PlanContext) -> int:
    """Return the epoch of a replica's next assignment, which is above all its earlier ones.

    A database restored from a backup may lack the newest epochs. So a workload older than this coordinator's
    start gets at least the cluster's age in seconds at that start: no replica moves once a second. One
    that a restore brought back gets a margin too, because its node may still run a forgotten epoch.
    """
    epoch = 1 if record is None else record.epoch + 1
    if workload.created_ms >= context.began_ms:
        return epoch
    margin = _RESTORED_EPOCHS if workload.rollout.restored else 0
    return max(epoch, (context.began_ms - context.founded_ms) // 1000 + margin)


def assignment_id(workload_id: str, replica: int, epoch: int) -> str:
    """Return the id of an assignment, made of its workload, replica and epoch."""
    return f"{workload_id}.{replica}.{epoch}"


def _combined_reason(reasons: list[str], replicas: int) -> str:
    """Return one sentence for all waiting replicas, with the commonest reason."""
    if not reasons:
        return ""
    reason = Counter(reasons).most_common(1)[0][0]
    return reason if replicas == 1 else f"{len(reasons)} of {replicas} replicas are waiting: {reason}"
