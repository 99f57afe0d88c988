"""Counts the nodes that a leader hears, some seconds before their leases tell it."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable
from itertools import islice
from typing import Final, NamedTuple

from swarmlet.clock import Clock
from swarmlet.coordinator.nodes.members import Members
from swarmlet.coordinator.nodes.node_states import NodeStates
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.address import is_loopback
from swarmlet.model.low_data import LONG_LEASE
from swarmlet.model.membership import PAST
from swarmlet.model.records import NodeRecord

#: Seconds beyond its interval after which a heartbeat is missing.
LATE_S: Final = 1.0
#: Most nodes whose heartbeats are looked at; they stand for all.
_SAMPLE: Final = 200
#: Seconds for which the list of the nodes that count is kept.
_LISTED_S: Final = 5.0


class NodeCounts(NamedTuple):
    """Of the nodes that count: those with a recent heartbeat, those with a lease, and all."""

    heard: int
    present: int
    known: int


def devices_among(nodes: Iterable[NodeRecord], coordinator_hosts: Collection[str]) -> frozenset[str]:
    """Return the nodes that are not on a coordinator's machine, or all if there is no such node.

    The others reach the leader whenever their coordinators do, and would outvote the devices of a small site.
    """
    members = [node for node in nodes if node.state not in PAST]
    devices = [node for node in members if node.seen not in coordinator_hosts and not is_loopback(node.seen)]
    return frozenset(node.node_uid for node in devices or members)


class Attendance:
    """The counts of nodes for the watchdog of a group.

    Args:
        cluster: The cluster state.
        states: The leases of nodes.
        members: Their heartbeats.
        interval_s: Seconds between two heartbeats of a node.
        clock: The clock.
    """

    def __init__(
        self, cluster: ClusterState, states: NodeStates, members: Members, interval_s: float, clock: Clock
    ) -> None:
        self._cluster, self._states, self._members, self._clock = cluster, states, members, clock
        #: Seconds in which every connected node sends a heartbeat.
        self.window_s = interval_s + LATE_S
        self._devices: frozenset[str] = frozenset()
        self._listed_s = -math.inf

    def counts(self, coordinator_hosts: Callable[[], Collection[str]]) -> NodeCounts:
        """Return the counts now."""
        if self._clock.boot() - self._listed_s >= _LISTED_S:
            self._devices = devices_among(self._cluster.nodes.values(), coordinator_hosts())
            self._listed_s = self._clock.boot()
        present = self._devices & self._states.present
        sample = list(islice(present, _SAMPLE))
        # A node in low-data mode is silent for longer than the window, and counts until it is suspect.
        heard = sum(
            age_ms < self.window_s * 1000 or LONG_LEASE in self._cluster.nodes[node_uid].labels
            for node_uid, (age_ms, _) in self._members.heartbeats(sample).items()
        )
        return NodeCounts(heard * len(present) // max(len(sample), 1), len(present), len(self._devices))
