"""Keeps where each device of each fleet stands, and which ones have to be looked at again. Pure.

``control/fleets/loop.py`` works the standings out, one device at a time. Whatever counts devices reads them
here, so that one device's event costs the same in a fleet of any size.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from typing import NamedTuple

from swarmlet.coordinator.apps.fleet_rules import Mark
from swarmlet.model.fleets import UNDER_WAY, DeviceState


class Standing(NamedTuple):
    """Where one device stands.

    Attributes:
        state: Its state.
        revision: The revision that it has reported last; 0 before the first.
        detail: More about the state, for people. Devices with the same trouble have the same text.
        marks: How it counts for the rollout.
        serving: The services that work on it, and the jobs that are done.
    """

    state: DeviceState
    revision: int = 0
    detail: str = ""
    marks: frozenset[Mark] = frozenset()
    serving: frozenset[str] = frozenset()


class Tally:
    """The standings of the devices of one fleet, by the uids of their nodes, and their sums."""

    def __init__(self, standings: Iterable[tuple[str, Standing]] = ()) -> None:
        self.standings: dict[str, Standing] = {}
        self.by_state = defaultdict[DeviceState, dict[str, None]](dict)
        self.marks, self.serving, self.revisions = Counter[Mark](), Counter[str](), Counter[int]()
        #: The devices that work with the newest revision, by which one that was when they were looked at.
        self.updated = Counter[int]()
        #: The nodes whose standings may be outdated, in the order in which they are looked at.
        self.unseen: dict[str, None] = {}
        #: Whether the verdict on the rollout is being stored.
        self.is_concluding = False
        for node_uid, standing in standings:
            self.put(node_uid, standing)

    @property
    def is_busy(self) -> bool:
        """Whether a device is about to change, or may be."""
        return bool(self.unseen) or self.is_concluding or any(self.by_state[state] for state in UNDER_WAY)

    def put(self, node_uid: str, standing: Standing | None) -> None:
        """Set the standing of a device; without one its node is no device of the fleet."""
        if (before := self.standings.get(node_uid)) == standing:
            return
        if before:
            del self.standings[node_uid], self.by_state[before.state][node_uid]
            self._count(before, -1)
        if standing:
            self.standings[node_uid], self.by_state[standing.state][node_uid] = standing, None
            self._count(standing, 1)

    def _count(self, standing: Standing, step: int) -> None:
        self.marks.update(dict.fromkeys(standing.marks, step))
        self.serving.update(dict.fromkeys(standing.serving, step))
        self.revisions[standing.revision] += step
        self.updated[standing.revision] += step * (Mark.UPDATED in standing.marks)


class Standings:
    """The tallies of all fleets by their apps' ids, and what has changed since they were worked out."""

    def __init__(self) -> None:
        self.tallies = defaultdict[str, Tally](Tally)
        self.touched_nodes, self.touched_fleets = set[str](), set[str]()
        #: Called after each change of those two.
        self.on_touched: Callable[[], None] = lambda: None

    def touch_node(self, node_uid: str) -> None:
        """Note that a node, or something on it, has changed."""
        self.touched_nodes.add(node_uid)
        self.on_touched()

    def touch_fleet(self, app_id: str) -> None:
        """Note that a fleet has changed what its devices should do."""
        self.touched_fleets.add(app_id)
        self.on_touched()

    def is_busy(self, app_id: str) -> bool:
        """Return whether a device of a fleet is about to change, or may be."""
        return app_id in self.touched_fleets or bool(self.touched_nodes) or self.tallies[app_id].is_busy

    def is_due(self, node_uid: str) -> bool:
        """Return whether the standings of a node may be outdated."""
        is_unseen = any(node_uid in tally.unseen for tally in self.tallies.values())
        return is_unseen or node_uid in self.touched_nodes or bool(self.touched_fleets)
