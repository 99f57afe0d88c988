"""States of a node's membership, its availability, and the allowed changes."""

from __future__ import annotations

import enum


class NodeState(enum.StrEnum):
    """The state of a node, by its lease."""

    JOINED = "joined"  # admitted, but has not connected with its certificate yet
    READY = "ready"  # holds its lease
    SUSPECT = "suspect"  # heartbeats are late or the connection is gone; the lease still holds
    DOWN = "down"  # the lease lapsed
    LEFT = "left"  # the node left the cluster by itself
    REVOKED = "revoked"  # removed by an administrator; its certificates are refused

    @property
    def in_words(self) -> str:
        """Return the state for a sentence such as "the node is ..."."""
        return "not responding" if self is NodeState.SUSPECT else self.value


#: States in which a node holds its lease.
ONLINE = frozenset({NodeState.READY, NodeState.SUSPECT})
#: Final states: a node that left or was removed joins again as a new node.
PAST = frozenset({NodeState.LEFT, NodeState.REVOKED})


#: The token of a node that joined after the restored backup was made: its own token is unknown.
RETURNED = "returned"


class Availability(enum.StrEnum):
    """Whether an administrator allows new workloads on a node."""

    ACTIVE = "active"
    CORDONED = "cordoned"
    DRAINING = "draining"


#: The allowed changes of a state. REVOKED is final: a removed node comes back as a new one.
NEXT_STATES: dict[NodeState, frozenset[NodeState]] = {
    NodeState.JOINED: frozenset({NodeState.READY, NodeState.DOWN, NodeState.LEFT, NodeState.REVOKED}),
    NodeState.READY: frozenset({NodeState.SUSPECT, NodeState.DOWN, NodeState.LEFT, NodeState.REVOKED}),
    NodeState.SUSPECT: frozenset({NodeState.READY, NodeState.DOWN, NodeState.LEFT, NodeState.REVOKED}),
    NodeState.DOWN: frozenset({NodeState.READY, NodeState.LEFT, NodeState.REVOKED}),
    NodeState.LEFT: frozenset({NodeState.READY, NodeState.REVOKED}),
    NodeState.REVOKED: frozenset(),
}


def may_follow(before: NodeState, after: NodeState) -> bool:
    """Return whether a node in state ``before`` may enter state ``after``."""
    return after in NEXT_STATES[before]


def start_or_remove(name: str) -> str:
    """Return the advice for something that waits for a node which is down."""
    return (
        f"bring {name} back online; if the node is lost, an administrator can run  stratoswarm nodes rm"
        f" {name}"
    )


def start_or_recover(name: str) -> str:
    """Return the advice for something that waits for its data on a node which is down."""
    return (
        f"bring {name} back online; if the node is lost, an administrator can run  stratoswarm nodes recover"
        f" {name}"
    )
