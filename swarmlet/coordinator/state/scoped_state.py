"""Limits the cluster state to the part that a user of one label's nodes may see. Pure.

A section is a cluster state of its own that never holds anything else, so a reader cannot learn about the
rest. Texts of nodes and the scheduler about other workloads are removed from its records.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from collections.abc import Set as AbstractSet
from itertools import chain
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.feasibility.facts import Usage
from swarmlet.coordinator.feasibility.groups import Groups
from swarmlet.coordinator.feasibility.user_scopes import has_node, has_workload
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import ELSEWHERE
from swarmlet.coordinator.state.volume_locations import Homes
from swarmlet.coordinator.store.results import Result
from swarmlet.model.devices import Lent
from swarmlet.model.membership import PAST
from swarmlet.model.records import AssignmentRecord, InstanceId, NodeRecord, VersionRecord, WorkloadRecord
from swarmlet.model.rollout import Obstacle
from swarmlet.model.volumes import Kept, Key
from swarmlet.model.workload import WorkloadSpec

#: Reason of each waiting workload, until an explanation is requested.
_GENERIC_REASON: Final = "not assigned to a node yet"
#: Replaces the reason of an update that waits.
_GENERIC_WHY: Final = {
    Obstacle.IMAGE: "a node is pulling the image",
    Obstacle.TROUBLE: "a node cannot run the workload at the moment",
    Obstacle.NO_FIT: "no node can run the workload",
    Obstacle.AWAY: "replicas are on nodes that are down",
}
#: The part of an update's reason that names the node of a failed replica.
_PLACE: Final = re.compile(r"(replica \d+) on (\S+):")


class _WholeHomes(Homes):
    """The volumes in the whole cluster; callers pass the name of one workload."""

    def __init__(self, whole: Homes) -> None:
        super().__init__()
        self._whole = whole

    def last_used(self, workload: str, replica: int) -> dict[str, int]:
        return self._whole.last_used(workload, replica)

    def copies(self, key: Key) -> Mapping[str, Kept]:
        return self._whole.copies(key)

    def lost(self) -> Mapping[str, AbstractSet[Key]]:
        return self._whole.lost()

    def ids_of(self, workload: str) -> frozenset[str]:
        return self._whole.ids_of(workload)


class Section(ClusterState):
    """The nodes with a label, the workloads that require it, and the fleets on those nodes.

    Args:
        whole: The whole cluster state.
        scope: The label, as ``KEY=VALUE``.
    """

    def __init__(self, whole: ClusterState, scope: str) -> None:
        self._whole = whole
        self._scope = scope
        self._reload()

    @property
    def whole(self) -> ClusterState:
        """The state of the whole cluster."""
        return self._whole

    def may_show(self, spec: WorkloadSpec) -> bool:
        """Return whether a specification requires the section's label."""
        return has_workload(self._scope, spec)

    def why_held(self, record: AssignmentRecord) -> str:
        """Return why an assignment must not start yet, as the whole cluster does."""
        return self._whole.why_held(record)

    def _reload(self) -> None:
        """Load everything that belongs to the section."""
        whole = self._whole
        super().__init__(whole.cluster)
        self._homes = _WholeHomes(whole.homes)
        # Shared, because they are read only by uids of nodes in the section.
        self.health, self.ailments, self.agents = whole.health, whole.ailments, whole.agents
        self.listening, self.closed_ports = whole.listening, whole.closed_ports
        self._seen_changes = -1
        for node in whole.nodes.values():
            if has_node(self._scope, node):
                self.put_node(self._shown_node(node))
        self._devices_seen = self._list_devices()
        on_devices = (key for one in self._devices_seen for key in whole.names.of_instance(one))
        for workload in (*whole.listed.values(), *map(whole.workloads.__getitem__, sorted(on_devices))):
            if self._has_workload(workload):
                self._add_workload(workload)

    def _list_devices(self) -> set[InstanceId]:
        """Return the instances that fleets have on the section's nodes."""
        return {key for uid in self.nodes for key in self.apps.list_on_node(uid).values()}

    def follow(self, result: Result) -> None:
        """Apply the changes of a command, after the whole cluster state has applied them."""
        whole = self._whole
        nodes = [whole.nodes[uid] for uid in result.nodes if uid in whole.nodes]
        workloads = [whole.workloads[item_id] for item_id in result.workloads if item_id in whole.workloads]
        if any(map(self._is_moved, nodes)) or any(
            item.workload_id in self.workloads and not self._has_workload(item) for item in workloads
        ):
            self._reload()
            return
        for node in nodes:
            if has_node(self._scope, node):
                self.put_node(self._shown_node(node))
        if (result.instances or nodes) and self.apps.fleets and self._list_devices() != self._devices_seen:
            self._reload()
            return
        for workload in workloads:
            if self._has_workload(workload):
                self._add_workload(workload)
        self._add_assignments(
            whole.assignments[item_id] for item_id in result.assignments if item_id in whole.assignments
        )
        for item_id in result.gone_assignments:
            self.drop_assignment(item_id)
        for item_id in result.gone_workloads:
            self.drop_workload(item_id)
        for item_id in result.gone_nodes:
            self.drop_node(item_id)

    def _is_moved(self, node: NodeRecord) -> bool:
        """Return whether a node left the section, or joined it with replicas of its workloads."""
        if not has_node(self._scope, node):
            return node.node_uid in self.nodes
        records = chain(self._whole.live_on(node.node_uid), self._whole.ended_on(node.node_uid))
        return node.node_uid not in self.nodes and any(
            record.workload_id in self.workloads for record in records
        )

    def _has_workload(self, workload: WorkloadRecord) -> bool:
        """Return whether a workload belongs to the section, also in a version that waits for its window."""
        if workload.is_pattern:
            instance = self.apps.instances.get(workload.instance)
            return instance is not None and any(
                instance.app_id in self.apps.list_on_node(uid) for uid in self.nodes
            )
        if workload.is_on_device:
            return workload.instance in self._devices_seen
        following = self._whole.next_version(workload.workload_id)
        specs = [workload.spec] if following is None else [workload.spec, following.spec]
        return all(has_workload(self._scope, spec) for spec in specs)

    def _add_workload(self, workload: WorkloadRecord) -> None:
        is_new = workload.workload_id not in self.workloads
        self.put_workload(self._shown_workload(workload))
        if is_new:
            records = self._whole.of_workload(workload.workload_id)
            self._add_assignments(sorted(records, key=lambda record: record.state_since_ms))

    def _add_assignments(self, records: Iterable[AssignmentRecord]) -> None:
        for record in records:
            if record.workload_id in self.workloads:
                is_here = record.node_uid in self.nodes
                self.put_assignment(record if is_here else replace(record, node_uid=ELSEWHERE, reason=""))

    # ---- records without texts about others

    @staticmethod
    def _shown_node(node: NodeRecord) -> NodeRecord:
        profile = replace(node.profile, volumes=UNSET)
        if node.state in PAST:
            return replace(node, profile=profile, jti="", replaced_by=None, state_reason="it was removed")
        return replace(node, profile=profile, jti="")

    def _shown_workload(self, workload: WorkloadRecord) -> WorkloadRecord:
        rollout = workload.rollout
        if rollout.why:
            rollout = replace(rollout, why=_GENERIC_WHY[rollout.obstacle or Obstacle.NO_FIT])
        if rollout.reason or rollout.stuck:
            reason, stuck = self._without_place(rollout.reason), self._without_place(rollout.stuck)
            rollout = replace(rollout, reason=reason, stuck=stuck)
        return replace(
            workload, rollout=rollout, pending_reason=_GENERIC_REASON if workload.pending_reason else ""
        )

    def _without_place(self, text: str) -> str:
        return _PLACE.sub(lambda match: match[0] if self.has_member(match[2]) else f"{match[1]}:", text)

    def has_member(self, name: str) -> bool:
        """Return whether a member of the section has a name."""
        following = self.roster.uids((name, -1, ""), 1)
        return bool(following) and self.nodes[following[0]].name == name

    # ---- values of the whole cluster state

    @property
    def groups(self) -> Groups:
        """Return the section's members in groups, whose usage includes workloads outside the section."""
        groups = self._whole.groups
        if self._seen_changes != groups.changes:
            self._seen_changes, self._groups = groups.changes, Groups()
            for uid in self.nodes:
                if (entry := groups.find(uid)) is not None:
                    self._groups.put(entry[0], entry[1].facts, entry[1].usage)
        return self._groups

    def usage(self, node_uid: str) -> Usage:
        """Return the total demand of all live assignments on a node, also of those outside the section."""
        return self._whole.usage(node_uid)

    def devices(self, node_uid: str) -> tuple[Lent, ...]:
        """Return the devices that a node lends, by its last report."""
        return self._whole.devices(node_uid)

    def version(self, workload_id: str, number: int | None = None) -> VersionRecord:
        """Return a version of a workload."""
        return self._whole.version(workload_id, number)

    def next_version(self, workload_id: str) -> VersionRecord | None:
        """Return the version that waits to begin."""
        return self._whole.next_version(workload_id)

    def whole_spec(self, workload_id: str, version: int | None = None) -> WorkloadSpec:
        """Return a workload's specification with its environment."""
        return self._whole.whole_spec(workload_id, version)
