"""Decides what a node runs again when the cluster has not confirmed a switch in time. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.link.messages import Fallback, Switch
from swarmlet.model.spec import StartOrder
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Assignment, WorkloadSpec, ends_by_itself
from swarmlet.workloads.lifecycle.order import is_ready
from swarmlet.workloads.lifecycle.reconcile import lane
from swarmlet.workloads.lifecycle.replica import Replica


class Begun(msgspec.Struct, frozen=True, omit_defaults=True):
    """A switch that has taken effect and is not confirmed, as the journal stores it.

    Attributes:
        switch: It, together with the earlier switches of its attempt.
        earlier: The assignments that ran before, if the node may have to go back to them.
        restarts: How often the agent has started since.
        fallback: Set once the node has gone back.
    """

    switch: Switch
    earlier: tuple[Assignment, ...] = ()
    restarts: int = 0
    fallback: Fallback | None = None

    @property
    def is_armed(self) -> bool:
        """Whether the node goes back unless the cluster answers."""
        return bool(self.switch.patience_s) and self.fallback is None

    @property
    def revived(self) -> Iterable[str]:
        """The ids of the assignments that this node has made itself."""
        return self.fallback.revived if self.fallback else ()


def begin_switch(switch: Switch, before: Begun | None, replicas: Iterable[Replica]) -> Begun:
    """Return the record of a switch that takes effect now, after the last one of its app."""
    if not switch.patience_s:
        return Begun(switch)
    ending = {*switch.ends, *(before.revived if before else ())}.difference(switch.starts)
    if before and before.is_armed and before.switch.attempt == switch.attempt:
        earlier, ending = before.earlier, ending.difference(before.switch.starts)
        starts, keeps = (*before.switch.starts, *switch.starts), (*before.switch.keeps, *switch.keeps)
        switch = replace(switch, starts=starts, keeps=keeps)
    else:
        earlier = ()
    live = (one.assignment for one in replicas if _is_live(one) and one.assignment.assignment_id in ending)
    return Begun(switch, (*earlier, *(one for one in live if not _is_task(one.spec))))


class WayBack(NamedTuple):
    """The assignments that a node stops and starts to take a switch back, and what it reports of that."""

    assignments: tuple[Assignment, ...]
    fallback: Fallback


def fall_back(begun: Begun, replicas: Iterable[Replica], fences: Mapping[str, int]) -> WayBack:
    """Return the way back from a switch. A task that has begun may finish, and no other one runs."""
    switch = begun.switch
    of_app = [one for one in replicas if one.assignment.spec.app == switch.app and not one.leaving]
    new = [one for one in of_app if one.assignment.assignment_id in switch.starts and one.ending is None]
    live = [one for one in new if _is_live(one)]
    kept = [one.assignment for one in live if one.assignment.assignment_id in switch.keeps and is_ready(one)]
    stopping = [one.assignment for one in live if one.assignment not in kept and not _is_finishing(one)]
    returning = [one for one in begun.earlier if all(one.spec.name != other.spec.name for other in kept)]
    staying = (one.assignment for one in of_app if _is_live(one) and one.assignment not in stopping)
    services = (one.spec for one in (*staying, *returning) if one.spec.together and not _is_task(one.spec))
    names = {name for spec in services if spec.together for name in spec.together.names}
    revived = [_revive(one, fences.get(lane(one), one.epoch) + 1, names) for one in returning]
    fallback = Fallback(
        switch.app,
        switch.number,
        {one.assignment_id: one.lineage.version if one.lineage else 0 for one in revived},
        tuple(one.assignment_id for one in kept),
        all(map(_has_worked, new)),
    )
    return WayBack((*(replace(one, stop=True) for one in stopping), *revived), fallback)


def _revive(old: Assignment, epoch: int, running: set[str]) -> Assignment:
    """Return an assignment with a later epoch, which waits only for the services that will run."""
    after = old.spec.together.after if old.spec.together else {}
    order = replace(old.order or StartOrder(), met=tuple(name for name in after if name not in running))
    name = f"{old.workload_id}.{old.replica}.{epoch}"
    return replace(old, assignment_id=name, epoch=epoch, stop=False, hands_over=UNSET, order=order)


def _is_live(replica: Replica) -> bool:
    return replica.ending is None and not replica.ended


def _is_task(spec: WorkloadSpec) -> bool:
    return ends_by_itself(spec) and spec.schedule is None


def _is_finishing(replica: Replica) -> bool:
    return _is_task(replica.assignment.spec) and replica.state is AssignmentState.RUNNING


def _has_worked(replica: Replica) -> bool:
    is_resting = replica.assignment.spec.schedule is not None and _is_live(replica)
    return is_ready(replica) or is_resting or replica.state is AssignmentState.SUCCEEDED
