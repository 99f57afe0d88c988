"""Decides when a replica of an application may start, and when it gets the signal to stop. Pure.

A first start waits until each condition is met. A later one, after a crash or a boot, waits only for what is
on its way on this node: not for a task that has ended, nor for a service that was stopped or fails its check.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property

from swarmlet.model.causes import UNHEALTHY, Cause, CauseKind, cause_of
from swarmlet.model.spec import Condition, StartOrder
from swarmlet.model.states import AssignmentState
from swarmlet.workloads.lifecycle.events import Hold
from swarmlet.workloads.lifecycle.replica import Key, Phase, Replica

#: Quick ends in a row after which a replica counts as started in its pauses too.
_CRASHES = 2
#: Stands for the application of a workload that is looked up by its name in the cluster; no app is so named.
_IN_CLUSTER = "/"
_NO_ORDER = StartOrder()


class Order:
    """The replicas of a node by their applications and names.

    Args:
        replicas: Every replica in the journal, ended ones too, in the order in which they came.
    """

    def __init__(self, replicas: Iterable[Replica]) -> None:
        self._replicas = replicas

    @cached_property
    def _by_name(self) -> Mapping[tuple[str, str], list[Replica]]:
        by_name = defaultdict(list)
        for replica in self._replicas:
            spec = replica.assignment.spec
            by_name[_IN_CLUSTER, spec.name].append(replica)
            for name in spec.together.names if spec.together else ():
                by_name[spec.app, name].append(replica)
        return by_name

    def _named(self, replica: Replica, name: str) -> list[Replica]:
        """Return the replicas that ``replica`` knows by a name; a sidecar knows one of its main workload."""
        spec, number = replica.assignment.spec, replica.assignment.replica
        daemon = replica.assignment.order and replica.assignment.order.daemons.get(name)
        others = self._by_name.get((_IN_CLUSTER, daemon.name) if daemon else (spec.app, name), ())
        return [other for other in others if name != spec.sidecar_of or other.assignment.replica == number]

    def why_waiting(self, replica: Replica) -> Hold | None:
        """Return why a replica may not start yet; ``None`` when it may."""
        order = replica.assignment.order or _NO_ORDER
        is_first = replica.state is AssignmentState.ASSIGNED
        for name, condition in _conditions(replica).items():
            others = [other for other in self._named(replica, name) if not other.leaving]
            if is_first and name not in order.inherited:
                hold = None if name in order.met else _missing(name, condition, _current(others))
            else:
                coming = [other for other in others if _is_coming(other, condition)]
                hold = _missing(name, condition, coming) if coming else None
            if hold:
                return hold
        return None

    def may_stop(self, replica: Replica) -> bool:
        """Return whether all stopping replicas that depend on this one have ended; a circle stops at once."""
        needs = self._needs_of_stopping
        own = needs.get(replica.key, ())
        return not any(replica.key in needed and key not in own for key, needed in needs.items())

    @cached_property
    def _needs_of_stopping(self) -> dict[Key, set[Key]]:
        stopping = (replica for replica in self._replicas if replica.ending and not replica.ended)
        return {replica.key: set(self._needed_by(replica)) for replica in stopping if _conditions(replica)}

    def _needed_by(self, replica: Replica) -> Iterator[Key]:
        """Yield the replicas that one depends on, also by way of others."""
        seen, left = set[str](), [replica]
        while left:
            user = left.pop()
            names = _conditions(user).keys() - seen
            seen |= names
            others = [other for name in names for other in self._named(user, name)]
            yield from (other.key for other in others)
            left += others


def _conditions(replica: Replica) -> Mapping[str, Condition]:
    together, order = replica.assignment.spec.together, replica.assignment.order or _NO_ORDER
    daemons = {name: daemon.condition for name, daemon in order.daemons.items()}
    return (together.after if together else {}) | order.inherited | daemons


def _is_live(replica: Replica) -> bool:
    return replica.ending is None and not replica.ended


def _is_coming(replica: Replica, condition: Condition) -> bool:
    """Return whether a later start waits for a replica; a task that has not begun is of the next version."""
    is_next = condition is Condition.SUCCEEDED and replica.state is AssignmentState.ASSIGNED
    return _is_live(replica) and not is_next and cause_of(replica).kind != CauseKind.CHECK_FAILED


def _current(replicas: Sequence[Replica]) -> list[Replica]:
    """Return the replicas of the newest run of each workload, unless they were stopped."""
    ranked = sorted(replicas, key=_is_live)
    newest = {replica.assignment.spec.name: replica.assignment.workload_id for replica in ranked}
    lanes = {
        (replica.assignment.workload_id, replica.assignment.replica): replica
        for replica in ranked
        if newest[replica.assignment.spec.name] == replica.assignment.workload_id
    }
    return [replica for replica in lanes.values() if replica.ending is None]


def _missing(name: str, condition: Condition, replicas: Sequence[Replica]) -> Hold | None:
    """Return what a workload has not reached yet."""
    waiting = Cause(CauseKind.WAITING, fields={"name": name})
    if not replicas:
        return Hold(f"waits for {name}, which is not on this node yet", waiting)
    if condition is Condition.SUCCEEDED:
        is_met, goal = (
            all(item.state is AssignmentState.SUCCEEDED for item in replicas),
            "has completed successfully",
        )
    elif condition is Condition.HEALTHY:
        is_met, goal = any(map(_is_healthy, replicas)), "is healthy"
    else:
        is_met, goal = any(map(_has_started, replicas)), "has started"
    if is_met:
        return None
    failed = next((item for item in replicas if item.state is AssignmentState.FAILED), None)
    if failed is None:
        return Hold(f"waits until {name} {goal}", waiting)
    blocked = Cause(CauseKind.BLOCKED, fields={"name": name}, output=cause_of(failed).output)
    return Hold(f"waits for {name}, which failed: {failed.reason}", blocked)


def _is_up(replica: Replica) -> bool:
    """Return whether a replica runs, or has succeeded; its state alone may be from before a boot."""
    runs = replica.phase is Phase.RUNNING and replica.state is AssignmentState.RUNNING
    return runs or replica.state is AssignmentState.SUCCEEDED


def _has_started(replica: Replica) -> bool:
    has_run = replica.exit_code is not None and (replica.ended or replica.failures > _CRASHES)
    return _is_up(replica) or has_run


def _is_healthy(replica: Replica) -> bool:
    has_check = replica.assignment.spec.health is not None or cause_of(replica).kind in UNHEALTHY
    return _is_up(replica) and (replica.healthy_ms is not None or not has_check)


def is_ready(replica: Replica) -> bool:
    """Return whether a replica may get connections; a stopping daemon still serves those that end first."""
    if replica.outlasts and not replica.assignment.spec.together:
        return replica.phase is Phase.STOPPING
    return _is_live(replica) and not replica.step and _is_healthy(replica)
