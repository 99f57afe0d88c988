"""Keeps the trouble of one device out of a daemon's update. Pure.

The replicas of a daemon are not interchangeable: each has its own hardware, line and data. So the rollout
records what each one showed before it got the new version:

* a *witness* worked, and got the version while the update was running. Only its failure fails the version;
* a *latecomer* worked, and got the version after an outage or a long wait. Its failure reverts no other
  node, but several such failures keep the version from further nodes;
* any other replica was failing, or is new. Its failure says nothing about the version.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.scheduling.updates import failures
from swarmlet.coordinator.scheduling.updates.replica_evaluation import Copy, Now
from swarmlet.model.causes import UNHEALTHY, cause_of
from swarmlet.model.names import few
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import Obstacle, Phase, Rollout, format_numbers, read_set
from swarmlet.model.spec import Mode

#: A version reaches no further nodes once it has broken this many, and more than this share of its nodes.
_LEAST_BROKEN: Final = 2
_BROKEN_SHARE: Final = 0.1


def was_failing(workload: WorkloadRecord, copy: Copy, observed: Now) -> bool:
    """Return whether an old copy of a daemon is not seen to work, and no update is to blame for that."""
    record, rollout = copy.record, workload.rollout
    if workload.spec.mode is not Mode.DAEMON or record is None:
        return False
    is_unproven = record.version > (rollout.good or workload.version)
    if is_unproven and has_worked(rollout, copy):  # an unfinished update has broken it
        return False
    is_silent = observed.listening.get(record.assignment_id) is False
    is_unwell = not copy.well or cause_of(record).kind in UNHEALTHY
    return is_silent or is_unwell or failures.is_failing(record, observed.now_ms)


def has_worked(rollout: Rollout, copy: Copy) -> bool:
    """Return whether a replica of a daemon worked until it got its latest version."""
    return copy.number in read_set(rollout.witnesses) or copy.number in read_set(rollout.latecomers)


def is_late(workload: WorkloadRecord, copy: Copy, steady: Collection[Copy], now_ms: int) -> bool:
    """Return whether an old copy gets a version after that has proved itself in the ``steady`` copies."""
    rollout = workload.rollout
    if not steady or rollout.proven_ms:
        return bool(rollout.proven_ms)
    has_returned = copy.node is not None and copy.node.state_since_ms > min(one.since_ms for one in steady)
    return has_returned or _has_waited_long(workload, now_ms)


def _has_waited_long(workload: WorkloadRecord, now_ms: int) -> bool:
    """Return whether an update has done nothing but wait for downloads for longer than its deadline."""
    waited_s = (now_ms - workload.rollout.since_ms) / 1000
    return workload.rollout.obstacle is Obstacle.IMAGE and waited_s > workload.spec.update.deadline_s


def record_exchanges(
    workload: WorkloadRecord, stopped: Collection[Copy], steady: Collection[Copy], observed: Now
) -> Rollout:
    """Return the rollout with what the old copies that are ``stopped`` now have shown."""
    rollout = workload.rollout
    if workload.spec.mode is not Mode.DAEMON:
        return rollout
    if steady and _has_waited_long(workload, observed.now_ms):  # all that follow are late too
        rollout = replace(rollout, proven_ms=observed.now_ms)
    numbers = {copy.number for copy in stopped}
    working = [copy for copy in stopped if not was_failing(workload, copy, observed)]
    late = {copy.number for copy in working if is_late(workload, copy, steady, observed.now_ms)}
    witnesses = read_set(rollout.witnesses) - numbers | {copy.number for copy in working} - late
    latecomers = read_set(rollout.latecomers) - numbers | late
    return replace(rollout, witnesses=format_numbers(witnesses), latecomers=format_numbers(latecomers))


def list_set_aside(
    workload: WorkloadRecord, unsteady: Iterable[Copy], now_ms: int, *, works_elsewhere: bool
) -> list[Copy]:
    """Return the new copies of a daemon whose trouble is their node's, and so holds up no other node."""
    if workload.spec.mode is not Mode.DAEMON:
        return []

    def is_set_aside(copy: Copy) -> bool:
        if copy.record is None or copy.record.version != workload.version or copy.record.stop or copy.away:
            return False
        is_hindered = bool(failures.hindrance(workload, copy))
        if is_on_trial(workload, copy):
            return is_hindered and works_elsewhere
        return is_hindered or failures.is_hopeless(workload, copy, now_ms)

    return [*filter(is_set_aside, unsteady)]


def is_on_trial(workload: WorkloadRecord, copy: Copy) -> bool:
    """Return whether a failure of a daemon's new copy would fail its version."""
    rollout = workload.rollout
    is_witness = copy.number in read_set(rollout.witnesses) and rollout.phase is not Phase.REVERTING
    return is_witness and not failures.is_proven(workload, copy)


def why_halted(workload: WorkloadRecord, set_aside: Iterable[Copy], steady: int) -> str:
    """Return why no further working node gets a version that ``steady`` replicas run; else nothing."""
    rollout = workload.rollout
    broken = sorted(copy.node.name for copy in set_aside if copy.node and has_worked(rollout, copy))
    is_few = len(broken) < _LEAST_BROKEN or len(broken) <= _BROKEN_SHARE * (len(broken) + steady)
    if is_few or rollout.phase is Phase.REVERTING:
        return ""
    return f"it does not work on {few(broken, 5)}, so the remaining nodes keep their version"
