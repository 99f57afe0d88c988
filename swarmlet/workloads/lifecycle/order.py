"""Decides whether a workload may begin that waits for others of its application. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from swarmlet.model.spec import Condition
from swarmlet.model.workload import AssignmentState
from swarmlet.workloads.lifecycle.replica import Replica

_STARTED = frozenset({AssignmentState.RUNNING, AssignmentState.SUCCEEDED})


def waits_for(replica: Replica, replicas: Iterable[Replica]) -> str | None:
    """Return why a replica may not begin yet; ``None`` when all that it waits for is there.

    Only its first start waits: what runs already stays when something else ends.

    Args:
        replica: The waiting replica.
        replicas: Every replica in the journal of its node, ended ones too.
    """
    spec = replica.assignment.spec
    if not spec.together or not spec.together.after or replica.restarts or replica.recovered:
        return None
    newest: dict[str, list[Replica]] = {}
    for other in replicas:
        together = other.assignment.spec.together
        if together and other.assignment.spec.app == spec.app and not other.leaving:
            for name in together.names:
                if name != spec.sidecar_of or other.assignment.replica == replica.assignment.replica:
                    newest.setdefault(name, []).append(other)
    reasons = (
        _missing(name, condition, newest.get(name, ())) for name, condition in spec.together.after.items()
    )
    return next(filter(None, reasons), None)


def _missing(name: str, condition: Condition, replicas: Iterable[Replica]) -> str | None:
    """Return what a workload has not reached yet, in words."""
    current = [replica for replica in replicas if replica.ending is None]
    if not current:
        return f"waits for {name}, which is not here yet"
    if condition is Condition.SUCCEEDED:
        if failed := next((item for item in current if item.state is AssignmentState.FAILED), None):
            return f"waits for {name}, which failed: {failed.reason}"
        is_there = all(item.state is AssignmentState.SUCCEEDED for item in current)
        return None if is_there else f"waits until {name} has ended well"
    if condition is Condition.HEALTHY:
        is_there = any(_is_well(item) for item in current)
        return None if is_there else f"waits until {name} is healthy"
    is_there = any(item.state in _STARTED for item in current)
    return None if is_there else f"waits until {name} has started"


def _is_well(replica: Replica) -> bool:
    has_check = replica.assignment.spec.health is not None
    return replica.state in _STARTED and (replica.healthy_ms is not None or not has_check)
