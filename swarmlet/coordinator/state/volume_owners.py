"""Keeps the volumes of a stopped app from workloads outside it. Pure.

Nodes find volumes by the name of their workload, so a name belongs to its app for as long as it has data.
"""

from __future__ import annotations

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_users
from swarmlet.coordinator.state.names import find_owner, is_over, list_newest_first, shown_name
from swarmlet.coordinator.state.volume_locations import volumes_of
from swarmlet.errors import Code, error
from swarmlet.model.fleets import AT_NODE, at_node
from swarmlet.model.records import NodeRecord
from swarmlet.model.volumes import Key
from swarmlet.model.workload import WorkloadSpec


def find_user(cluster: ClusterState, key: Key) -> WorkloadSpec | None:
    """Return the workload that users know a volume by: one that mounts it now, or else its last owner."""
    users = (row.spec for row in list_users(cluster.whole, key) if not row.rollout.dropped)
    return next(users, None) or find_owner(cluster, key[0], key[2])


def name_user(cluster: ClusterState, key: Key) -> str:
    """Return the name by which commands find the workload of a volume."""
    spec = find_user(cluster, key)
    return shown_name(cluster, spec) if spec else key[0]


def name_volume(cluster: ClusterState, key: Key) -> str:
    """Return the name by which commands find a volume, such as ``db/data`` or ``shop/db/data``."""
    return f"{name_user(cluster, key).partition(AT_NODE)[0]}/{key[2]}"  # a device is named by  --node


def refuse_name_of_app(cluster: ClusterState, spec: WorkloadSpec) -> None:
    """Refuse a new workload without an app if an app has data under its name.

    Raises:
        SwarmletError: ``SWL-505``.
    """
    if (
        spec.app
        or _find_running(cluster, spec.name)
        or (owner := _find_app_with_data(cluster, spec.name)) is None
    ):
        return
    is_seen = bool(cluster.names.of_app(owner.app))  # a restricted user may not know that app
    why = f"{owner.app}/{owner.own_name} is stopped, and keeps its volumes under that name"
    way = (
        f"{why}: choose another name, or delete that app and its data:  stratoswarm rm {owner.app} --volumes"
    )
    raise error(Code.NAME_TAKEN, name=spec.name, instead=way if is_seen else "choose another name")


def refuse_lost_name(cluster: ClusterState, app: str, own_name: str) -> None:
    """Refuse to start a service while a workload without an app runs under the name of its volumes.

    Raises:
        SwarmletError: ``SWL-505``.
    """
    record = cluster.apps.find(app)
    name = record.names.get(own_name, "") if record else ""
    running = _find_running(cluster, name)
    if running and not running.app and (owner := _find_app_with_data(cluster, name)) and owner.app == app:
        way = (
            f"{app}/{own_name} keeps its volumes under that name: run  stratoswarm stop {name}  and try again"
        )
        raise error(Code.NAME_TAKEN, name=name, instead=way)


def _find_running(cluster: ClusterState, name: str) -> WorkloadSpec | None:
    return next(
        (row.spec for row in list_newest_first(cluster, name) if not is_over(cluster.whole, row)), None
    )


def _find_app_with_data(cluster: ClusterState, name: str) -> WorkloadSpec | None:
    """Return the service of an app that owns a volume under a name, if a node has one."""
    if not any(row.spec.app and row.spec.keeps_volumes for row in list_newest_first(cluster, name)):
        return None
    stored = (
        one for node in cluster.whole.nodes.values() for one in volumes_of(node) if one.workload == name
    )
    owners = (find_owner(cluster, name, volume.name) for volume in stored)
    return next((owner for owner in owners if owner and owner.app), None)


def name_backed_up(cluster: ClusterState, node: NodeRecord, key: Key) -> str:
    """Return the name under which a volume on a node is backed up; each device of a fleet has its own."""
    user = find_user(cluster, key)
    if user is None or not user.app:
        return key[0]
    return at_node(user.app, node.name if cluster.apps.find_fleet(user.app) else None)
