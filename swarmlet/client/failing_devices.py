"""Finds the nodes on which a daemon fails while it works on others, for the result of a change. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from swarmlet.model.causes import CRASHES, CauseKind, cause_of, without_retry
from swarmlet.model.membership import NodeState
from swarmlet.model.names import few
from swarmlet.model.rollout import Phase
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import AssignmentView, WorkloadView

#: The causes of a replica that does not come to run by itself.
_STUCK = frozenset({*CRASHES, CauseKind.ERROR, CauseKind.BLOCKED})


def list_failing(item: WorkloadView) -> list[AssignmentView]:
    """Return the replicas of a daemon's version that fail on their nodes, if it runs on other nodes."""
    if item.spec.mode is not Mode.DAEMON or not item.running:
        return []
    newest = {one.replica: one for one in reversed(item.assignments)}.values()
    current = (one for one in newest if not one.stop and one.version == item.version)
    return [one for one in current if one.node_state is not NodeState.DOWN and _is_failing(item, one)]


def _is_failing(item: WorkloadView, replica: AssignmentView) -> bool:
    update, exits = item.update, replica.exits
    is_sick = replica.healthy is False or cause_of(replica).kind == CauseKind.CHECK_FAILED
    if replica.state is AssignmentState.RUNNING and not is_sick:
        # It may run only at this moment, if it kept exiting at the last step of its update.
        return bool(update and exits and exits.began_ms <= update.since_ms and exits.is_loop(update.since_ms))
    return replica.state is AssignmentState.FAILED or cause_of(replica).kind in _STUCK or exits is not None


def list_broken_late(item: WorkloadView) -> list[AssignmentView]:
    """Return the replicas of a daemon that worked until its update, which does not go back for them."""
    update = item.update
    if update is None or not update.late or (update.phase is not Phase.SETTLED and update.obstacle is None):
        return []
    late = set(update.late)
    return [one for one in list_failing(item) if one.replica in late]


def describe_failing(replicas: Sequence[AssignmentView]) -> str:
    """Return the nodes of some failing replicas, with the reason of the first."""
    first = min(replicas, key=lambda one: one.node)
    reason = without_retry(first) or (without_retry(first.exits) if first.exits else "")
    nodes = few(sorted(one.node for one in replicas), 5)
    return f"it does not work on {nodes}: {reason}" if reason else f"it does not work on {nodes}"
