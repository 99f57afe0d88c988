"""Decides the next step for one replica, from its state and that of its node. Pure."""

from __future__ import annotations

import enum
import math
from collections.abc import Callable, Mapping
from collections.abc import Set as AbstractSet
from typing import NamedTuple

from swarmlet.coordinator.nodes.lease_grants import Terms
from swarmlet.coordinator.state.replicas import ENDED_ITSELF, is_live
from swarmlet.model.membership import PAST, NodeState
from swarmlet.model.pins import is_pinned_to, pin_of
from swarmlet.model.records import AssignmentRecord, NodeRecord, WorkloadRecord
from swarmlet.model.states import AssignmentState

#: Seconds between a lapsed lease and a reassignment (N4): a node stops its singletons well before.
GRACE_S = 3.0


class ImageKey(NamedTuple):
    """The image of one version of a workload, on one node."""

    workload_id: str
    version: int
    node_uid: str


class ImageNews(NamedTuple):
    """How far a node is with an image: it has the image once that ``is_over`` without a ``failure``."""

    is_over: bool = False
    failure: str = ""
    may_pass: bool = False


class PlanContext(NamedTuple):
    """The circumstances that a plan depends on beside the cluster state.

    Attributes:
        now_ms: Unix milliseconds, for the record.
        gone_s: Seconds since the lease of each node that is down lapsed, or since a node was removed.
        present: Nodes that hold their lease, also where this is not on disk yet.
        up_s: Seconds since this coordinator started: nodes not in ``gone_s`` are gone at least as long.
        terms: The lengths of leases.
        suspended: Why reassignment is suspended (N6), or ``None``.
        began_ms: When this coordinator started, as ``now_ms``.
        founded_ms: When the cluster was founded.
        images: The news of the nodes that were asked to fetch images.
        silent_ms: Returns the milliseconds since a node's last heartbeat.
    """

    now_ms: int
    gone_s: Mapping[str, float] = {}
    present: AbstractSet[str] = frozenset()
    up_s: float = math.inf
    terms: Terms = Terms()
    suspended: str | None = None
    began_ms: int = 0
    founded_ms: int = 0
    images: Mapping[ImageKey, ImageNews] = {}
    silent_ms: Callable[[str], float] = lambda _node_uid: 0


class Step(enum.Enum):
    """The next step for one replica."""

    KEEP = "keep"
    PLACE = "place"  # the replica has no node
    LOSE = "lose"  # its node was removed: declare it lost, then place it
    MOVE = "move"  # its node is down: declare it lost when it can be placed elsewhere
    STOP = "stop"  # its node is being drained
    WAIT = "wait"  # its node went down a moment ago
    HOLD = "hold"  # reassignment is suspended


#: Steps of replicas that need a node.
HOMELESS = frozenset({Step.PLACE, Step.LOSE, Step.MOVE})


def judge(
    current: AssignmentRecord | None,
    node: NodeRecord | None,
    context: PlanContext,
    *,
    singleton: bool = False,
    version: int | None = None,
) -> Step:
    """Return the next step for a replica of a workload that should run.

    Args:
        current: The replica's newest assignment, if it ever had one.
        node: The node of that assignment, if it is known.
        context: The time, the leases and the suspension.
        singleton: Whether two copies of the replica must never run at a time.
        version: The wanted version; a replica that ended with an earlier one is placed again.
    """
    if current is None:
        return Step.PLACE
    if current.state in ENDED_ITSELF:
        return Step.KEEP if version is None or current.version == version else Step.PLACE
    if patience(current, node, context, singleton=singleton) > 0:
        return Step.WAIT
    step = _judge_live(current, node) if is_live(current) else Step.PLACE
    is_reassignment = step is Step.MOVE or current.state is AssignmentState.LOST
    return Step.HOLD if is_reassignment and context.suspended is not None else step


def is_sent_away(workload: WorkloadRecord, current: AssignmentRecord, node: NodeRecord | None) -> bool:
    """Return whether a person has decided that a replica leaves a node that is down.

    Its data was restored on another node, or it was pinned to another one. So it does not wait for its node.
    """
    if node is None or node.state is not NodeState.DOWN:
        return False
    moved = workload.rollout.moved.get(current.replica)
    is_restored = moved is not None and current.epoch <= moved.epoch and moved.node_uid != node.node_uid
    return is_restored or (pin_of(workload.spec) is not None and not is_pinned_to(workload.spec, node))


def _judge_live(current: AssignmentRecord, node: NodeRecord | None) -> Step:
    if node is None or node.state in PAST:
        return Step.LOSE
    if node.state is NodeState.DOWN:
        return Step.MOVE
    return Step.STOP if node.is_draining and not current.stop else Step.KEEP


def patience(
    current: AssignmentRecord, node: NodeRecord | None, context: PlanContext, *, singleton: bool
) -> float:
    """Return the seconds in which a replica may not start elsewhere, as it may still run on its old node."""
    gone_s = context.gone_s.get(current.node_uid, context.up_s)
    if node is None or node.state in PAST:
        lease_ms = context.terms.lease_ms if node is None else context.terms.longest_ms(node)
        return lease_ms / 1000 + GRACE_S - gone_s if singleton else 0.0
    if is_live(current) and node.state is NodeState.DOWN:
        return GRACE_S if current.node_uid in context.present else GRACE_S - gone_s
    return 0.0
