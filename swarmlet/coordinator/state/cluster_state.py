"""The nodes, workloads and assignments in the coordinator's memory, indexed for decisions.

The state is loaded from the store's snapshot and follows every command's result; it is never ahead of the
disk. It also marks changes for the scheduler, so that the cost of a plan depends on the changes, not on the
size of the cluster. Marked are workloads that changed themselves or with their nodes, and nodes that may now
run a waiting workload. This module makes no decisions, and has no side effects.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.apps.adoption import Past, adopt_names, adopt_target
from swarmlet.coordinator.apps.records import Instance
from swarmlet.coordinator.apps.registry import Registry
from swarmlet.coordinator.feasibility.conditions import Conditions
from swarmlet.coordinator.feasibility.facts import Usage, facts_of
from swarmlet.coordinator.feasibility.groups import Groups, NodeRef
from swarmlet.coordinator.feasibility.loads import Loads
from swarmlet.coordinator.feasibility.pending import Waiting
from swarmlet.coordinator.sealing.environment import whole_spec
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.state.names import WorkloadNames
from swarmlet.coordinator.state.people import People
from swarmlet.coordinator.state.replicas import (
    ENDED_ITSELF,
    Replicas,
    is_live,
    is_same_home,
    lacks_command,
    lacks_volume,
    may_seek_command,
)
from swarmlet.coordinator.state.roster import Roster
from swarmlet.coordinator.state.standings import Standings
from swarmlet.coordinator.state.volume_locations import Homes, volumes_of
from swarmlet.coordinator.store.results import ChangedRecords, Result
from swarmlet.link.messages import Fallback
from swarmlet.model.agent_facts import UNKNOWN_AGENT, Agent, find_permissions
from swarmlet.model.devices import Lent, plain
from swarmlet.model.health import Health
from swarmlet.model.membership import PAST
from swarmlet.model.people import PrincipalRecord
from swarmlet.model.records import (
    AssignmentRecord,
    ClusterRecord,
    InstanceId,
    NodeRecord,
    VersionRecord,
    WorkloadRecord,
)
from swarmlet.model.rollout import Phase
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import (
    NO_PORTS,
    OnPartition,
    Resources,
    WorkloadSpec,
    content_of,
    for_node,
    own_ports,
)

_NONE = Usage()
_NO_RESOURCES = Resources()
#: States that a healthy replica may change to without a plan: it runs, or ended by itself.
_EXPECTED = frozenset(set(AssignmentState) - {AssignmentState.STOPPED, AssignmentState.LOST})
#: Most ended assignments kept for each node, newest last.
_ENDED_MOST = 64

#: A backup in a host folder: the uid of its node, the folder, its app, and the Unix second when it was made.
BackupKey = tuple[str, str, str, int]


class ClosedPorts(NamedTuple):
    """The closed ports of a replica; the ``missed`` ones have refused a visitor, or hold up an update."""

    numbers: tuple[int, ...] = ()
    missed: tuple[int, ...] = ()

    @staticmethod
    def key_of(workload_id: str) -> str:
        """Return the key of the symptom of a workload with missed ports."""
        return f"ports:{workload_id}"


class ClusterState:
    """Nodes, workloads and assignments, with the indexes that decisions need.

    Args:
        cluster: The record of the cluster.
        keys: Unseal the environments of workloads, which records hold sealed; needed once there is one.
    """

    def __init__(
        self,
        cluster: ClusterRecord,
        keys: DataKeys | None = None,
        is_here: Callable[[str, str], bool] = lambda _boot, _seen: False,
    ) -> None:
        self.cluster = cluster
        self._is_here = is_here
        self._keys = keys
        self._unsealed_specs: dict[tuple[str, int], WorkloadSpec] = {}
        self._node_specs: dict[tuple[str, int], tuple[WorkloadSpec, frozenset[str]]] = {}
        #: Versions of workloads other than the current one, by workload and version.
        self._versions: dict[str, dict[int, VersionRecord]] = {}
        #: Workloads whose replicas are being exchanged or moved.
        self.rolling: set[str] = set()
        #: Those of them whose updates wait.
        self.obstructed: set[str] = set()
        #: Workloads in daemon mode.
        self.daemons: set[str] = set()
        #: Workloads of which nothing is placed while their volumes are copied, each with the reason.
        self.holds: dict[str, str] = {}
        #: The reason why no singleton starts yet (``nodes/singleton_hold.py``), or an empty text.
        self.singleton_hold = ""
        #: Returns whether the disk of the deciding coordinator is full.
        self.is_disk_full: Callable[[], bool] = lambda: False
        self.nodes: dict[str, NodeRecord] = {}
        self.workloads: dict[str, WorkloadRecord] = {}
        self._listed: dict[str, WorkloadRecord] = {}
        self.assignments: dict[str, AssignmentRecord] = {}
        self.health: dict[str, Health] = {}
        #: The ailments that nodes report (``model/node_conditions.py``).
        self.ailments: dict[str, tuple[str, ...]] = {}
        #: When each folder, by its node's uid and its name, last got a backup from this coordinator.
        self.backups_written_ms: dict[tuple[str, str], int] = {}
        #: The backups that were found damaged, and those that their folders no longer have.
        self.damaged_backups: set[BackupKey] = set()
        self.missing_backups: set[BackupKey] = set()
        #: Whether each replica that should listen does so; ``None`` until it was tried (``port_checks.py``).
        self.listening: dict[str, bool | None] = {}
        #: The closed ports of the replicas that have others open.
        self.closed_ports: dict[str, ClosedPorts] = {}
        #: Since when each replica lacks a port; 0 if it may have lacked it before this coordinator started.
        self.closed_ms: dict[str, int] = {}
        self._devices: dict[str, tuple[Lent, ...]] = {}
        #: The agent of each node that has said hello since this coordinator became the leader. Only such a
        #: node is ready, so every placement knows its agent.
        self.agents: dict[str, Agent] = {}
        #: Connected nodes whose certificate has expired; they get new replicas again once it is renewed.
        self.overdue: set[str] = set()
        self.generations: dict[str, int] = {}
        self._ended_on: dict[str, dict[str, AssignmentRecord]] = {}
        self._of_workload: dict[str, dict[str, AssignmentRecord]] = {}
        self._replicas: dict[str, Replicas] = {}
        self._live_on: dict[str, dict[str, AssignmentRecord]] = {}
        self._usage: dict[str, Usage] = {}
        #: Members by name.
        self.roster = Roster()
        self.people = People()
        self._groups = Groups()
        #: Members that changed since they were last grouped; a joining node changes five times at once.
        self._ungrouped: set[str] = set()
        self.loads = Loads()
        self.conditions = Conditions(self.nodes)
        self._homes, self._names = Homes(), WorkloadNames()
        self.standings = Standings()
        #: The switches that nodes have taken back, by their last reports.
        self.fallbacks: dict[str, tuple[Fallback, ...]] = {}
        self._apps = Registry()
        #: Instances whose workloads have changed since their records were worked out.
        self._unadopted: set[InstanceId] = set()
        #: Workloads with a waiting replica.
        self.waiting = Waiting()
        self._dirty_workloads: set[str] = set()
        self._changed_nodes: set[str] = set()

    @property
    def place(self) -> str:
        """The name of the node whose fleet this state shows; empty for the cluster."""
        return ""

    @property
    def listed(self) -> Mapping[str, WorkloadRecord]:
        """The workloads that names lead to, by id; a fleet's pattern stands for those of its devices."""
        return self._listed

    @property
    def names(self) -> WorkloadNames:
        """The ids of those workloads by their names, and of all workloads by their instances."""
        return self._names

    @property
    def homes(self) -> Homes:
        """The nodes that have the volumes of each workload."""
        return self._homes

    def list_keepers(self) -> Iterable[NodeRecord]:
        """Return the nodes whose volumes can belong to the workloads of this state."""
        return self.nodes.values()

    @property
    def dashboard(self) -> str:
        """The domain of the dashboard; empty if it has none."""
        return self.whole.cluster.dashboard

    @property
    def whole(self) -> ClusterState:
        """The state of the whole cluster, of which this may be a section."""
        return self

    @property
    def apps(self) -> Registry:
        """The apps and instances of the whole cluster.

        Until the store keeps them (``control/app_adoption.py``), they are worked out from the workloads.
        """
        return self.whole._adopt_changed()  # noqa: SLF001 - of this class

    def _adopt_changed(self) -> Registry:
        while self._unadopted:
            if (instance_id := self._unadopted.pop()) in self._apps.instances:
                rows = map(self.workloads.__getitem__, self.names.of_instance(instance_id))
                past = Past(self._find_version, self._has_succeeded, self._has_ended)
                adopt_target(self._apps, instance_id, rows, past)
        return self._apps

    def _find_version(self, workload_id: str, number: int) -> VersionRecord | None:
        return self._versions.get(workload_id, {}).get(number)

    def _has_succeeded(self, row: WorkloadRecord) -> bool:
        records = [*map(self.latest(row.workload_id).get, row.numbers)]
        states = {one and one.version == row.version and one.state for one in records}
        return row.rollout.inherited or states == {AssignmentState.SUCCEEDED}

    def _has_ended(self, row: WorkloadRecord) -> bool:
        return all(
            one and one.state in ENDED_ITSELF for one in map(self.latest(row.workload_id).get, row.numbers)
        )

    def _mark_unadopted(self, workload: WorkloadRecord | None) -> None:
        if workload and self._derives_apps and workload.instance:
            self._unadopted.add(workload.instance)

    @property
    def keeps_apps(self) -> bool:
        """Whether the store has the records of apps, so that commands may change them."""
        return self.whole.cluster.keeps_apps

    @property
    def keys(self) -> DataKeys | None:
        """The keys that seal environments."""
        return self.whole._keys  # noqa: SLF001 - of this class

    def may_show(self, spec: WorkloadSpec) -> bool:  # noqa: ARG002 - a section looks at it
        """Return whether a specification belongs to this state, which may be a section."""
        return True

    @property
    def _derives_apps(self) -> bool:
        return self.whole is self and not self.cluster.keeps_apps

    # ---- updates

    def load_apps(self, registry: Registry) -> None:
        """Take the stored records of all apps, and follow the store from now on."""
        self.cluster, self._apps = replace(self.cluster, keeps_apps=True), registry
        self._unadopted.clear()

    def follow_apps(self, result: Result, records: ChangedRecords) -> None:
        """Store the records of apps that a command has changed, and remove those that it has deleted."""
        for key in result.definitions:
            self._apps.definitions.pop(key, None)
        changed = [*filter(None, map(self._apps.instances.get, result.instances)), *records.instances]
        self._apps.put(records.apps, records.instances, records.definitions)
        for app_id in self._apps.fleets.keys() & result.apps:
            self.standings.touch_fleet(app_id)
        for instance in changed:
            self._touch_instance(instance)
        for instance_id in set(result.instances).difference(one.instance_id for one in records.instances):
            self._apps.drop_instance(instance_id)

    def _touch_instance(self, instance: Instance | None) -> None:
        """Note the change of an instance, if it is that of a device or a pattern."""
        if instance and instance.device:
            self.standings.touch_node(instance.device.node_uid)
        elif instance and instance.app_id in self._apps.fleets:
            self.standings.touch_fleet(instance.app_id)

    def _touch_node(self, node_uid: str) -> None:
        """Note a change of a node that its group and its waiting work may depend on."""
        self._ungrouped.add(node_uid)
        self._changed_nodes.add(node_uid)
        if self._apps.fleets:
            self.standings.touch_node(node_uid)

    def load(
        self,
        nodes: Iterable[NodeRecord],
        workloads: Iterable[WorkloadRecord],
        assignments: Iterable[AssignmentRecord],
        versions: Iterable[VersionRecord] = (),
    ) -> None:
        """Load a whole snapshot, and mark every workload as dirty."""
        for version in versions:
            self.put_version(version)
        for workload in workloads:
            self.put_workload(workload)
        if self._derives_apps:
            self._apps = adopt_names(self.workloads.values())
        for node in nodes:
            self.put_node(node)
        for assignment in sorted(assignments, key=lambda record: record.state_since_ms):
            self.put_assignment(assignment)  # in this order, because only the newest ended ones are kept

    def load_rest(self, generations: Mapping[str, int], people: Iterable[PrincipalRecord]) -> None:
        """Load the remaining parts of a snapshot."""
        self.generations.update(generations)
        self.people.put(people)

    def put_node(self, node: NodeRecord) -> None:
        """Store a node's record. Its workloads become dirty when it leaves, returns or is drained."""
        before = self.nodes.get(node.node_uid)
        if before == node:
            return
        self.nodes[node.node_uid] = node
        self.roster.put(before, node)
        if before is not None and before.name != node.name:
            self.loads.drop(NodeRef(before.name, node.node_uid))
        if node.state not in PAST:
            self.loads.put(NodeRef(node.name, node.node_uid))
        self.conditions.changed(before, node)
        names = self.homes.put_node(before, node)
        if before is not None and _standing(before) != _standing(node):
            names.update(volume.workload for volume in volumes_of(node))
        self.mark_dirty(self._waiting_for_volumes(names))
        if not is_same_home(before, node):
            for record in self.live_on(node.node_uid):
                self.replicas(record.workload_id).put(record, node)
                self._dirty_workloads.add(record.workload_id)
        elif self.rolling and before is not None and before.state is not node.state:
            self.mark_dirty(self.rolling & {record.workload_id for record in self.live_on(node.node_uid)})
        self._touch_node(node.node_uid)
        if before and before.state in PAST and before.profile.volumes != node.profile.volumes:
            for app_id in self._apps.fleets:  # the device in its place may have waited for those
                self.standings.touch_fleet(app_id)

    def _waiting_for_volumes(self, names: Iterable[str]) -> Iterator[str]:
        """Yield the workloads with these names and the rest of their applications, if they may wait."""
        for name in names:
            own_ids = set(self.names.named(name))
            instances = {self.workloads[workload_id].instance for workload_id in own_ids}
            for workload_id in own_ids.union(*map(self.names.of_instance, instances)):
                if workload_id in self.waiting or name in self.homes.lost():
                    yield workload_id

    def put_health(self, node_uid: str, health: Health) -> None:
        """Store the health that a node reports."""
        if self.health.get(node_uid, Health.OK) is health:
            return
        self.health[node_uid] = health
        self._touch_node(node_uid)

    def put_ailments(self, node_uid: str, ailments: tuple[str, ...]) -> None:
        """Store the ailments that a node reports; its health decides whether it gets new replicas."""
        if self.ailments.get(node_uid, ()) != ailments:
            self.ailments[node_uid] = ailments
            self._ungrouped.add(node_uid)

    def put_devices(self, node_uid: str, devices: tuple[Lent, ...]) -> None:
        """Store the devices that a node lends now; workloads may wait for them."""
        devices = plain(devices)
        if self.devices(node_uid) != devices:
            self._devices[node_uid] = devices
            self._touch_node(node_uid)

    def devices(self, node_uid: str) -> tuple[Lent, ...]:
        """Return the devices that a node lends, by its last report."""
        reported, node = self._devices.get(node_uid), self.nodes.get(node_uid)
        return plain(node.profile.devices) if reported is None and node is not None else reported or ()

    def with_reported_devices(self, node: NodeRecord) -> NodeRecord:
        """Return a node's record with the devices of its last report, which is not on disk."""
        lent = self.devices(node.node_uid)
        if node.profile.devices == lent:
            return node
        return replace(node, profile=replace(node.profile, devices=lent))

    def put_overdue(self, node_uid: str, *, overdue: bool) -> None:
        """Store whether a node's certificate has expired."""
        if overdue == (node_uid in self.overdue):
            return
        (self.overdue.add if overdue else self.overdue.discard)(node_uid)
        self._touch_node(node_uid)

    def has_said_hello(self, node_uid: str) -> bool:
        """Return whether a node has connected since this coordinator became the leader."""
        return node_uid in self.agents

    def agent_of(self, node_uid: str) -> Agent:
        """Return what is known of a node's agent."""
        return self.agents.get(node_uid, UNKNOWN_AGENT)

    def put_agent(self, node_uid: str, agent: Agent) -> None:
        """Store what the agent of a node has said of itself."""
        if self.agents.get(node_uid) == agent:
            return
        self.agents[node_uid] = agent
        self._touch_node(node_uid)

    def put_fallbacks(self, node_uid: str, fallbacks: tuple[Fallback, ...]) -> None:
        """Store the switches that a node has taken back; it has at most one for each of its fleets."""
        if self.fallbacks.pop(node_uid, ()) or fallbacks:
            self.standings.touch_node(node_uid)
        if fallbacks := fallbacks[: len(self._apps.list_on_node(node_uid))]:
            self.fallbacks[node_uid] = fallbacks

    @property
    def groups(self) -> Groups:
        """Return the members, grouped by the facts and usage that filters and scores need."""
        while self._ungrouped:
            self._update_group(self._ungrouped.pop())
        return self._groups

    def _update_group(self, node_uid: str) -> None:
        """Move a node to the group of its current facts and usage."""
        node = self.nodes.get(node_uid)
        if node is None or node.state in PAST:
            self._groups.drop(node_uid)
            return
        health, agent = self.health.get(node_uid, Health.OK), self.agent_of(node_uid)
        ailments = self.ailments.get(node_uid, ())
        overdue, lent = node_uid in self.overdue, self.devices(node_uid)
        shares_ports = self._is_here(node.boot_id, node.seen)
        facts = facts_of(
            node, health, agent, overdue=overdue, ailments=ailments, lent=lent, here=shares_ports
        )
        self._groups.put(NodeRef(node.name, node_uid), facts, self.usage(node_uid))

    def put_version(self, version: VersionRecord) -> None:
        """Store a version of a workload other than the current one."""
        versions = self._versions.setdefault(version.workload_id, {})
        if versions.get(version.version) != version:
            versions[version.version] = version
            self._unsealed_specs.pop((version.workload_id, version.version), None)

    def put_workload(self, workload: WorkloadRecord) -> None:
        """Store a workload's record; it becomes dirty, unless only its reason for waiting changed."""
        before = self.workloads.get(workload.workload_id)
        if before is not None and self.version(workload.workload_id, workload.version).spec != workload.spec:
            self._unsealed_specs.pop((workload.workload_id, workload.version), None)
            self._node_specs.pop((workload.workload_id, workload.version), None)  # a retry renews secrets
        self.workloads[workload.workload_id] = workload
        if before is not None and before.version != workload.version:
            self._versions.setdefault(workload.workload_id, {})[before.version] = VersionRecord(
                workload.workload_id, before.version, before.spec, before.env
            )
        if workload.workload_id not in self._replicas:
            self._replicas[workload.workload_id] = Replicas(workload.numbers, workload.version)
        self.replicas(workload.workload_id).want(workload.numbers, workload.version)
        if workload.fleet_role:
            self._touch_instance(self._apps.instances.get(workload.instance))
        if workload.is_on_device:
            self.names.put_unnamed(workload)
            return
        self._listed[workload.workload_id] = workload
        self.homes.put_workload(workload)
        self._mark_unadopted(workload)
        if before is None:
            self._index_new(workload)
        if not workload.is_pattern:
            self._mark_for_scheduler(before, workload)

    def _mark_for_scheduler(self, before: WorkloadRecord | None, workload: WorkloadRecord) -> None:
        _set_membership(self.rolling, workload.workload_id, on=workload.changing and not workload.stopping)
        is_obstructed = workload.workload_id in self.rolling and workload.rollout.obstacle is not None
        _set_membership(self.obstructed, workload.workload_id, on=is_obstructed)
        if before is not None and before.rollout.reserved != workload.rollout.reserved:
            self._changed_nodes.update(before.rollout.reserved.values())  # their room may be free again
        is_daemon = workload.spec.mode is Mode.DAEMON and not workload.stopping
        _set_membership(self.daemons, workload.workload_id, on=is_daemon)
        if before is not None and before.spec != workload.spec:
            self.waiting.drop(workload.workload_id)  # its demand may have changed
        if workload.pending_reason and not workload.stopping:
            self.waiting.put(workload)
        else:
            self.waiting.drop(workload.workload_id)
        if before is None or _scheduler_input(before) != _scheduler_input(workload):
            self._dirty_workloads.add(workload.workload_id)
        elif workload.spec.together and bool(before.pending_reason) != bool(workload.pending_reason):
            self._dirty_workloads.add(workload.workload_id)  # its sidecars say whether they wait for it

    def _index_new(self, workload: WorkloadRecord) -> None:
        self.names.put(workload)
        if workload.instance and self._derives_apps:
            self._apps.enter(workload.instance, workload.workload_id, workload.spec)

    def put_assignment(self, record: AssignmentRecord) -> None:
        """Store an assignment's record.

        Its workload becomes dirty, unless the replica only continues or ended by itself. Its node is marked
        as changed when the end of the replica made room.
        """
        before = self.assignments.get(record.assignment_id)
        if before == record:
            return
        self.assignments[record.assignment_id] = record
        self._of_workload.setdefault(record.workload_id, {})[record.assignment_id] = record
        self.replicas(record.workload_id).put(record, self.nodes.get(record.node_uid))
        was_live = before is not None and is_live(before)
        if is_live(record):
            self._live_on.setdefault(record.node_uid, {})[record.assignment_id] = record
        else:
            self._remember_ended(record)
        if was_live != is_live(record):
            self._update_usage(record)
        workload = self.workloads.get(record.workload_id)
        if self._apps.list_on_node(record.node_uid):  # its own, or one that makes room
            self.standings.touch_node(record.node_uid)
        if workload and workload.is_on_device:
            return
        continues = before is not None and was_live and before.stop == record.stop
        needs_plan = record.workload_id in self.waiting or record.workload_id in self.rolling
        # A replica that was allowed to finish on a drained node may have ended.
        needs_plan = needs_plan or self._is_on_draining_node(record) or lacks_volume(record)
        needs_plan = needs_plan or self._may_hold_up_update(record)
        self._mark_unadopted(workload if record.state is AssignmentState.SUCCEEDED else None)
        if was_live and lacks_command(record) and workload is not None and may_seek_command(workload):
            self.replicas(record.workload_id).seeking.add(record.assignment_id)
            needs_plan = True
        if not continues or record.state not in _EXPECTED or needs_plan or self._has_next_version(record):
            self._dirty_workloads.add(record.workload_id)

    def _has_next_version(self, record: AssignmentRecord) -> bool:
        """Return whether a replica has the version that waits for its next window, and can still fail it."""
        workload = self.workloads.get(record.workload_id)
        return workload is not None and workload.rollout.next == record.version

    def _may_hold_up_update(self, record: AssignmentRecord) -> bool:
        """Return whether other workloads may wait for a replica, or go back if it fails."""
        workload = self.workloads.get(record.workload_id)
        if record.workload_id in self.daemons and any(self.workloads[key].spec.after for key in self.rolling):
            return True
        if workload is None or not workload.may_be_rolled_back:
            return False
        return bool(self.rolling and workload.spec.together) or record.restarts > 0 or not is_live(record)

    def _is_on_draining_node(self, record: AssignmentRecord) -> bool:
        node = self.nodes.get(record.node_uid)
        return node is not None and node.is_draining

    def _update_usage(self, record: AssignmentRecord) -> None:
        """Update a node's usage after an assignment began or ended."""
        node_uid = record.node_uid
        workload = self.workloads.get(record.workload_id)
        spec = self.version(record.workload_id, record.version).spec if workload else None
        resources = spec.resources if spec else _NO_RESOURCES
        ports = own_ports(spec) if spec else NO_PORTS
        usage, live = self.usage(node_uid), self._live_on.get(node_uid, {})
        self.replicas(record.workload_id).count(node_uid, +1 if is_live(record) else -1)
        if is_live(record):
            self._usage[node_uid] = usage.plus(resources, ports)
        else:
            live.pop(record.assignment_id, None)
            self._usage[node_uid] = usage.minus(resources, ports) if live else _NONE
            self._changed_nodes.add(node_uid)
        entry = self._groups.find(node_uid)
        if entry is not None and node_uid not in self._ungrouped:
            node_ref, group = entry
            self._groups.put(node_ref, group.facts, self._usage[node_uid])

    def _remember_ended(self, record: AssignmentRecord) -> None:
        ended = self._ended_on.setdefault(record.node_uid, {})
        ended[record.assignment_id] = record
        while len(ended) > _ENDED_MOST:
            del ended[next(iter(ended))]

    def drop_assignment(self, assignment_id: str) -> None:
        """Remove an assignment that ended."""
        record = self.assignments.pop(assignment_id, None)
        if record is not None:
            self._of_workload.get(record.workload_id, {}).pop(assignment_id, None)
            self._ended_on.get(record.node_uid, {}).pop(assignment_id, None)
            self.replicas(record.workload_id).drop(record)

    def drop_workload(self, workload_id: str) -> None:
        """Remove a workload that ended; its assignments are removed before."""
        workload = self.workloads.pop(workload_id, None)
        if workload is not None and workload.is_on_device:
            self.names.drop_unnamed(workload)
        elif workload is not None:
            del self._listed[workload_id]
            self.homes.drop_workload(workload)
            self.names.drop(workload)
        if workload is not None and self._derives_apps:
            self._apps.forget(workload)
            self._mark_unadopted(workload)
        for version in (*self._versions.pop(workload_id, {}), 0 if workload is None else workload.version):
            self._unsealed_specs.pop((workload_id, version), None)
            self._node_specs.pop((workload_id, version), None)
        self.rolling.discard(workload_id)
        self.obstructed.discard(workload_id)
        self.daemons.discard(workload_id)
        self._of_workload.pop(workload_id, None)
        self._replicas.pop(workload_id, None)
        self.waiting.drop(workload_id)
        self._dirty_workloads.discard(workload_id)

    def drop_node(self, node_uid: str) -> None:
        """Remove all traces of a removed node; its assignments are removed before."""
        node = self.nodes.pop(node_uid, None)
        if node is not None:
            self.loads.drop(NodeRef(node.name, node_uid))
        self._groups.drop(node_uid)
        self.conditions.drop(node_uid)
        reported = (self.health, self.ailments, self._devices, self.agents, self.fallbacks)
        for table in (*reported, self.generations, self._ended_on, self._live_on, self._usage):
            table.pop(node_uid, None)
        for marked in (self.overdue, self._ungrouped, self._changed_nodes):
            marked.discard(node_uid)

    def put_generation(self, node_uid: str, generation: int) -> None:
        """Store the generation of a node's assignments; an older one changes nothing."""
        self.generations[node_uid] = max(generation, self.generations.get(node_uid, 0))

    def mark_dirty(self, workload_ids: Iterable[str]) -> None:
        """Mark workloads as dirty: the next plan covers them, or the loop of their fleet does."""
        for workload_id in workload_ids:
            if (row := self.workloads.get(workload_id)) and row.is_on_device:
                self._touch_instance(self._apps.instances.get(row.instance))
            else:
                self._dirty_workloads.add(workload_id)

    def mark_pending_dirty(self) -> None:
        """Mark every waiting workload as dirty."""
        self._dirty_workloads.update(self.waiting)

    def take_dirty_workloads(self) -> frozenset[str]:
        """Return the dirty workloads, and clear their marks."""
        dirty = frozenset(self._dirty_workloads)
        self._dirty_workloads.clear()
        return dirty

    def take_changed_nodes(self) -> frozenset[str]:
        """Return the changed nodes, and clear their marks."""
        changed = frozenset(self._changed_nodes)
        self._changed_nodes.clear()
        return changed

    # ---- queries

    def awaits_nodes(self) -> bool:
        """Return whether a change of a node may give the scheduler something to place."""
        return any(self.waiting) or bool(self.daemons or self.obstructed)

    def live_on(self, node_uid: str) -> Iterator[AssignmentRecord]:
        """Yield the assignments on a node that have not ended."""
        return iter(self._live_on.get(node_uid, {}).values())

    def why_held(self, record: AssignmentRecord) -> str:
        """Return why an assignment must not start yet, if it is a singleton; otherwise an empty text."""
        if not self.singleton_hold or record.stop or not is_live(record):
            return ""
        spec = self.version(record.workload_id, record.version).spec
        return self.singleton_hold if spec.on_partition is OnPartition.STOP else ""

    def ended_on(self, node_uid: str) -> Iterator[AssignmentRecord]:
        """Yield the assignments that ended recently on a node."""
        return iter(self._ended_on.get(node_uid, {}).values())

    def usage(self, node_uid: str) -> Usage:
        """Return the total demand of the live assignments on a node."""
        return self._usage.get(node_uid, _NONE)

    def called(self, item_id: str) -> str:
        """Return the name of the workload or node with an id; an empty text when there is none."""
        if workload := self.workloads.get(item_id):
            return workload.spec.full_name
        return self.nodes[item_id].name if item_id in self.nodes else ""

    def version(self, workload_id: str, number: int | None = None) -> VersionRecord:
        """Return a version of a workload; the current one if ``number`` is missing or unknown."""
        workload = self.workloads[workload_id]
        current = VersionRecord(workload_id, workload.version, workload.spec, workload.env)
        if number is None or number == workload.version:
            return current
        return self._versions.get(workload_id, {}).get(number, current)

    def next_version(self, workload_id: str) -> VersionRecord | None:
        """Return the version that waits to begin; ``None`` also while another exchange runs."""
        rollout = self.workloads[workload_id].rollout
        if rollout.next is None or rollout.phase not in {Phase.SETTLED, Phase.PAUSED}:
            return None
        return self._versions.get(workload_id, {}).get(rollout.next)

    def list_specs(self) -> tuple[WorkloadSpec, ...]:
        """Return all kept versions of workloads, and the services of all revisions."""
        current = (workload.spec for workload in self.workloads.values())
        kept = (version.spec for versions in self._versions.values() for version in versions.values())
        defined = (definition.record.spec for definition in self.apps.definitions.values())
        return *current, *kept, *defined

    def content(self) -> frozenset[str]:
        """Return the digests of all files that a kept version of a workload or a revision uses."""
        return frozenset().union(*map(content_of, self.list_specs()))

    def unseal(self, record: VersionRecord | WorkloadRecord) -> WorkloadSpec:
        """Return the specification in a record with its environment; its workload need not exist."""
        return whole_spec(self.keys, record) if self.keys else record.spec

    def whole_spec(self, workload_id: str, version: int | None = None) -> WorkloadSpec:
        """Return a workload's specification with its environment, for its nodes and administrators."""
        record = self.version(workload_id, version)
        if record.env is None or self._keys is None:
            return record.spec
        key = workload_id, record.version
        if key not in self._unsealed_specs:
            self._unsealed_specs[key] = whole_spec(self._keys, record)
        return self._unsealed_specs[key]

    def sent_spec(self, record: AssignmentRecord) -> WorkloadSpec:
        """Return the specification that a node gets for an assignment."""
        return self.sent_spec_and_permissions(record)[0]

    def sent_spec_and_permissions(self, record: AssignmentRecord) -> tuple[WorkloadSpec, frozenset[str]]:
        """Return the specification that a node gets for an assignment, and the permissions that it needs."""
        key = record.workload_id, record.version
        if key not in self._node_specs:
            spec = for_node(self.whole_spec(*key))
            self._node_specs[key] = spec, find_permissions(spec)
        return self._node_specs[key]

    def of_workload(self, workload_id: str) -> list[AssignmentRecord]:
        """Return every assignment of a workload by replica, newest epoch first."""
        records = self._of_workload.get(workload_id, {}).values()
        return sorted(records, key=lambda record: (record.replica, -record.epoch))

    def latest(self, workload_id: str) -> Mapping[int, AssignmentRecord]:
        """Return the assignment with the highest epoch of each replica that ever had one."""
        return self.replicas(workload_id).latest

    def replicas(self, workload_id: str) -> Replicas:
        """Return the replicas of a workload."""
        replicas = self._replicas.get(workload_id)
        if replicas is None:
            replicas = self._replicas[workload_id] = Replicas(())
        return replicas


def _set_membership(marked: set[str], workload_id: str, *, on: bool) -> None:
    (marked.add if on else marked.discard)(workload_id)


def _scheduler_input(workload: WorkloadRecord) -> tuple[object, ...]:
    """Return the parts of a workload's record that the scheduler depends on."""
    return workload.version, workload.rollout, workload.spec, workload.stopping


def _standing(node: NodeRecord) -> tuple[object, ...]:
    """Return the parts of a node for which a replica may wait whose volumes are there."""
    return node.state, node.availability, node.notice
