"""Decides whether a run that ended is started again, and after which pause. Pure: jitter is an argument."""

from __future__ import annotations

from swarmlet.model.workload import RestartPolicy, WorkloadSpec, keeps_running, stays_failed
from swarmlet.workloads.lifecycle.replica import Now, Replica

#: First pause before a restart, in seconds; it doubles with every quick end.
BACKOFF_BASE_S = 1.0
#: The longest pause before a restart, in seconds and without jitter (the kubelet's figure).
BACKOFF_MAX_S = 300.0
#: After a run of this many seconds the pauses start short again.
STEADY_S = 60.0
_TRIES_AFTER_INTERRUPTION = 6
#: The exit codes of programs that a signal ended.
_BY_SIGNAL = range(129, 193)


def backoff_s(failures: int, jitter: float) -> float:
    """Return the pause in seconds before restart number ``failures``; ``jitter`` spreads it by a quarter."""
    pause = min(BACKOFF_MAX_S, BACKOFF_BASE_S * 2.0 ** min(failures, 16))
    return pause * (0.75 + 0.5 * jitter)


def restarts_after(spec: WorkloadSpec, *, success: bool, failed: int) -> bool:
    """Return whether another run follows one that ended.

    Args:
        spec: The workload.
        success: Whether the run ended well.
        failed: How many runs failed before it.
    """
    if spec.restart is RestartPolicy.ALWAYS:
        return True
    if success:
        return False
    return failed < spec.retries if spec.retries else spec.restart is RestartPolicy.ON_FAILURE


def starts_with_node(spec: WorkloadSpec) -> bool:
    """Return whether a workload starts again after its node or its engine did, with all its retries."""
    return stays_failed(spec) or (keeps_running(spec) and spec.restart is not RestartPolicy.NEVER)


def was_interrupted(replica: Replica, now: Now, exit_code: int | None) -> bool:
    """Return whether a run did not end by its own choice, but by a signal or its node.

    The next few runs count too if they fail at once: after a boot, what they need may come late.
    """
    is_quick = now.boot - replica.started < STEADY_S and replica.failures < _TRIES_AFTER_INTERRUPTION
    is_returning = replica.restarts > 0 and is_quick and exit_code != 0
    return bool(replica.failing) or exit_code is None or exit_code in _BY_SIGNAL or is_returning
