"""Reads for the scheduler how busy all nodes are, at most every other second."""

from __future__ import annotations

from array import array
from uuid import UUID

from swarmlet import _native
from swarmlet.clock import Clock
from swarmlet.coordinator.feasibility.groups import NodeRef
from swarmlet.coordinator.feasibility.loads import UNKNOWN_LOAD, Loads

#: Seconds for which loads are reused: heartbeats come every few seconds, plans may come in bursts.
GOOD_S = 2.0


class LoadSampler:
    """Refreshes the loads for the scheduler."""

    def __init__(self, loads: Loads, engine: _native.Engine, clock: Clock) -> None:
        self._loads = loads
        self._engine = engine
        self._clock = clock
        self._renewed_s = float("-inf")
        self._node_refs: list[NodeRef] = []
        self._uids: dict[str, bytes] = {}
        self._uid_bytes = b""

    def renew(self) -> None:
        """Read the loads from the engine, unless they are newer than :data:`GOOD_S`."""
        now_s = self._clock.boot()
        if now_s - self._renewed_s <= GOOD_S:
            return
        self._renewed_s = now_s
        node_refs = self._loads.node_refs
        if node_refs != self._node_refs:
            self._node_refs = list(node_refs)
            self._uids = {uid: self._uids.get(uid) or UUID(uid).bytes for _, uid in node_refs}
            self._uid_bytes = b"".join(self._uids.values())
        self._loads.renew(array("H", self._engine.loads(self._uid_bytes, UNKNOWN_LOAD)))
