"""Finds what an update waits for when none of its replicas is under way. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.scheduling.updates.failures import hindrance, is_proven, unhealthy_reason
from swarmlet.coordinator.scheduling.updates.replica_evaluation import Copy, Now
from swarmlet.model.membership import NodeState
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import EXCHANGING, Obstacle, Rollout
from swarmlet.model.spec import Mode


class Wait(NamedTuple):
    """One reason for which a replica does not get the wanted version now."""

    obstacle: Obstacle
    reason: str


def with_obstacle(
    workload: WorkloadRecord, unfinished: list[Copy], steady: list[Copy], waits: Sequence[Wait], observed: Now
) -> Rollout:
    """Return the rollout of an update that takes no step now, with what it waits for.

    Args:
        workload: The workload's record.
        unfinished: The copies that are old or not yet steady, without those that were set aside.
        steady: The new copies that have been healthy for long enough.
        waits: Why old copies cannot be stopped.
        observed: The observed state.
    """
    rollout = workload.rollout
    found = None
    if rollout.phase in EXCHANGING and not any(
        _is_under_way(workload, copy, observed) for copy in unfinished
    ):
        found = _foremost([*waits, *_waits_of(unfinished, observed)])
    if found is None:
        # The time of waiting does not count against the copies that begin now.
        since_ms = rollout.since_ms if rollout.obstacle is None else observed.now_ms
        return replace(rollout, obstacle=None, why="", since_ms=since_ms)
    rollout = replace(rollout, obstacle=found.obstacle, why=found.reason)
    placed_ms = [copy.record.created_ms for copy in steady if copy.record is not None]
    if not placed_ms:
        return rollout
    # One device that cannot follow does not keep a version that runs on most from being the good one.
    runs_on_most = workload.spec.mode is Mode.DAEMON and 2 * len(steady) > workload.wanted
    through = rollout.through or found.obstacle is Obstacle.AWAY or runs_on_most
    if found.obstacle is Obstacle.IMAGE:
        return replace(rollout, through=through)
    return replace(rollout, proven_ms=max(rollout.proven_ms, *placed_ms), through=through)


def _is_under_way(workload: WorkloadRecord, copy: Copy, observed: Now) -> bool:
    """Return whether the state of a copy will change soon by itself."""
    if copy.away or copy.number in observed.homeless:
        return False
    if copy.stale:
        is_early = copy.needs.ready_ms is None and not copy.needs.trouble
        return copy.busy or is_early or not copy.ready  # a suspect node is soon ready or down
    return copy.well or not (hindrance(workload, copy) or is_proven(workload, copy))


def _waits_of(unfinished: list[Copy], observed: Now) -> Iterator[Wait]:
    offline = defaultdict[str, list[int]](list)
    for copy in unfinished:
        if copy.node is not None and copy.node.state is NodeState.DOWN:
            offline[copy.node.name].append(copy.number)
        elif copy.number in observed.homeless:
            yield Wait(Obstacle.NO_FIT, observed.homeless[copy.number])
        elif not copy.stale:
            yield Wait(Obstacle.TROUBLE, unhealthy_reason(copy))
    for name, numbers in offline.items():
        replicas = f"{len(numbers)} replicas are" if numbers[1:] else f"replica {numbers[0]} is"
        yield Wait(Obstacle.AWAY, f"{replicas} on {name}, which is down")


def _foremost(waits: list[Wait]) -> Wait | None:
    """Return the wait that matters most, with the number of other reasons of its kind."""
    for obstacle in Obstacle:
        reasons = list(dict.fromkeys(wait.reason for wait in waits if wait.obstacle is obstacle))
        if reasons:
            others = len(reasons) - 1
            noun = ("offline node" if obstacle is Obstacle.AWAY else "reason") + "s" * (others > 1)
            return Wait(obstacle, f"{reasons[0]}; and {others} more {noun}" if others else reasons[0])
    return None
