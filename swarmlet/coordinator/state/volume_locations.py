"""Finds the nodes that have the volumes of a workload, or of an earlier one with the same name. Pure.

Nodes report their volumes (``model/volumes.py``), which are stored in their records. So the volumes of absent
nodes are known too. The assignments show the replicas that were placed since the last report. Lost
volumes, and those of removed nodes, are known apart from these (``lost_volumes.py``).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from collections.abc import Set as AbstractSet

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.model.membership import PAST
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.volumes import Kept, Key


class Homes:
    """The reported volumes by workload and replica."""

    def __init__(self, nodes: Iterable[NodeRecord] = (), workloads: Iterable[WorkloadRecord] = ()) -> None:
        self._reported: defaultdict[tuple[str, int], dict[str, int]] = defaultdict(dict)
        self._numbers: defaultdict[str, set[int]] = defaultdict(set)
        self._named: defaultdict[str, set[str]] = defaultdict(set)
        self._copies: defaultdict[Key, dict[str, Kept]] = defaultdict(dict)
        self._lost: dict[str, set[Key]] = {}
        self._keys: defaultdict[str, set[Key]] = defaultdict(set)
        self._losers: defaultdict[Key, set[str]] = defaultdict(set)
        #: The removed nodes whose records still have volumes.
        self.past_keepers: set[str] = set()
        for node in nodes:
            self.put_node(None, node)
        for workload in workloads:
            self.put_workload(workload)

    def put_node(self, before: NodeRecord | None, node: NodeRecord) -> set[str]:
        """Update the volumes of a node, and return their workloads' names if any has changed.

        ``before`` is the node's previous record.
        """
        old_volumes, new_volumes = (() if before is None else known_on(before)), known_on(node)
        if old_volumes == new_volumes:
            return set()
        (self.past_keepers.add if new_volumes and node.state in PAST else self.past_keepers.discard)(
            node.node_uid
        )
        for volume in old_volumes:
            self._losers[volume.key].discard(node.node_uid)
            self._reported[volume.workload, volume.replica].pop(node.node_uid, None)
            self._copies[volume.key].pop(node.node_uid, None)
        for volume in new_volumes:
            self._copies[volume.key][node.node_uid] = volume
            self._keys[volume.workload].add(volume.key)
            if volume.lost:
                self._losers[volume.key].add(node.node_uid)
            else:
                self._numbers[volume.workload].add(volume.replica)
                by_node = self._reported[volume.workload, volume.replica]
                by_node[node.node_uid] = max(volume.used_ms, by_node.get(node.node_uid, 0))
        for volume in (*old_volumes, *new_volumes):
            self._update_lost(volume.key)
        return {volume.workload for volume in {*old_volumes} ^ {*new_volumes}}

    def _update_lost(self, key: Key) -> None:
        keys = self._lost.pop(key[0], set()) - {key}
        if self._losers[key]:
            keys.add(key)
        if keys:
            self._lost[key[0]] = keys

    def copies(self, key: Key) -> Mapping[str, Kept]:
        """Return the copies of a volume by the uids of their nodes, lost ones too."""
        return self._copies.get(key, {})

    def list_keys(self, workload: str) -> list[Key]:
        """Return the volumes that nodes have under the name of a workload."""
        keys = self._keys.get(workload, ())
        return [key for key in keys if not all(copy.lost for copy in self._copies[key].values())]

    def lost(self) -> Mapping[str, AbstractSet[Key]]:
        """Return the volumes of which any copy is lost, by the names of their workloads."""
        return self._lost

    def put_workload(self, workload: WorkloadRecord) -> None:
        """Add a workload, if it has volumes."""
        if workload.spec.volumes:
            self._named[workload.spec.name].add(workload.workload_id)

    def drop_workload(self, workload: WorkloadRecord) -> None:
        """Remove a workload."""
        if workload.spec.name in self._named:
            self._named[workload.spec.name].discard(workload.workload_id)

    def last_used(self, workload: str, replica: int) -> dict[str, int]:
        """Return the nodes that have volumes of a replica, by uid, with its last start there."""
        return self._reported.get((workload, replica), {})

    def workloads(self) -> frozenset[str]:
        """Return the names of all workloads of which any node has volumes, or has lost some."""
        return frozenset(name for (name, _), nodes in self._reported.items() if nodes).union(self._lost)

    def has_any(self, workload: str) -> bool:
        """Return whether any node has volumes of a workload with this name."""
        return workload in self._lost or any(
            self.last_used(workload, number) for number in self._numbers.get(workload, ())
        )

    def ids_of(self, workload: str) -> frozenset[str]:
        """Return the ids of all workloads with this name that have, or had, volumes."""
        return frozenset(self._named.get(workload, ()))


def volumes_of(node: NodeRecord) -> tuple[Kept, ...]:
    """Return the volumes that a member has, by its last report; none for a removed node."""
    return tuple(volume for volume in known_on(node) if not volume.lost)


def known_on(node: NodeRecord) -> tuple[Kept, ...]:
    """Return the volumes in the record of a node; those of a removed node are lost."""
    volumes = node.profile.volumes
    if volumes is UNSET:
        return ()
    return tuple(replace(volume, lost=True) for volume in volumes) if node.state in PAST else volumes


def precedes(earlier: NodeRecord, node: NodeRecord) -> bool:
    """Return whether a node has taken the place or the name of a removed one."""
    return earlier.state in PAST and (earlier.replaced_by == node.node_uid or earlier.name == node.name)
