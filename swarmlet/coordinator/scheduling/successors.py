"""Finds room for the copies that follow old ones in an update, and keeps other workloads out of it. Pure.

Room is reserved from the stop of an old copy until its successor is healthy (``Rollout.reserved``), and it is
enough for the last good version too: so there is always a way back.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator
from functools import cache, cached_property, partial
from typing import Any

from swarmlet.coordinator.feasibility.facts import Demand, Usage, demand_of
from swarmlet.coordinator.feasibility.filters import NodeRefusal, refuse
from swarmlet.coordinator.scheduling.candidates import Candidates
from swarmlet.coordinator.scheduling.colocation import Applications, AppPlacement, members_of
from swarmlet.coordinator.scheduling.daemons import unwanted
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.replica_steps import ImageKey, PlanContext
from swarmlet.coordinator.scheduling.sidecars import follows_update, latest_sidecars
from swarmlet.coordinator.scheduling.updates.application_order import (
    find_early_job,
    is_untouched,
    list_early_jobs,
    list_held,
)
from swarmlet.coordinator.scheduling.updates.local_needs import find_needs
from swarmlet.coordinator.scheduling.updates.replica_evaluation import EarlyJob, Now, Successor
from swarmlet.coordinator.scheduling.updates.rollout import ON_TRIAL
from swarmlet.coordinator.scheduling.volume_affinity import home_of, why_not
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import Dependencies
from swarmlet.coordinator.state.lost_volumes import loss_of, loss_on, why_lost
from swarmlet.coordinator.state.replicas import ENDED_ITSELF, Replicas, is_live, is_well
from swarmlet.model.records import AssignmentRecord, NodeRecord, WorkloadRecord
from swarmlet.model.rollout import Obstacle, Phase
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import WorkloadSpec, own_ports


class Successors:
    """The room that updates have reserved, during one plan; it counts as used in the plan's ``pool``."""

    def __init__(
        self, cluster: ClusterState, pool: NodePool, applications: Applications, context: PlanContext
    ) -> None:
        self.cluster = cluster
        self.pool = pool
        self.applications = applications
        self.context = context
        #: Returns the dependencies within an instance.
        self.dependencies = cache(partial(Dependencies, cluster))
        self._early_jobs = cache(lambda instance: list_early_jobs(self.dependencies(instance)))
        #: The images that nodes should fetch.
        self.fetch: list[ImageKey] = []
        #: The usage that is added to a node beyond that of its assignments, by workload and replica.
        self._held: defaultdict[str, dict[int, tuple[str, Usage]]] = defaultdict(dict)
        for workload_id in sorted(cluster.rolling):
            self.hold(cluster.workloads[workload_id])

    def observed(self, workload: WorkloadRecord) -> Now:
        """Return the state of a workload for the next step of its exchange."""
        cluster, spec = self.cluster, workload.spec
        replicas = cluster.replicas(workload.workload_id)
        has_volumes = bool(spec.volumes or spec.folders or cluster.homes.last_used(spec.name, 0))
        return Now(
            replicas.latest,
            cluster.nodes,
            self.spec_of,
            self.context.now_ms,
            _Room(self, workload),
            seen=replicas.seen,
            closing=follows_update(cluster, workload),
            has_data=has_volumes or bool(spec.together and spec.together.after),
            served_ms=_served_ms(cluster, workload),
            sidecars=latest_sidecars(cluster, workload),
            listening=cluster.listening,
            silent_ms=self.context.silent_ms,
            needs_on=partial(find_needs, cluster, workload, self.context.now_ms) if spec.after else None,
            early_job=self._find_early_job(workload),
        )

    def _find_early_job(self, workload: WorkloadRecord) -> EarlyJob | None:
        if not workload.spec.together or workload.rollout.phase not in ON_TRIAL:
            return None
        jobs = self._early_jobs(workload.instance)
        return find_early_job(self.dependencies(workload.instance), workload, jobs) if jobs else None

    def awaits_images(self, job: WorkloadRecord) -> bool:
        """Return whether an early job waits for new images: no migration is run for a version without one."""
        if all(early.workload_id != job.workload_id for early in self._early_jobs(job.instance)):
            return False
        successors = [
            _Room(self, row).instead(record)
            for row in list_held(self.dependencies(job.instance))
            for record in self.cluster.latest(row.workload_id).values()
            if record.version != row.version and is_live(record) and not record.stop
        ]
        return any(one.reason and one.obstacle is not Obstacle.NO_FIT for one in successors)

    def spec_of(self, record: AssignmentRecord) -> WorkloadSpec:
        """Return the specification that an assignment runs."""
        return self.cluster.version(record.workload_id, record.version).spec

    def hold(self, workload: WorkloadRecord, placed: Collection[int] = ()) -> None:
        """Keep the reserved room of a workload; the plan has given the replicas in ``placed`` theirs."""
        latest = self.cluster.latest(workload.workload_id)
        for replica, node_uid in workload.rollout.reserved.items() if workload.changing else ():
            record = latest.get(replica)
            if replica in placed:
                self._hold(workload, replica, node_uid, workload.spec)
            elif record is not None and (record.node_uid == node_uid or record.stop or not is_live(record)):
                self.reserve(workload, record, node_uid)

    def reserve(self, workload: WorkloadRecord, record: AssignmentRecord, node_uid: str) -> None:
        """Keep room on a node for the copy that follows ``record``."""
        is_there = is_live(record) and record.node_uid == node_uid
        self._hold(workload, record.replica, node_uid, self.spec_of(record) if is_there else None)

    def _hold(
        self, workload: WorkloadRecord, replica: int, node_uid: str, present: WorkloadSpec | None
    ) -> None:
        """Add to a node what either version needs beyond the ``present`` copy."""
        good = self.cluster.version(workload.workload_id, workload.rollout.good).spec
        needed = _usage_of(workload.spec).union(_usage_of(good))
        extra = needed if present is None else _beyond(needed, _usage_of(present))
        if earlier := self._held[workload.workload_id].pop(replica, None):
            self._free(*earlier)
        if any(extra):
            self._held[workload.workload_id][replica] = node_uid, extra
            self.pool.move(node_uid, _sum(self.pool.usage(node_uid), extra))

    def release(self, workload: WorkloadRecord) -> None:
        """Free the reserved room of a workload for its own replicas; :meth:`hold` takes the rest again."""
        for node_uid, extra in self._held.pop(workload.workload_id, {}).values():
            self._free(node_uid, extra)

    def _free(self, node_uid: str, extra: Usage) -> None:
        self.pool.move(node_uid, _beyond(self.pool.usage(node_uid), extra))

    def usage_without(self, record: AssignmentRecord, node_uid: str) -> Usage:
        """Return the usage of a node without a copy, and without the room that is kept for its replica."""
        usage = self.pool.usage(node_uid)
        held_uid, extra = self._held[record.workload_id].get(record.replica, ("", Usage()))
        if held_uid == node_uid:
            usage = _beyond(usage, extra)
        return _beyond(usage, _usage_of(self.spec_of(record))) if record.node_uid == node_uid else usage


class _Room:
    """The room on the nodes for the wanted version of one workload."""

    def __init__(self, successors: Successors, workload: WorkloadRecord) -> None:
        self._successors = successors
        self._cluster, self._pool = successors.cluster, successors.pool
        self._workload = workload
        self._demand = demand_of(workload.spec)
        #: Why no node has room for one more copy, once that is known.
        self._nowhere = ""

    def beside(self, count: int) -> tuple[int, str]:
        candidates, seat = Candidates(self._demand, self._pool, {}), self._seat
        if seat is None:
            fitting = sum(candidates.place_best(table=0) is not None for _ in range(count))
            return fitting, "" if fitting else candidates.refused.summary()
        if seat.node is None:
            return 0, seat.reason
        reason = seat.why_not(candidates.refusal(seat.node.node_uid)).reason
        return sum(candidates.place_on(seat.node.node_uid) is not None for _ in range(count)), reason

    def instead(self, record: AssignmentRecord) -> Successor:
        successor = self._node_for(record)
        if successor.obstacle or self._goes_back_at_once(record):
            return successor
        return self._with_image(successor.node_uid)

    def _goes_back_at_once(self, record: AssignmentRecord) -> bool:
        """Return whether a rollback stops a copy without asking its node for the earlier image.

        A node that was away may lack that image, and so may a device that joined with the failed version.
        """
        workload = self._workload
        if workload.rollout.phase is not Phase.REVERTING or record.version < workload.version:
            return False
        works = is_well(record, self._successors.spec_of(record), self._cluster.nodes.get(record.node_uid))
        return workload.spec.mode is not Mode.DAEMON or not works

    def reserve(self, record: AssignmentRecord, node_uid: str) -> None:
        self._successors.reserve(self._workload, record, node_uid)

    @cached_property
    def _seat(self) -> AppPlacement | None:
        return self._successors.applications.seat(self._workload)

    def _node_for(self, record: AssignmentRecord) -> Successor:
        """Return the node that the scheduler would give the replica: its own, wherever that will do."""
        workload, own = self._workload, self._cluster.nodes[record.node_uid]
        if workload.spec.mode is Mode.DAEMON:
            loss = loss_on(self._cluster, workload, record.replica, own.node_uid)
        else:
            loss = loss_of(self._cluster, workload, record.replica)
        if loss is not None:
            return _no_fit(why_lost(self._cluster, loss))
        return self._node_with_room(record, own)

    def _node_with_room(self, record: AssignmentRecord, own: NodeRecord) -> Successor:
        workload = self._workload
        if workload.spec.mode is Mode.DAEMON:
            refusal = self._refusal(own, record)
            if refusal is None:
                return Successor(own.node_uid)
            return _no_fit(f"{own.name}: {refusal.reason}")._replace(retires=unwanted(self._demand, own))
        if home := home_of(self._cluster, workload, record.replica):
            refusal = self._refusal(home, record)
            return _no_fit(why_not(workload, home, refusal).reason) if refusal else Successor(home.node_uid)
        if self._seat is not None:
            return self._on_seat(self._seat, record)
        return self._elsewhere(record) if self._refusal(own, record) else Successor(own.node_uid)

    def _on_seat(self, seat: AppPlacement, record: AssignmentRecord) -> Successor:
        if seat.node is None:
            return _no_fit(seat.reason)
        refusal = self._refusal(seat.node, record)
        if refusal is None:
            return Successor(seat.node.node_uid)
        # An application leaves only a node that would take the earlier version back.
        earlier = demand_of(self._successors.spec_of(record))
        may_leave = self._refusal(seat.node, record, earlier) is None
        other = self._successors.applications.elsewhere(self._workload) if may_leave else None
        if other is None or other.node is None or self._refusal(other.node, record):
            return _no_fit(seat.why_not(refusal).reason)
        return Successor(other.node.node_uid)

    def _elsewhere(self, record: AssignmentRecord) -> Successor:
        """Return another node than that of an old copy; one that was asked for the image stays the choice."""
        workload = self._workload
        if not self._nowhere:
            homes = self._cluster.replicas(workload.workload_id).homes
            candidates = Candidates(self._demand, self._pool, homes)
            asked = (key.node_uid for key in self._successors.context.images if key[:2] == self._key("")[:2])
            pick = next(filter(None, map(candidates.place_on, asked)), None) or candidates.place_best(table=0)
            if pick is not None:
                return Successor(pick.node_uid)
            self._nowhere = candidates.refused.summary()
        own = self._cluster.nodes[record.node_uid]
        refusal = self._refusal(own, record)
        if refusal is None or refusal.reason in self._nowhere:
            return _no_fit(self._nowhere)
        return _no_fit(f"{own.name}, even without the old replica: {refusal.reason}")

    def _refusal(
        self, node: NodeRecord, record: AssignmentRecord, demand: Demand | None = None
    ) -> NodeRefusal | None:
        """Return why a node would refuse the new copy, or another ``demand``, once ``record`` has ended."""
        member = self._pool.find(node.node_uid)
        if member is None:
            return NodeRefusal("state", "the node is not a member of the cluster")
        usage = self._successors.usage_without(record, node.node_uid)
        return refuse(demand or self._demand, node, member[1].facts, usage)

    def _key(self, node_uid: str) -> ImageKey:
        return ImageKey(self._workload.workload_id, self._workload.version, node_uid)

    def _with_image(self, node_uid: str) -> Successor:
        """Return a successor on a node, which waits for all new images of its application."""
        workload = self._workload
        if not (workload.spec.kind.needs_engine and self._cluster.has_said_hello(node_uid)):
            return Successor(node_uid)
        own = self._image_of(workload, node_uid)
        members = members_of(self._cluster, workload.instance) if workload.spec.together else ()
        others = [
            self._image_of(row, node_uid)
            for row in members
            if is_untouched(self._cluster, row) and row.rollout.obstacle is not Obstacle.NO_FIT
        ]
        missing = next((other for other in others if other.reason), None)
        if own.reason or missing is None:
            return own
        return Successor(node_uid, missing.obstacle or Obstacle.TROUBLE, missing.reason)

    def _image_of(self, workload: WorkloadRecord, node_uid: str) -> Successor:
        """Ask a node for the image of a workload; return a successor with a reason until it is there."""
        key = ImageKey(workload.workload_id, workload.version, node_uid)
        self._successors.fetch.append(key)
        news, name = self._successors.context.images.get(key), self._cluster.nodes[node_uid].name
        if news is None or not news.is_over:
            return Successor(node_uid, Obstacle.IMAGE, f"{name} is pulling the image {workload.spec.image}")
        if news.may_pass:
            return Successor(node_uid, Obstacle.TROUBLE, f"{name}: {news.failure}")
        return Successor(node_uid, reason=news.failure, fails=bool(news.failure))


def may_fall_back(workload: WorkloadRecord, replicas: Replicas, replica: int) -> bool:
    """Return whether a replica that needs a node ran the last good version, and may do so again."""
    record = replicas.latest.get(replica)
    if record is None or record.version != workload.rollout.good or record.state in ENDED_ITSELF:
        return False
    # The number of a copy that starts first may have had another copy long ago.
    return is_live(record) or len(workload.numbers) <= workload.wanted


def _no_fit(reason: str) -> Successor:
    return Successor(obstacle=Obstacle.NO_FIT, reason=reason)


def _served_ms(cluster: ClusterState, workload: WorkloadRecord) -> int | None:
    """Return since when all that a workload waits for at its start is healthy; ``None`` while one is not."""
    spec = workload.spec
    if not spec.together or not spec.together.after:
        return 0
    times_ms = [0]
    for record in _needed(cluster, workload):
        its_spec = cluster.version(record.workload_id, record.version).spec
        if not is_well(record, its_spec, cluster.nodes.get(record.node_uid)):
            return None
        times_ms.append(record.healthy_ms or record.state_since_ms)
    return max(times_ms)


def _needed(cluster: ClusterState, workload: WorkloadRecord) -> Iterator[AssignmentRecord]:
    """Yield the replicas that a workload waits for at its start, unless they are done or stopped."""
    for _, _, row in Dependencies(cluster, workload.instance).of(workload):
        records = map(cluster.latest(row.workload_id).get, () if row.stopping else row.numbers)
        yield from (one for one in records if one and one.state is not AssignmentState.SUCCEEDED)


def _usage_of(spec: WorkloadSpec) -> Usage:
    return Usage().plus(spec.resources, own_ports(spec))


def _sum(one: Usage, other: Usage) -> Usage:
    pairs: Iterator[tuple[Any, Any]] = zip(one, other, strict=True)
    return Usage(*(left | right if isinstance(left, frozenset) else left + right for left, right in pairs))


def _beyond(one: Usage, other: Usage) -> Usage:
    """Return by how much one usage exceeds another, in each resource."""
    pairs: Iterator[tuple[Any, Any]] = zip(one, other, strict=True)
    return Usage(
        *(left - right if isinstance(left, frozenset) else max(0, left - right) for left, right in pairs)
    )
