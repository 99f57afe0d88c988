"""The rules by which a fleet's rollout begins, admits devices and ends. Pure."""

from __future__ import annotations

import enum
from collections.abc import Container, Iterable, Mapping
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.apps.records import App, Device, Failure, Fleet, FleetRollout, Instance, Target
from swarmlet.coordinator.apps.targets import compare, overlay
from swarmlet.model.constraints import explain, parse_constraint
from swarmlet.model.membership import PAST
from swarmlet.model.records import NodeRecord
from swarmlet.model.rollout import PROBATION_MS
from swarmlet.model.update_policy import OnFailure

#: One failed device may be a broken device. So many are needed to blame the revision.
_LEAST_FAILURES: Final = 2
#: At most one in so many devices switches at a time.
_SHARE_AT_ONCE: Final = 4


def matches(conditions: Iterable[str], node: NodeRecord) -> bool:
    """Return whether a member of the cluster meets some conditions."""
    constraints = (parse_constraint(text, of_container=True) for text in conditions)
    return node.state not in PAST and all(explain(one, node) is None for one in constraints)


def is_promoted(fleet: Fleet) -> bool:
    """Return whether the newest target of a fleet is the one that all of its devices should have."""
    return not compare(fleet.current, fleet.rollout.target)


# ---- the beginning


def begin_rollout(fleet: Fleet, target: Target, canary: tuple[str, ...] | None) -> Fleet:
    """Return a fleet after a change of its pattern.

    ``canary`` is ``None`` unless a user has deployed or rolled back. Any other change, such as a new secret,
    takes an unfinished revision to no device from which a test group, a pause or a failure has kept it.
    """
    last = fleet.rollout
    rollout = FleetRollout(last.number + 1, target, fleet.current, canary or ())
    if canary is None and not is_promoted(fleet):
        rollout = replace(rollout, canary=last.canary, is_paused=last.is_paused or bool(last.failure))
    begun = replace(fleet, rollout=rollout)
    return (
        replace(begun, rollout=replace(rollout, canary=(), is_paused=False)) if is_promoted(begun) else begun
    )


def resume_rollout(fleet: Fleet) -> Fleet:
    """Return a fleet whose rollout goes on to all devices; after a failure it counts them afresh."""
    rollout = replace(fleet.rollout, canary=(), is_paused=False, failure="")
    if fleet.rollout.failure or fleet.rollout.ended_ms:
        rollout = replace(rollout, number=rollout.number + 1, before=fleet.current, ended_ms=0)
    return replace(fleet, rollout=rollout)


def revert_rollout(fleet: Fleet, keeps: Iterable[str], failure: str) -> Fleet:
    """Return a fleet whose devices go back from a failed revision, except with the services ``keeps``."""
    failed, good = fleet.rollout, fleet.rollout.before
    rollout = FleetRollout(
        failed.number + 1, good, good, reverted=failed.target.revision, why_reverted=failure
    )
    left_jobs = {key: last for key, last in fleet.left_jobs.items() if last.revision < good.revision}
    kept = tuple(sorted({*fleet.keeps, *keeps}))
    return replace(fleet, current=good, rollout=rollout, left_jobs=left_jobs, keeps=kept)


def promote(fleet: Fleet, jobs: Iterable[str], now_ms: int) -> Fleet:
    """Return a fleet whose rollout has succeeded; it no longer has the ``jobs`` of the last target."""
    old, new = fleet.current, fleet.rollout.target
    left = {
        f"{job}.{old.services[job]}": Target(old.revision, {job: old.services[job]})
        for job in jobs
        if old.revision < new.revision
    }
    left_jobs = {key: last for key, last in (fleet.left_jobs | left).items() if last.revision < new.revision}
    keeps = fleet.keeps if is_promoted(fleet) else ()
    return replace(
        fleet, current=new, rollout=replace(fleet.rollout, ended_ms=now_ms), left_jobs=left_jobs, keeps=keeps
    )


# ---- what a device should run


def choose_target(fleet: Fleet, instance: Instance, node: NodeRecord) -> Target:
    """Return what a device should run: its pin, the newest target if that may reach it, or what is proven."""
    rollout, own = fleet.rollout, instance.target
    if instance.device and instance.device.pin:
        return instance.device.pin
    is_open = not (rollout.is_paused or rollout.failure) and matches(rollout.canary, node)
    if not is_promoted(fleet) and (is_open or own == rollout.target):
        return rollout.target
    if not is_promoted(fleet) and own.services and own.revision >= fleet.current.revision:
        return own
    wanted = rollout.target if is_promoted(fleet) else fleet.current
    kept = (name for name in fleet.keeps if own.services.get(name, 0) > wanted.services.get(name, 0) > 0)
    return overlay(wanted, {name: own.services[name] for name in kept})


class MissedJob(NamedTuple):
    """A job that a device would skip, the last revision with it, and that target if it is still offered."""

    job: str
    revision: int
    target: Target | None


def find_missed_job(
    app: App, instance: Instance, wanted: Target, unfinished: Container[str]
) -> MissedJob | None:
    """Return the oldest job that has left a fleet before a device with data has had it, or finished it."""
    own = instance.target
    if app.fleet is None or not own.services or (instance.device and instance.device.pin):
        return None
    missed = [
        (last.revision, job)
        for last in app.fleet.left_jobs.values()
        for job in last.services
        if own.revision <= last.revision < wanted.revision
        and (own.services.get(job) != last.services[job] or job in unfinished)
    ]
    if not missed:
        return None
    revision, job = min(missed)
    offered = (one.target for one in app.revisions if one.target.revision == revision)
    return MissedJob(job, revision, next(offered, None))


def record_failure(
    fleet: Fleet, device: Device, reason: str, culprit: str, *, was_ready: bool = False
) -> Device:
    """Return a device whose last change has failed; ``was_ready`` if it has only lost its connection."""
    attempt, number = device.attempt, fleet.rollout.number
    others = [one for one in device.failures if (one.order, one.rollout) != (device.given, number)]
    is_admitted = attempt is not None and attempt.rollout == number
    failure = Failure(
        device.given,
        number,
        attempt.at_ms if attempt else 0,
        reason,
        culprit,
        counts=is_admitted and not (attempt and attempt.was_failing and culprit),
        may_retry=was_ready and len(others) == len(device.failures),
    )
    closed = attempt and replace(attempt, rollout=0, is_open=False)
    return replace(device, attempt=closed, exchange=None, failures=(*others[-1:], failure))


# ---- pace and verdict


class Mark(enum.Enum):
    """How a device counts for the present rollout."""

    TURN = enum.auto()  # it is switching in its turn
    COMING = enum.auto()  # it is connected, and will be judged without anybody's help
    PASSED = enum.auto()
    FAILED = enum.auto()
    FAILED_LATE = enum.auto()  # after the rollout had succeeded
    UPDATED = enum.auto()  # it runs the newest target, and works


class Verdict(enum.Enum):
    """What becomes of a rollout."""

    GO_ON = enum.auto()
    SUCCEED = enum.auto()
    HALT = enum.auto()
    REVERT = enum.auto()


def is_held(fleet: Fleet) -> bool:
    """Return whether no device is admitted. An unfinished revision is held by :func:`choose_target` alone."""
    return is_promoted(fleet) and bool(fleet.rollout.failure or fleet.rollout.is_paused)


def count_free_turns(marks: Mapping[Mark, int], devices: int) -> int:
    """Return how many more devices may switch now: one at first, and one more for each success."""
    return min(1 + marks[Mark.PASSED], max(1, devices // _SHARE_AT_ONCE)) - marks[Mark.TURN]


def judge_rollout(fleet: Fleet, marks: Mapping[Mark, int], now_ms: int) -> Verdict:
    """Return what becomes of a rollout whose devices have these marks."""
    rollout, policy = fleet.rollout, fleet.settings.update
    is_through = not (marks[Mark.TURN] or marks[Mark.COMING])

    def is_too_many(failed: int) -> bool:
        if failed and policy.max_failures in {"0", "0%"}:
            return True
        is_all = failed and is_through and not (marks[Mark.PASSED] or marks[Mark.UPDATED] or rollout.ended_ms)
        return bool(is_all) or (
            failed >= _LEAST_FAILURES and not policy.allows(failed, failed + marks[Mark.PASSED])
        )

    if rollout.failure:
        return Verdict.GO_ON
    is_watched = not rollout.ended_ms or now_ms - rollout.ended_ms < PROBATION_MS
    has_way_back = rollout.before.services and compare(rollout.before, rollout.target)
    if (
        is_watched
        and has_way_back
        and policy.on_failure is OnFailure.REVERT
        and is_too_many(marks[Mark.FAILED])
    ):
        return Verdict.REVERT
    if is_too_many(marks[Mark.FAILED] + marks[Mark.FAILED_LATE]):
        return Verdict.HALT
    is_open = not (rollout.ended_ms or rollout.canary or rollout.is_paused)
    return Verdict.SUCCEED if is_open and is_through and marks[Mark.UPDATED] else Verdict.GO_ON
