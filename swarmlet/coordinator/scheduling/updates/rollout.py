"""Decides the next step of an update or a move of replicas. Pure.

:func:`advance` computes the next step after each change from the current state alone. So an update continues
after its coordinator was killed. Laws, tested as properties:

* an update makes at most ``max_unavailable`` replicas unavailable at a time;
* an old copy is stopped only if its successor runs, or fits a node once the old one is gone;
* no copy is started or stopped before the early jobs of its application have succeeded;
* a healthy replica of the wanted version is never stopped by an update;
* a replica whose node is away is no canary and holds up no other; it follows when the node is back;
* the trouble of one device stays there when a daemon is updated (``devices.py``);
* a canary passes only once its node has sent a heartbeat after ``healthy_for``;
* a version fails only for what it did itself (``failures.py``), and then the last good one returns;
* a move whose new copy does not become healthy ends, and the old copy stays where it is.

Where a new copy may run beside the old one, the new one starts first, under a number of its own; the old one
is stopped once the new one has been healthy for a while. Otherwise replicas are stopped a few at a time, and
the scheduler places the same numbers again, in room that it has reserved for them
(``scheduling/successors.py``).
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.scheduling.updates import devices, failures
from swarmlet.coordinator.scheduling.updates.obstacles import Wait, with_obstacle
from swarmlet.coordinator.scheduling.updates.replica_evaluation import (
    Copy,
    EarlyJob,
    Now,
    Successor,
    copies_of,
    is_drained,
)
from swarmlet.coordinator.state.replicas import ENDED_ITSELF, is_live
from swarmlet.model.causes import Cause, CauseKind, Why
from swarmlet.model.membership import ONLINE
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import (
    EXCHANGING,
    Obstacle,
    Phase,
    Rollout,
    format_numbers,
    free,
    keep_histories,
    untried,
)
from swarmlet.model.spec import Mode
from swarmlet.model.states import TERMINAL, AssignmentState
from swarmlet.model.update_policy import OnFailure, Order
from swarmlet.model.workload import WorkloadSpec, ends_by_itself, is_service, own_ports

#: Phases in which the wanted version may still fail.
ON_TRIAL: Final = frozenset({Phase.CANARY, Phase.ROLLING})
#: Seconds between two checks for the heartbeat that confirms a canary.
_HEARTBEAT_POLL_S: Final = 0.5


class Next(NamedTuple):
    """The next step.

    Attributes:
        rollout: The new rollout state, when it changes.
        version: The version that the replicas should have.
        stop: Assignments to stop; their numbers are placed again.
        wake_s: Seconds after which to compute the next step again though nothing else changed.
        busy: Whether new replicas have not been healthy for long enough yet.
    """

    rollout: Rollout | None
    version: int
    stop: tuple[str, ...] = ()
    wake_s: float | None = None
    busy: bool = False


def starts_first(spec: WorkloadSpec) -> bool:
    """Return whether a new copy of a replica may start while the old one still runs."""
    # Two copies cannot share a port of a node, a device or a volume.
    alone = bool(own_ports(spec) or spec.devices or spec.folders or spec.volumes)
    if spec.sidecar_of:  # it has the numbers of its main workload
        return False
    # In an application the new copy takes the address of the old one, which others may know, and the volumes
    # that its image may declare.
    if spec.together and spec.update.order is Order.AUTO and spec.update.max_unavailable:
        return False
    return is_service(spec) and not alone and spec.update.order is not Order.STOP_FIRST


def advance(workload: WorkloadRecord, observed: Now) -> Next:
    """Return the next step of the exchange; its ``rollout`` is ``None`` if nothing changes now."""
    copies = copies_of(workload, observed)
    if observed.sidecars and workload.rollout.phase in ON_TRIAL:
        copies = [_with_sidecars(copy, observed) for copy in copies]
    if observed.listening and workload.rollout.port_check and workload.rollout.phase in ON_TRIAL:
        copies = [_with_ports(copy, workload, observed) for copy in copies]
    if ended := _failure_step(workload, copies, observed):
        return ended
    if workload.rollout.phase is Phase.PAUSED and not any(copy.stale for copy in copies):
        return Next(None, workload.version)
    return _Exchange(workload, copies, observed).step()


def _with_sidecars(copy: Copy, observed: Now) -> Copy:
    """Return a copy that, if it is new, is well only together with its sidecars."""
    sidecar = observed.sidecars.get(copy.number)
    if sidecar is None or copy.stale or not copy.well:
        return copy
    if math.isinf(sidecar.well_ms):
        return copy._replace(well=False, sidecar=sidecar.name)
    return copy._replace(since_ms=max(copy.since_ms, int(sidecar.well_ms)))


def _with_ports(copy: Copy, workload: WorkloadRecord, observed: Now) -> Copy:
    """Return a copy that, if it has the newest version, is well only once it listens."""
    record = copy.record
    if record is None or not copy.well or not record.version == workload.version == workload.rollout.newest:
        return copy
    if observed.listening.get(record.assignment_id, True) or failures.is_proven(workload, copy):
        return copy
    return copy._replace(well=False, is_silent=True)


class _Exchange:
    """One step of an exchange that has not failed."""

    def __init__(self, workload: WorkloadRecord, copies: list[Copy], observed: Now) -> None:
        self._workload = workload
        self._copies = copies
        self._observed = observed
        self._old: list[Copy] = []
        #: New copies that have been healthy for long enough, and those that have not.
        self._steady: list[Copy] = []
        self._unsteady: list[Copy] = []
        self._steady_since_ms = observed.now_ms - int(workload.spec.update.healthy_for_s * 1000)
        for copy in copies:
            is_steady = copy.well and copy.since_ms + self._unseen_ms(copy) <= self._steady_since_ms
            (self._old if copy.stale else self._steady if is_steady else self._unsteady).append(copy)
        #: New copies of a daemon that fail on their nodes alone; they are not among the unsteady ones.
        self._set_aside = devices.list_set_aside(
            workload, self._unsteady, observed.now_ms, works_elsewhere=bool(self._steady)
        )
        if numbers := {copy.number for copy in self._set_aside}:
            self._unsteady = [copy for copy in self._unsteady if copy.number not in numbers]
        self._waits: list[Wait] = []

    def _unseen_ms(self, copy: Copy) -> float:
        """Return how long a canary's node has been silent: it may have crashed unnoticed in that time."""
        if self._workload.rollout.phase is not Phase.CANARY or copy.stale or copy.node is None:
            return 0
        return self._observed.silent_ms(copy.node.node_uid)

    def step(self) -> Next:
        workload, observed = self._workload, self._observed
        rollout, policy = workload.rollout, workload.spec.update
        if self._is_done():
            return Next(_settled(rollout, observed.now_ms), workload.version)
        unfinished = [*self._old, *self._unsteady]
        reserved = {
            copy.number: rollout.reserved[copy.number]
            for copy in (*unfinished, *self._set_aside)
            if copy.number in rollout.reserved
        }
        if rollout.phase is Phase.CANARY and len(self._steady) >= min(policy.canary, workload.wanted):
            return self._step_to(replace(rollout, phase=Phase.ROLLING, reserved=reserved))
        if reserved != rollout.reserved:
            return self._step_to(replace(rollout, reserved=reserved))
        wake_s = min((seconds + 0.05 for seconds in self._delays_s() if seconds >= 0), default=None)
        if observed.early_job:
            step = self._wait_for_job(observed.early_job)
        else:
            step = self._start_first() if starts_first(workload.spec) else self._stop_first()
        if step is not None:
            return step._replace(wake_s=wake_s)
        if not observed.closing:
            self._waits += (Wait(Obstacle.TROUBLE, failures.unhealthy_reason(one)) for one in self._open())
            rollout = with_obstacle(workload, unfinished, self._steady, self._waits, observed)
        changed = None if rollout == workload.rollout else _revised(rollout)
        return Next(changed, workload.version, (), wake_s, self._is_busy())

    def _open(self) -> list[Copy]:
        """Return the copies that were set aside, and that the update cannot end without."""
        is_on_trial = partial(devices.is_on_trial, self._workload)
        return [*filter(is_on_trial, self._set_aside)] if self._steady else self._set_aside

    def _is_done(self) -> bool:
        """Return whether all replicas are steady, but for those that had no node before the update either."""
        if self._old or self._open() or len(self._copies) != self._workload.wanted:
            return False
        is_exchanging = self._workload.rollout.phase in EXCHANGING
        return not self._unsteady or (
            is_exchanging
            and bool(self._steady)
            and all(self._is_absent(copy) and not copy.away for copy in self._unsteady)
        )

    def _is_absent(self, copy: Copy) -> bool:
        """Return whether a copy waits for a node through no fault of the update."""
        has_no_node = copy.number in self._observed.homeless
        return copy.away or (has_no_node and copy.number not in self._workload.rollout.reserved)

    def _is_busy(self) -> bool:
        """Return whether a new copy is not steady yet; one that finds no node does not count."""
        crowded = self._observed.crowded
        return any(
            not copy.away and (not crowded or (copy.record is not None and is_live(copy.record)))
            for copy in self._unsteady
        )

    def _under_way(self) -> int:
        """Return the number of new copies that are not steady yet, and not absent."""
        rollout, is_daemon = self._workload.rollout, self._workload.spec.mode is Mode.DAEMON
        # A daemon's replica that replaces none takes nothing away, and may download for hours.
        return sum(
            not self._is_absent(copy)
            and (not is_daemon or copy.number in rollout.reserved or devices.has_worked(rollout, copy))
            for copy in self._unsteady
        )

    def _quota(self) -> int:
        """Return how many more replicas may get the new version now."""
        if self._workload.rollout.phase is not Phase.CANARY:
            return len(self._copies)
        return self._workload.spec.update.canary - len(self._steady) - self._under_way()

    def _delays_s(self) -> Iterator[float]:
        """Yield the seconds until a replica counts as steady, or as late."""
        workload, now_ms = self._workload, self._observed.now_ms
        left_ms = (copy.since_ms - self._steady_since_ms for copy in self._unsteady if copy.well)
        yield from (one / 1000 if one > 0 else _HEARTBEAT_POLL_S for one in left_ms)
        if job := self._observed.early_job:
            yield from ((end_ms - now_ms) / 1000 for end_ms in self._list_job_deadlines(job))
        if workload.spec.mode is Mode.DAEMON:
            ends_ms = (failures.find_overdue_ms(workload, copy) for copy in self._unsteady if copy.ready)
            yield from ((end_ms - now_ms) / 1000 for end_ms in ends_ms)
        if workload.rollout.phase in ON_TRIAL:
            yield from (
                (end_ms - now_ms) / 1000 for _, end_ms in failures.deadlines(workload, self._unsteady)
            )
        elif len(self._copies) > workload.wanted:
            yield workload.spec.update.deadline_s - (now_ms - workload.rollout.since_ms) / 1000

    def _step_to(self, rollout: Rollout) -> Next:
        return _step_to(self._workload, rollout, self._observed.now_ms)

    # ---- a job runs first

    def _wait_for_job(self, job: EarlyJob) -> Next | None:
        """Leave all copies as they are; fail if the job takes too long, or the new image is missing."""
        workload, now_ms = self._workload, self._observed.now_ms
        if any(now_ms > end_ms for end_ms in self._list_job_deadlines(job)):
            reason = f"{job.name} did not complete successfully in {workload.spec.update.deadline_s:g} s"
            return _failed(workload, Why(reason), now_ms)
        for copy in self._old:
            if copy.record is None or not copy.ready:
                continue
            successor = self._observed.room.instead(copy.record)
            if successor.fails:
                why = Why(f"{copy.name}: {successor.reason}", Cause(CauseKind.NO_IMAGE))
                return _failed(workload, why, now_ms)
            if successor.obstacle:
                self._waits.append(Wait(successor.obstacle, successor.reason))
        return None

    def _list_job_deadlines(self, job: EarlyJob) -> Iterator[float]:
        """Yield by when a job has to succeed, in Unix milliseconds; its time runs while the node is ready."""
        patience_ms = self._workload.spec.update.deadline_s * 1000
        for copy in self._copies:
            if job.placed_ms is not None and copy.node is not None and copy.ready:
                yield max(job.placed_ms, copy.node.state_since_ms) + patience_ms

    # ---- the new copy starts first

    def _start_first(self) -> Next | None:
        """Start new copies where they fit, or stop old ones that are replaced."""
        workload, old = self._workload, self._old
        if removed := self._removable():
            return self._step_to(self._without(workload.rollout, removed))
        moving = sum(copy.record is not None and copy.record.version == workload.version for copy in old)
        beyond = max(1, workload.spec.update.max_unavailable, moving) - (len(self._copies) - workload.wanted)
        count = min(beyond, workload.wanted - (len(self._copies) - len(old)), self._quota())
        if not old or count <= 0 or self._observed.closing:
            return None
        if any(copy.moves for copy in old):
            return self._started(count)
        fitting, reason = self._observed.room.beside(count)
        if fitting:
            return self._started(fitting)
        return None if self._is_making_room() else self._make_room(reason)

    def _make_room(self, reason: str) -> Next | None:
        """Stop old copies first, if that is allowed; for ``reason`` no new one fits beside them."""
        if self._workload.spec.update.max_unavailable or any(copy.drained for copy in self._old):
            return self._stop_first()
        if any(copy.ready for copy in self._old):
            self._waits.append(
                Wait(
                    Obstacle.NO_FIT,
                    f"no node has room for a new replica while the old replicas run: {reason}",
                )
            )
        return None

    def _is_making_room(self) -> bool:
        """Return whether a copy is ending, after which a new one may fit beside the others."""
        nodes = self._observed.nodes
        ending = (record for record in self._observed.latest.values() if record.stop and is_live(record))
        return any(record.node_uid in nodes and nodes[record.node_uid].state in ONLINE for record in ending)

    def _started(self, count: int) -> Next:
        """Return the step that adds ``count`` numbers for new copies."""
        rollout = self._workload.rollout
        # A replica that ended by itself does not start again under its number.
        busy_states = (*ENDED_ITSELF, *set(AssignmentState) - TERMINAL)
        busy = {number for number, record in self._observed.latest.items() if record.state in busy_states}
        numbers = {copy.number for copy in self._copies}
        new_numbers = free(numbers, busy, count)
        # The pinned node of a moving replica passes to its new number.
        pinned_uids = [rollout.pins.get(copy.number, "") for copy in self._old]
        pins = {number: uid for number, uid in zip(new_numbers, pinned_uids, strict=False) if uid}
        return self._step_to(_renumbered(replace(rollout, pins=pins), numbers | set(new_numbers)))

    def _removable(self) -> list[Copy]:
        """Return the copies that are not needed any more, unhealthy ones first.

        A new copy that has lost its room goes. Where that of a moving replica finds no node, up to
        ``max_unavailable`` old ones make room for it; those on drained nodes always do.
        """
        workload, old, observed = self._workload, self._old, self._observed
        surplus = len(self._copies) - workload.wanted
        if surplus <= 0:
            return []
        crowded = observed.crowded and any(copy.moves for copy in old)
        if not crowded and (lost := [copy for copy in self._unsteady if copy.number in observed.homeless]):
            return lost[-surplus:]
        well = len(self._steady) + sum(copy.well for copy in old)
        least = workload.wanted - (workload.spec.update.max_unavailable if crowded else 0)
        removed: list[Copy] = []
        for copy in sorted(old or self._copies, key=lambda copy: (copy.well, -copy.number)):
            if len(removed) >= surplus:
                break
            if copy.well and well - 1 < least and not (copy.drained and crowded):
                continue
            well -= copy.well
            removed.append(copy)
        return removed

    def _without(self, rollout: Rollout, removed: list[Copy]) -> Rollout:
        kept = {copy.number for copy in self._copies} - {copy.number for copy in removed}
        leaving = tuple(number for number in rollout.leaving if number in kept)
        return _renumbered(replace(rollout, leaving=leaving), kept)

    # ---- the old copy ends first

    def _stop_first(self) -> Next | None:
        """Stop as many old copies as may be unavailable, if their successors fit; their numbers stay."""
        if self._observed.closing:
            return None
        spare, quota = max(1, self._workload.spec.update.max_unavailable) - self._under_way(), self._quota()
        stopped: list[tuple[Copy, str]] = []
        retired: list[Copy] = []
        for copy in self._list_due():
            if quota <= 0 or (copy.well and spare <= 0):
                break
            successor = self._successor(copy)
            if successor.fails:
                why = Why(f"{copy.name}: {successor.reason}", Cause(CauseKind.NO_IMAGE))
                if self._decides_version(copy):
                    return _failed(self._workload, why, self._observed.now_ms)
                successor = Successor(obstacle=Obstacle.TROUBLE, reason=why.reason)
            if successor.retires and self._steady and self._workload.rollout.phase is not Phase.CANARY:
                retired.append(copy)
                continue
            if successor.obstacle is None:
                stopped.append((copy, successor.node_uid))
            else:
                self._waits.append(Wait(successor.obstacle, successor.reason))
            # Each device has a line of its own, so the others do not wait for a daemon's download.
            is_daemon = self._workload.spec.mode is Mode.DAEMON
            if successor.obstacle is None or (successor.obstacle is Obstacle.IMAGE and not is_daemon):
                spare, quota = spare - 1, quota - 1
        return self._stopped(stopped, retired) if stopped or retired else None

    def _list_due(self) -> Iterator[Copy]:
        """Yield the old copies that may be stopped now: unhealthy ones first, but failing devices last."""
        workload, observed = self._workload, self._observed
        halted = devices.why_halted(workload, self._set_aside, len(self._steady))
        failing = {copy.number for copy in self._old if devices.was_failing(workload, copy, observed)}
        for copy in sorted(self._old, key=lambda copy: (copy.number in failing, copy.well, copy.number)):
            if copy.busy or not (copy.ready or copy.moves):
                continue
            if halted and copy.number not in failing:
                self._waits.append(Wait(Obstacle.TROUBLE, halted))
            elif copy.needs.ready_ms is not None or copy.moves or not copy.well:
                yield copy
            elif copy.needs.trouble:  # its successor would not start
                self._waits.append(Wait(Obstacle.TROUBLE, f"{copy.name}: {copy.needs.trouble}"))

    def _decides_version(self, copy: Copy) -> bool:
        """Return whether the version fails if the node of an old copy cannot get its image."""
        workload, rollout = self._workload, self._workload.rollout
        if rollout.phase is Phase.REVERTING:
            return False
        if workload.spec.mode is not Mode.DAEMON or not (self._steady or self._unsteady):
            return True
        is_late = devices.is_late(workload, copy, self._steady, self._observed.now_ms)
        return not is_late and not devices.was_failing(workload, copy, self._observed)

    def _successor(self, copy: Copy) -> Successor:
        """Return the prospects of the copy that follows an old one, and reserve its room if it may."""
        room, record = self._observed.room, copy.record
        if copy.moves or record is None:
            return Successor()
        successor = room.instead(record)
        if copy.drained and successor.obstacle is Obstacle.NO_FIT:
            return Successor()  # it has to leave, and keeps its version elsewhere
        if successor.obstacle is None and not successor.fails:
            room.reserve(record, successor.node_uid)
        return successor

    def _stopped(self, stopped: list[tuple[Copy, str]], retired: list[Copy]) -> Next:
        """Return the step that stops copies, each with the node of its successor, and drops ``retired``."""
        copies = [copy for copy, _ in stopped]
        rollout = devices.record_exchanges(self._workload, copies, self._steady, self._observed)
        rollout = self._without(rollout, retired) if retired else rollout
        leaving = tuple(sorted(set(rollout.leaving) - {copy.number for copy, _ in stopped}))
        reserved = rollout.reserved | {copy.number: uid for copy, uid in stopped if uid}
        step = self._step_to(replace(rollout, leaving=leaving, reserved=reserved))
        return step._replace(stop=tuple(copy.record.assignment_id for copy, _ in stopped if copy.record))


# ---- failures


def _failure_step(workload: WorkloadRecord, copies: list[Copy], observed: Now) -> Next | None:
    """Return the step that ends a failed update or move, if one failed."""
    rollout = workload.rollout
    if released := _released(rollout, observed):
        kept = tuple(number for number in rollout.kept if number not in released)
        rollout_left = replace(rollout, kept=kept, stuck=rollout.stuck if kept else "")
        return _step_to(workload, rollout_left, observed.now_ms)
    if rollout.phase is Phase.REVERTING:
        return None
    if rollout.phase not in ON_TRIAL:
        return _failed_moves_step(workload, copies, observed)
    failure = failures.failure(workload, copies, observed)
    return _failed(workload, failure, observed.now_ms) if failure else None


def _failed_moves_step(workload: WorkloadRecord, copies: list[Copy], observed: Now) -> Next | None:
    """Return the step that keeps replicas where they are when their new copies do not become healthy."""
    faults = failures.faults_of_moves(workload, copies, observed)
    if not faults:
        return None
    rollout = workload.rollout
    old = sorted((copy for copy in copies if copy.stale), key=lambda copy: not copy.well)
    staying = {copy.number: copy for copy in old[: len(faults)]}
    ended = replace(
        rollout,
        leaving=tuple(number for number in rollout.leaving if number not in staying),
        kept=tuple(sorted({*rollout.kept, *(number for number, copy in staying.items() if copy.drained)})),
        pins={number: place for number, place in rollout.pins.items() if number not in faults},
        stuck=next(iter(faults.values())),
    )
    remaining = {copy.number for copy in copies} - faults.keys()
    return _step_to(workload, _renumbered(ended, remaining), observed.now_ms)


def _released(rollout: Rollout, observed: Now) -> set[int]:
    """Return the kept replicas that left their drained node, or whose node accepts work again."""
    records = {number: observed.latest.get(number) for number in rollout.kept}
    return {
        number
        for number, record in records.items()
        if record is None or not is_live(record) or not is_drained(observed.nodes.get(record.node_uid))
    }


def _failed(workload: WorkloadRecord, why: Why, now_ms: int) -> Next:
    if ends_by_itself(workload.spec) and why.cause.kind != CauseKind.NO_IMAGE:
        # A task that was repeated has failed; a rollback would run it once more.
        return Next(_settled(workload.rollout, now_ms), workload.version)
    rollout = replace(workload.rollout, failed=workload.version, reason=why.reason, cause=why.cause)
    if rollout.good is None or workload.spec.update.on_failure is OnFailure.PAUSE:
        return _step_to(workload, replace(rollout, phase=Phase.PAUSED), now_ms)
    return go_back(replace(workload, rollout=rollout), now_ms)


def go_back(workload: WorkloadRecord, now_ms: int) -> Next:
    """Return the step back to the last good version, or else to the previous one.

    A failed version is never a version to return to. A good one is, in case the previous version fails now.
    """
    rollout = untried(workload.rollout)
    if rollout.good is not None:
        reverted = replace(rollout, phase=Phase.REVERTING, good=None, previous=None)
        return _step_to(workload, reverted, now_ms)._replace(version=rollout.good)
    version = workload.version
    rollout = keep_histories(rollout, ())
    reverted = replace(rollout, phase=Phase.ROLLING, good=version, previous=version, failed=None, reason="")
    return _step_to(workload, reverted, now_ms)._replace(version=rollout.previous or version)


def _settled(rollout: Rollout, now_ms: int) -> Rollout | None:
    """Return the settled rollout, or ``None`` when it is settled already."""
    done = replace(
        untried(rollout), phase=Phase.SETTLED, good=None, leaving=(), pins={}, reserved={}, at_once=False
    )
    return None if done == rollout else _revised(replace(done, since_ms=now_ms))


def _step_to(workload: WorkloadRecord, rollout: Rollout, now_ms: int) -> Next:
    return Next(_revised(replace(rollout, since_ms=now_ms, obstacle=None, why="")), workload.version)


def _revised(rollout: Rollout) -> Rollout:
    return replace(rollout, revision=rollout.revision + 1)


def _renumbered(rollout: Rollout, numbers: set[int]) -> Rollout:
    return replace(keep_histories(rollout, numbers), numbers=format_numbers(numbers))
