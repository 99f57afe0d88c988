"""Turns changes of leases into states of nodes, with a readable reason. Pure.

The native engine keeps the leases and reports only changes: ``joined``, ``suspect``, ``lost``, ``back``. The
store has the recorded state, and this module computes the transition that follows. A transition that
``model.membership`` forbids (a removed node that still sends) gives no command.

After a restart no lease is known, so every ready node becomes suspect for one lease. Seconds here are on the
boot clock, which a change of the wall clock does not affect.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from itertools import chain
from typing import NamedTuple

from swarmlet.coordinator.nodes.lease_grants import Terms
from swarmlet.coordinator.nodes.reassignment_hold import Brake, Suspension
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.commands import NodeTransition, SuspectNodes
from swarmlet.model.membership import ONLINE, NodeState, may_follow
from swarmlet.model.records import NodeRecord

#: Most nodes in one command, so that none blocks the store for long, or fills its reserve.
AT_ONCE = 500

#: The node state for each lease change of the engine.
STATE_OF = {
    "joined": NodeState.READY,
    "back": NodeState.READY,
    "suspect": NodeState.SUSPECT,
    "lost": NodeState.DOWN,
}
#: A node that went down at most so long before a start may have been cut off from the last leader only.
_JUST_LAPSED_MS = 60_000


class LeaseChange(NamedTuple):
    """The last change of a node's lease, and its age."""

    change: str
    age_ms: int


class _SecondsSince(Mapping[str, float]):
    """Seconds since given times, computed on access: a plan reads few of thousands."""

    def __init__(self, since: dict[str, float], now: float) -> None:
        self._since = since
        self._now = now

    def __getitem__(self, node_uid: str) -> float:
        return self._now - self._since[node_uid]

    def __iter__(self) -> Iterator[str]:
        return iter(self._since)

    def __len__(self) -> int:
        return len(self._since)


class NodeStates:
    """Keeps the lease states since this coordinator started, in memory; the store has the recorded states.

    Args:
        terms: The lengths of leases.
        return_ms: Time that members have beyond their lease to return after this coordinator was away.
    """

    def __init__(self, terms: Terms, return_ms: int = 0) -> None:
        self.terms = terms
        self._return_s = return_ms / 1000
        self._startup_grace = StartupGrace()
        self._present: set[str] = set()
        self._away: dict[str, float] = {}
        #: The nodes that are away without a notice of interruption: only they may be a fault of the network.
        self._missed: dict[str, float] = {}
        self._down: dict[str, float] = {}
        self._removed: dict[str, float] = {}
        self._end_reasons: dict[str, str] = {}
        self._brake = Brake()

    # ---- events

    def restart(
        self, nodes: Iterable[NodeRecord], now: float, at_ms: int
    ) -> tuple[list[SuspectNodes], list[str]]:
        """Load the stored nodes at the start.

        Returns:
            Commands to apply, and the nodes whose lease the engine should expect.
        """
        ready: list[str] = []
        expected: list[str] = []
        just_lapsed: list[str] = []
        for node in nodes:
            if node.state is NodeState.DOWN and at_ms - node.state_since_ms <= _JUST_LAPSED_MS:
                just_lapsed.append(node.node_uid)
            if node.state not in ONLINE:
                continue
            expected.append(node.node_uid)
            self._mark_away(node, self._away_since(node, now, 0))
            if node.state is NodeState.READY:
                ready.append(node.node_uid)
        self._startup_grace = StartupGrace(expected, self.terms.lease_ms / 1000 + self._return_s, just_lapsed)
        reason = "the coordinator restarted and is waiting for the node to reconnect"
        parts = [tuple(ready[start : start + AT_ONCE]) for start in range(0, len(ready), AT_ONCE)]
        return [SuspectNodes(at_ms=at_ms, actor=ACTOR, nodes=part, reason=reason) for part in parts], expected

    def lease(
        self, node: NodeRecord, change: str, age_ms: int, now: float, at_ms: int
    ) -> NodeTransition | None:
        """Record a lease change of the engine.

        Args:
            node: The stored record of the node.
            change: ``joined``, ``suspect``, ``lost`` or ``back``.
            age_ms: Milliseconds since its last heartbeat.
            now: Seconds on the boot clock.
            at_ms: Unix milliseconds, for the record.

        Returns:
            The command to apply, or ``None`` when the state stays the same.
        """
        state = STATE_OF.get(change)
        # A removed node is not missing, though its record may not have the removal yet.
        if state is None or node.state is NodeState.REVOKED or node.node_uid in self._removed:
            return None
        self._record_state(node, state, now, self._away_since(node, now, age_ms))
        if node.state is state or not may_follow(node.state, state):
            return None
        return _transition(node, state, self._reason(node, change, age_ms), at_ms)

    def closed(self, node_uid: str, reason: str) -> None:
        """Keep the reason why a member's connection ended, for the transition that follows."""
        self._end_reasons[node_uid] = reason

    def opened(self, node_uid: str) -> None:
        """Drop that reason, because the member is connected again."""
        self._end_reasons.pop(node_uid, None)

    def removed(self, node_uid: str, now: float) -> None:
        """Record that a node left or was removed: it is not missing, but its replicas may run for a while."""
        self._present.discard(node_uid)
        self._mark_back(node_uid)
        self._removed[node_uid] = now

    def drop(self, node_uid: str) -> None:
        """Remove all traces of a node whose record was deleted."""
        self._removed.pop(node_uid, None)
        self._end_reasons.pop(node_uid, None)

    # ---- state

    @property
    def present(self) -> AbstractSet[str]:
        """Return the nodes that hold their lease by the engine; the disk follows a moment later."""
        return self._present

    def last_change(self, node_uid: str, now: float) -> LeaseChange | None:
        """Return the last lease change of a node; ``None`` when there was none, or the node was removed."""
        if node_uid in self._present:
            return LeaseChange("back", 0)
        if node_uid not in self._away:
            return None
        age_ms = max(0, int((now - self._away[node_uid]) * 1000))
        return LeaseChange("lost" if node_uid in self._down else "suspect", age_ms)

    def gone_s(self, now: float) -> Mapping[str, float]:
        """Return for how many seconds each node has been without a lease, or removed."""
        return _SecondsSince(self._down | self._removed, now)

    def suspended(self, now: float) -> Suspension | None:
        """Return why reassignment is suspended (N6), if it is."""
        # The tables have the nodes in the order in which they went away.
        lapsed = next(reversed(self._down.values()), None)
        braked = self._brake.update(now, len(self._present), self._missed.values(), lapsed)
        return braked or self._startup_grace.suspended(now, self._down)

    def _away_since(self, node: NodeRecord, now: float, age_ms: int) -> float:
        """Return the time from which a silent node counts as away (N6): a usual lease before its lapse.

        The brake looks back a minute from a lapse, and would miss nodes that became suspect long before it.
        """
        return now + max(0, self.terms.longest_ms(node) - self.terms.lease_ms - age_ms) / 1000

    def _mark_back(self, node_uid: str) -> None:
        self._away.pop(node_uid, None)
        since = self._missed.pop(node_uid, None)
        if since is not None:
            self._brake.came(since)
        self._down.pop(node_uid, None)
        self._end_reasons.pop(node_uid, None)

    def _mark_away(self, node: NodeRecord, now: float) -> None:
        if node.node_uid in self._away:
            return
        self._away[node.node_uid] = now
        if not node.notice:
            self._missed[node.node_uid] = now
            self._brake.went(now)

    def _record_state(self, node: NodeRecord, state: NodeState, now: float, away_since: float) -> None:
        node_uid = node.node_uid
        if state is NodeState.READY:
            self._mark_back(node_uid)
            self._present.add(node_uid)
            self._startup_grace.record_return(node_uid, now)
            return
        self._present.discard(node_uid)
        self._mark_away(node, away_since)
        if state is NodeState.DOWN:
            self._down.setdefault(node_uid, now)

    def _reason(self, node: NodeRecord, change: str, age_ms: int) -> str:
        age = f"{age_ms / 1000:.0f} s"
        ending = self._end_reasons.get(node.node_uid)
        if change == "suspect":
            return f"the connection was closed ({ending})" if ending else f"no heartbeat for {age}"
        if change == "lost":
            cause = f"the connection was closed ({ending}) and " if ending else ""
            lease_s = self.terms.longest_ms(node) / 1000
            return f"{cause}no heartbeat arrived for {age} (a node counts as down after {lease_s:g} s)"
        if node.state is NodeState.JOINED:
            return "the node connected for the first time"
        return (
            "the node is responding again"
            if node.state is NodeState.SUSPECT
            else f"the node is back after being {node.state}"
        )


def _transition(node: NodeRecord, state: NodeState, reason: str, at_ms: int) -> NodeTransition:
    return NodeTransition(at_ms=at_ms, actor=ACTOR, node_uid=node.node_uid, state=state, reason=reason)


class StartupGrace:
    """Gives members time to return after the coordinator was away.

    Members that lost their coordinator return together, but perhaps late: they look for one at another
    address once a minute or less often (``agent/connection/reconnect.py``). So the time counts from the first
    returned member, not from the coordinator's start. Until it has passed, no replica of a missing member
    starts elsewhere. Before the first member returns no node could run one anyway.

    Args:
        expected: The uids of these members.
        patience_s: Seconds after the first returned member in which all others may return.
        lapsed: Further members to wait for, whose leases lapsed just before the start. They count only if
            they are at least half of the members: a single one has failed by itself.
    """

    def __init__(
        self, expected: Collection[str] = (), patience_s: float = 0.0, lapsed: Collection[str] = ()
    ) -> None:
        self._lapsed = frozenset(lapsed if len(lapsed) >= len(expected) else ())
        self._missing = {*expected, *self._lapsed}
        self._patience_s = patience_s
        self._until = math.inf

    def record_return(self, node_uid: str, now: float) -> None:
        """Record a connected node, expected or new; ``now`` is in seconds on the boot clock."""
        self._missing.discard(node_uid)
        self._until = min(self._until, now + self._patience_s)

    def suspended(self, now: float, down: Collection[str]) -> Suspension | None:
        """Return why the replicas of nodes with a lapsed lease, ``down``, are not placed again yet."""
        if self._missing.isdisjoint(down) and self._missing.isdisjoint(self._lapsed):
            return None
        if now >= self._until:
            self._missing.clear()
            return None
        late_count = len(self._missing.intersection(chain(down, self._lapsed)))
        nodes = "1 node" if late_count == 1 else f"{late_count} nodes"
        reason = (
            f"the coordinator started recently, and is waiting for {nodes} to reconnect while other nodes"
            " are still reconnecting"
        )
        return Suspension(reason, None if self._until == math.inf else self._until - now)
