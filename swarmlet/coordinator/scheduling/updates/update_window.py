"""Delays a new version until the window in which replicas may be exchanged. Pure.

Until then the workload keeps the previous version, also for new replicas. It returns to that version when the
window ends before the exchange does; exchanged replicas stay as they are. Laws, tested as properties:

* outside the window no exchange of a healthy replica begins;
* an exchange that has begun when the window ends is finished;
* a version that fails is reverted at any time.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.host.time_zones import shifts_of
from swarmlet.coordinator.scheduling.updates import failures
from swarmlet.coordinator.scheduling.updates import rollout as exchange
from swarmlet.coordinator.scheduling.updates.replica_evaluation import Now
from swarmlet.coordinator.scheduling.updates.rollout import Next
from swarmlet.model.records import VersionRecord, WorkloadRecord
from swarmlet.model.rollout import Phase, Rollout, untried, waiting_rollout
from swarmlet.model.update_policy import OnFailure, UpdatePolicy
from swarmlet.model.window import local_time, opening

#: Most seconds until the time is checked again: the clock may have been set.
_LOOK_S: Final = 600.0


class Wait(NamedTuple):
    """The end of a version's wait, as Unix milliseconds, and the reason that is shown."""

    opens_ms: int
    reason: str


def wait_of(policy: UpdatePolicy, now_ms: int) -> Wait | None:
    """Return until when an exchange has to wait; ``None`` when it may begin now."""
    window = policy.window
    return (
        wait_for_hours(window.hours, window.zone, shifts_of(window.zone, now_ms), now_ms) if window else None
    )


def wait_for_hours(hours: str, zone: str, shifts: tuple[tuple[int, int], ...], now_ms: int) -> Wait | None:
    """Return when some hours begin next in a time zone with these offsets; ``None`` during them."""
    if (opens := opening(hours, shifts, now_ms // 1000)) is None:
        return None
    opening_time = f"{local_time(opens, shifts)} {zone}"
    return Wait(opens * 1000, f"waiting for the update window ({hours}), which opens on {opening_time}")


def advance(workload: WorkloadRecord, following: VersionRecord | None, observed: Now) -> Next:
    """Return the next step of an exchange, as :func:`rollout.advance` does, but only within its window.

    Args:
        workload: The workload's record.
        following: The version that waits, if there is one.
        observed: The observed state.
    """
    rollout = workload.rollout
    if following is not None and rollout.waits:
        return _step_while_waiting(workload, following, observed)
    needs_window = rollout.phase in {Phase.CANARY, Phase.ROLLING} and not rollout.at_once
    wait = wait_of(workload.spec.update, observed.now_ms) if needs_window else None
    if wait is None or rollout.good is None:
        return exchange.advance(workload, observed)
    step = exchange.advance(workload, observed._replace(closing=True))
    if step.rollout is not None or step.busy:
        return step
    return _step_to(waiting_rollout(rollout, workload.version, *wait), rollout.good, observed.now_ms)


def begin(workload: WorkloadRecord, following: VersionRecord, now_ms: int, *, at_once: bool = False) -> Next:
    """Return the step that starts the exchange for the version that waited."""
    rollout = replace(
        workload.rollout,
        phase=Phase.CANARY if following.spec.update.canary else Phase.ROLLING,
        good=workload.version,
        previous=workload.version,
        at_once=at_once,
    )
    return _step_to(_without_next(rollout), following.version, now_ms)


def give_up(workload: WorkloadRecord, now_ms: int) -> Next:
    """Return the step that drops the waiting version, and reverts replicas that have it already."""
    return _step_to(_reverted(workload.rollout), workload.version, now_ms)


def _step_while_waiting(workload: WorkloadRecord, following: VersionRecord, observed: Now) -> Next:
    rollout, policy = workload.rollout, following.spec.update
    wait = wait_of(policy, observed.now_ms)
    if wait is None or failures.runs_nothing(workload, observed):
        return begin(workload, following, observed.now_ms, at_once=wait is not None)
    fault = failures.fault_of(workload, observed, following.version)
    if fault:
        pauses = policy.on_failure is OnFailure.PAUSE
        ended = replace(rollout, phase=Phase.PAUSED, opens_ms=0) if pauses else _reverted(rollout)
        failed = replace(ended, failed=following.version, reason=fault.reason, cause=fault.cause)
        return _step_to(failed, workload.version, observed.now_ms)
    if wait != (rollout.opens_ms, rollout.reason):
        return _step_to(waiting_rollout(rollout, following.version, *wait), workload.version, observed.now_ms)
    step = exchange.advance(workload, observed)
    left_s = min((wait.opens_ms - observed.now_ms) / 1000, _LOOK_S)
    return step._replace(wake_s=left_s if step.wake_s is None else min(left_s, step.wake_s))


def _reverted(rollout: Rollout) -> Rollout:
    return replace(untried(_without_next(rollout)), phase=Phase.REVERTING)


def _without_next(rollout: Rollout) -> Rollout:
    return replace(rollout, next=None, opens_ms=0, failed=None, reason="", kept=(), stuck="")


def _step_to(rollout: Rollout, version: int, now_ms: int) -> Next:
    return Next(replace(rollout, since_ms=now_ms, revision=rollout.revision + 1), version)
