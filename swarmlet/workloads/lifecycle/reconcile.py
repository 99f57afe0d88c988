"""Compares a desired state with the replicas of this node, and decides which replica may begin next. Pure.

A snapshot (``full``) is complete: replicas that it does not list end and are removed, and replicas that it
lists unchanged stay untouched. A change adds to the snapshot, fenced by epoch: an older epoch of a replica
never touches a newer one.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

import msgspec
from msgspec.structs import replace

from swarmlet.errors import SwarmletError
from swarmlet.link.messages import Desired
from swarmlet.model.causes import of_error
from swarmlet.model.resource_shares import counted
from swarmlet.model.workload import Assignment, OnPartition, Resources, WorkloadSpec, files_of
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle.replica import OCCUPYING, Key, Phase, Replica
from swarmlet.workloads.limits import Limits, files_refusal, refusal, waits_for

DROPPED = "stopped because the cluster removed it from this node"
STOPPED = "stopped on request"
SUPERSEDED = "stopped because a newer instance of this replica replaced it"
WAITS_LEASE = "waits for the cluster: this workload may run only while its node is connected"
WAITS_PREDECESSOR = "waits for the previous instance of this replica to exit"
WAITS_GPUS = "waits until the agent has checked which GPUs the running containers use"

#: Most epochs stored of replicas that are gone; the oldest are removed first.
FENCES_KEPT = 1024


class Order(msgspec.Struct, frozen=True):
    """Base of the changes that a desired state needs."""


class Take(Order, frozen=True):
    """Accept an assignment that is not here yet."""

    assignment: Assignment


class Send(Order, frozen=True):
    """Send an event to a replica that is here."""

    key: Key
    event: ev.Event


class Ignore(Order, frozen=True):
    """Ignore an assignment that cannot be accepted; ``reason`` is for the log."""

    key: Key
    reason: str


def lane(assignment: Assignment) -> str:
    """Return the name of the replica for which epochs are counted."""
    return f"{assignment.workload_id}/{assignment.replica}"


def reconcile(
    replicas: Mapping[Key, Replica], desired: Desired, fences: Mapping[str, int]
) -> tuple[Order, ...]:
    """Return the changes that lead from ``replicas`` to ``desired``, ends before beginnings.

    Args:
        replicas: Every replica in the journal.
        desired: A snapshot, or a change that follows the applied generation.
        fences: The newest accepted epoch of each lane; a snapshot overrules it.
    """
    listed = {Key(item.assignment_id, item.epoch): item for item in desired.assignments}
    drops = _unlisted(replicas, listed) if desired.full else _removed(replicas, desired.removed)
    ends = [Send(key, ev.HandsOver(is_wanted=False)) for key in drops if replicas[key].assignment.hands_over]
    ends += (Send(key, ev.Dropped(DROPPED)) for key in drops)
    changes: list[Order] = []
    takes: list[Order] = []
    lanes = _lanes(replicas, listed.values())
    for key, assignment in listed.items():
        replica = replicas.get(key)
        if replica is not None:
            changes.extend(_update(replica, assignment))
            continue
        newest = fences.get(lane(assignment), -1)
        if not desired.full and assignment.epoch < newest:
            takes.append(Ignore(key, f"its revision (epoch) {assignment.epoch} is older than {newest}"))
            continue
        rivals = lanes.get(_lane(assignment), ())
        older = (key for key in rivals if key.epoch < assignment.epoch)
        changes.extend(
            Send(key, ev.Dropped(SUPERSEDED, is_awaited=True)) for key in older if key not in drops
        )
        takes.append(Take(assignment))
    return (*ends, *changes, *takes)


def new_fences(fences: Mapping[str, int], desired: Desired) -> dict[str, int]:
    """Return the newest epoch of each lane once ``desired`` was applied."""
    after: dict[str, int] = {} if desired.full else dict(fences)
    for assignment in desired.assignments:
        name = lane(assignment)
        epoch = max(after.pop(name, -1), assignment.epoch)
        after[name] = epoch
    while len(after) > max(FENCES_KEPT, len(desired.assignments)):
        del after[next(iter(after))]
    return after


def _unlisted(replicas: Mapping[Key, Replica], listed: Mapping[Key, Assignment]) -> list[Key]:
    return [key for key in replicas if key not in listed]


def _removed(replicas: Mapping[Key, Replica], removed: Iterable[str]) -> list[Key]:
    names = frozenset(removed)
    return [key for key in replicas if key.assignment_id in names]


def _lane(assignment: Assignment) -> tuple[str, int]:
    return assignment.workload_id, assignment.replica


def _lanes(
    replicas: Mapping[Key, Replica], assignments: Iterable[Assignment]
) -> Mapping[tuple[str, int], Sequence[Key]]:
    """Return the keys of replicas here in the lanes of ``assignments``; both may be hundreds."""
    by_lane: dict[tuple[str, int], list[Key]] = {_lane(assignment): [] for assignment in assignments}
    for key, replica in replicas.items() if by_lane else ():
        keys = by_lane.get(_lane(replica.assignment))
        if keys is not None:
            keys.append(key)
    return by_lane


def _are_rivals(first: Assignment, second: Assignment) -> bool:
    """Return whether both assignments are of the same lane."""
    return first.replica == second.replica and first.workload_id == second.workload_id


def _update(replica: Replica, assignment: Assignment) -> Iterator[Order]:
    """Compare an assignment with the replica of the same epoch; an unchanged one is left untouched."""
    spec, schedule = replica.assignment.spec, assignment.spec.schedule
    if spec.schedule is not None and schedule is not None:
        renewed = replace(spec.schedule, shifts=schedule.shifts, asked=schedule.asked)
        if renewed != spec.schedule:
            yield Send(replica.key, ev.Renewed(renewed))
        spec = replace(spec, schedule=replace(renewed, since=schedule.since))
    # An epoch fixes its spec. Running something else under it would break every fence. A stop counts all the
    # same: the journal of an older agent lacks the fields that it did not know.
    if spec != assignment.spec and not assignment.stop:
        yield Ignore(replica.key, "its specification changed without a new revision (epoch)")
        return
    if assignment.order and assignment.order != replica.assignment.order:
        yield Send(replica.key, ev.Reordered(assignment.order))
    if replica.leaving:
        yield Send(replica.key, ev.Relisted())
    if assignment.stop and not replica.ended and replica.ending is None:
        if assignment.hands_over:
            yield Send(replica.key, ev.HandsOver(is_wanted=True))
        yield Send(replica.key, ev.StopAsked(STOPPED))


# ---- which replica may begin next


def gate(
    replica: Replica,
    replicas: Mapping[Key, Replica],
    limits: Limits,
    *,
    confirmed: bool,
    removing: Collection[Key] = (),
) -> ev.Begin | ev.Hold | ev.Refuse | ev.Rest:
    """Return whether a waiting replica may begin, has to wait, or can never run here, and why.

    Args:
        replica: The waiting replica.
        replicas: Every replica in the journal, this one included.
        limits: The resources that the node lends.
        confirmed: Whether this node holds its lease and has received a snapshot since.
        removing: Ended replicas whose files or containers are still being removed.
    """
    spec = replica.assignment.spec
    refused: SwarmletError | None = refusal(spec.resources, limits) or files_refusal(files_of(spec), limits)
    if refused is not None:
        return ev.Refuse(str(refused), of_error(refused))
    if spec.schedule is not None and not replica.rota.due:
        return ev.Rest()
    if spec.on_partition is OnPartition.STOP and not confirmed:
        return ev.Hold(WAITS_LEASE)
    # This runs over all replicas for each waiting one, so the cheapest filter comes first.
    epoch = replica.assignment.epoch
    predecessors = (other for other in replicas.values() if other.leaving or other.assignment.epoch < epoch)
    if any(_precedes(other, replica, removing) for other in predecessors):
        return ev.Hold(WAITS_PREDECESSOR)
    if spec.resources.gpus and any(_may_have_gpus(other) for other in replicas.values()):
        return ev.Hold(WAITS_GPUS)
    running = (
        _counted(other.assignment.spec, limits) for other in replicas.values() if other.phase in OCCUPYING
    )
    wanted = waits_for(_counted(spec, limits), running, limits)
    return ev.Hold(wanted) if wanted is not None else ev.Begin()


def _may_have_gpus(replica: Replica) -> bool:
    """Return whether it is still unknown which graphics processors a container has from an earlier agent."""
    return replica.phase is Phase.ADOPTING and replica.assignment.spec.resources.gpus > 0


def _counted(spec: WorkloadSpec, limits: Limits) -> Resources:
    return counted(spec, cpu_cores=limits.cpu_cores, memory_mb=limits.memory_mb)


def _precedes(other: Replica, replica: Replica, removing: Collection[Key]) -> bool:
    """Return whether ``other``, which is ending, must be gone first: a replica never runs twice here."""
    if not _are_rivals(other.assignment, replica.assignment) or other.key == replica.key:
        return False
    return not other.ended or other.key in removing
