"""Shows the cluster as one device of a fleet has it. Pure.

All devices of a fleet have the same names for their workloads and volumes. So the cluster's own indexes by
name leave their workloads out, and the fleet's name leads to its pattern there. In a :class:`DeviceView`
each name means what it means on that device, and code for ordinary apps works on it unchanged.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from swarmlet.coordinator.apps.records import App, Device, Fleet, Instance
from swarmlet.coordinator.apps.registry import DeviceRegistry, Registry
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import WorkloadNames
from swarmlet.coordinator.state.volume_locations import Homes, precedes
from swarmlet.link.messages import Fallback, Switch
from swarmlet.model.records import InstanceId, NodeRecord, WorkloadRecord


class DeviceView(ClusterState):
    """The cluster with the workloads and volumes of one device alone; it follows every change of those."""

    def __init__(self, whole: ClusterState, instance_id: InstanceId) -> None:
        self.cluster_wide: ClusterState = whole.cluster_wide if isinstance(whole, DeviceView) else whole.whole
        self._instance = self.cluster_wide.apps.instances[instance_id]
        self._registry = DeviceRegistry(self.cluster_wide.apps, self._instance)
        self._indexed: tuple[object, WorkloadNames] | None = None
        self._housed: tuple[object, Homes] | None = None

    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> Any:
            """Return the records that are the same for all devices."""
            return getattr(self.cluster_wide, name)

    @property
    def instance(self) -> Instance:
        """The device's instance; its last record if it has left the fleet meanwhile."""
        self._instance = self._registry.instances.get(self._instance.instance_id, self._instance)
        return self._instance

    @property
    def device(self) -> Device:
        """The part of that which ties it to its node."""
        return self.instance.device or Device("")

    @property
    def node(self) -> NodeRecord:
        """The device's node."""
        return self.nodes[self.device.node_uid]

    @property
    def place(self) -> str:
        """The name of that node."""
        return self.called(self.device.node_uid) or "-"

    @property
    def app(self) -> App:
        """The app of which the device has an instance."""
        return self._registry.apps[self._instance.app_id]

    @property
    def fleet(self) -> Fleet:
        """What that app records of its devices."""
        return self._registry.fleets[self._instance.app_id]

    @property
    def fallback(self) -> Fallback | None:
        """The exchange that the device has taken back, until it reports that it has begun another one."""
        return next(
            (one for one in self.fallbacks.get(self.device.node_uid, ()) if one.app == self.app.name), None
        )

    @property
    def apps(self) -> Registry:
        """The apps and instances of the whole cluster; the fleet's name leads to the device's instance."""
        return self._registry

    @property
    def listed(self) -> dict[str, WorkloadRecord]:
        """The workloads of the device's instance, by id."""
        ids = self.cluster_wide.names.of_instance(self._instance.instance_id)
        return {key: self.workloads[key] for key in sorted(ids)}

    @property
    def names(self) -> WorkloadNames:
        """The ids of those workloads by their names."""
        ids = self.cluster_wide.names.of_instance(self._instance.instance_id)
        if self._indexed is None or self._indexed[0] != ids:
            self._indexed = ids, WorkloadNames(map(self.workloads.__getitem__, ids))
        return self._indexed[1]

    @property
    def homes(self) -> Homes:
        """The volumes on the device's node, and the lost ones of the nodes whose place it has taken."""
        node, keepers = self.nodes.get(self.device.node_uid), self.cluster_wide.homes.past_keepers
        earlier = (self.nodes[uid] for uid in sorted(keepers) if uid in self.nodes)
        nodes = [*(one for one in earlier if precedes(one, node)), node] if node else []
        state = [one.profile.volumes for one in nodes], [one.state for one in nodes], self.names
        if self._housed is None or self._housed[0] != state:
            self._housed = state, Homes(nodes, self.listed.values())
        return self._housed[1]

    def list_keepers(self) -> Iterable[NodeRecord]:
        """Return the device's node alone: all other devices have volumes with the same names."""
        return [self.node]


def find_place(cluster: ClusterState, row: WorkloadRecord) -> ClusterState:
    """Return the state in which the names of a workload, its app and its volumes have their meaning."""
    is_elsewhere = row.is_on_device and not isinstance(cluster, DeviceView)
    return DeviceView(cluster, row.instance) if is_elsewhere else cluster


def view_device(cluster: ClusterState, app: str, node_uid: str) -> DeviceView | None:
    """Return the view of a node that is, or was, a device of the fleet with a name."""
    record = cluster.apps.find(app)
    instance_id = cluster.apps.list_devices(record.app_id).get(node_uid) if record else None
    return DeviceView(cluster, instance_id) if instance_id else None


def list_switches(cluster: ClusterState, node_uid: str) -> tuple[Switch, ...]:
    """Return the exchanges of a node that are not judged yet, as its agent gets them.

    One that the node has taken back stays listed until the next: the node keeps its own replicas that long.
    """
    switches, fallen = [], {one.app: one.number for one in cluster.fallbacks.get(node_uid, ())}
    for app_id, instance_id in sorted(cluster.apps.list_on_node(node_uid).items()):
        app, device = cluster.apps.apps[app_id].name, cluster.apps.instances[instance_id].device
        if device and (one := device.exchange):
            attempt = device.attempt.at_ms if device.attempt else 0
            switches.append(Switch(app, one.at_ms, one.starts, one.ends, one.patience_s, one.keeps, attempt))
        elif app in fallen:
            switches.append(Switch(app, fallen[app]))
    return tuple(switches)


def list_views(cluster: ClusterState, node_uid: str) -> list[DeviceView]:
    """Return a view of a node for each fleet of which it is, or was, a device."""
    return [DeviceView(cluster, key) for _, key in sorted(cluster.apps.list_on_node(node_uid).items())]
