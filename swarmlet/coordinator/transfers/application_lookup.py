"""Finds the workloads of an application, and the nodes that have their volumes. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.scheduling.volume_affinity import home_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_latest
from swarmlet.coordinator.state.names import is_earlier_run, is_over
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.coordinator.state.volume_locations import volumes_of
from swarmlet.coordinator.transfers.host_folders import MOST_UNNAMED, is_common, is_included
from swarmlet.link.stream_targets import CopiedFolder, Owner
from swarmlet.model.backup_layout import ON_NODE, Origin
from swarmlet.model.fleets import at_node
from swarmlet.model.membership import PAST
from swarmlet.model.names import to_node_name
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.volumes import Kept, Key, key_of, name_folder_volume, owners
from swarmlet.model.workload import WorkloadSpec, ends_by_itself, for_node


class Application(NamedTuple):
    """The workloads of an application, or one workload that has none; ``name`` is that of its backups.

    Each device of a fleet counts as an application, whose ``place`` is the name of its node. A backup leaves
    out the nodes with the uids in ``absent``.
    """

    name: str
    workloads: tuple[WorkloadRecord, ...]
    place: str = ""
    absent: frozenset[str] = frozenset()

    @property
    def title(self) -> str:
        """The name that users have given it; ``my_app`` and ``my-app`` have the same ``name``."""
        return at_node(self.workloads[0].spec.app, self.place) or self.name


def make_origin(cluster: ClusterState, app: str) -> Origin:
    """Return the origin of an application's backups."""
    return Origin(app, cluster.cluster.cluster_id if cluster.cluster else "")


def backup_name_of(app: str) -> str:
    """Return the name with which the files of an application's backups begin."""
    return to_node_name(app) or "app"


def application_named(cluster: ClusterState, app: str) -> Application | None:
    """Return an application with the workloads that it has now, or had when it was stopped."""
    newest = list_latest(cluster, cluster.apps.find_instance(app))
    present = tuple(row for row in newest if not row.stopping)
    # Stopping an application leaves its ended tasks.
    stopped = tuple(row for row in newest if not row.rollout.dropped) or tuple(newest)
    workloads = stopped if all(is_over(cluster, row) for row in present) else present
    place = cluster.place if workloads and workloads[0].is_on_device else ""
    return Application(backup_name_of(at_node(app, place)), workloads, place) if app and workloads else None


def application_of(cluster: ClusterState, workload: WorkloadRecord) -> Application:
    """Return the application of a workload."""
    return application_named(cluster, workload.spec.app) or Application(workload.spec.name, (workload,))


def node_of(cluster: ClusterState, workload: WorkloadRecord, replica: int) -> NodeRecord | None:
    """Return the node that has the volumes of a replica, also those that only its image declares."""
    if home := home_of(cluster, workload, replica):
        return home
    if is_earlier_run(cluster, workload):  # its volumes may have moved since
        return home_for(cluster, [(workload.spec.name, replica), *owners(workload.spec, replica)])
    record = cluster.latest(workload.workload_id).get(replica)
    node = (
        None
        if record is None or not workload.spec.may_have_unlisted_volumes
        else cluster.nodes.get(record.node_uid)
    )
    return None if node is None or node.state in PAST else node


def home_for(cluster: ClusterState, replicas: Iterable[tuple[str, int]]) -> NodeRecord | None:
    """Return the member that has the newest data of some replicas, by their workloads' names."""
    uses = [(used_ms, uid) for key in replicas for uid, used_ms in cluster.homes.last_used(*key).items()]
    home = cluster.nodes[max(uses)[1]] if uses else None
    return None if home is None or home.state in PAST else home


def owner_of(spec: WorkloadSpec, replica: int, place: int | str) -> Owner:
    """Return a replica as a transfer names it; ``place`` is its rank among all, or names its node."""
    return Owner(spec.name, replica, f"volumes/{spec.own_name}/{place}")


def list_owners(application: Application) -> Iterator[tuple[WorkloadRecord, int, Owner]]:
    """Yield the volumes of an application as its backups name them, each with a replica that has them.

    A volume whose owner has no replica is named after the first replica that mounts it. A daemon has its
    volumes on each node, whose name takes the place of the 0 here.
    """
    replicas = [
        (row, number, owner_of(row.spec, number, rank))
        for row in application.workloads
        for rank, number in enumerate((0,) if row.spec.mode is Mode.DAEMON else row.numbers)
    ]
    yield from replicas
    copied: set[tuple[str, int] | Key] = {(owner.workload, owner.replica) for _, _, owner in replicas}
    for row, number, owner in sorted(replicas, key=lambda one: ends_by_itself(one[0].spec)):
        for key in (key_of(row.spec, number, volume) for volume in row.spec.volumes):
            if copied.isdisjoint((key[:2], key)):
                copied.add(key)
                yield row, number, Owner(key[0], key[1], owner.tree, only=key[2])
        for folder in row.spec.data_folders:
            yield row, number, replace(owner, only=name_folder_volume(folder), folder=CopiedFolder(folder))


def owners_by_node(cluster: ClusterState, application: Application) -> dict[str, tuple[Owner, ...]]:
    """Return what a backup of an application copies, by the uids of the nodes."""
    by_node: defaultdict[str, list[Owner]] = defaultdict(list)
    specs, copied = [row.spec for row in application.workloads], set[tuple[str, str]]()
    for node_uid, owner in _place_owners(cluster, application):
        if owner.folder is None:
            by_node[node_uid].append(owner)
        elif (is_named := is_included(folder := owner.folder.folder, specs)) is not False:
            # Of all replicas that use one folder, the first one brings its files.
            place = "" if is_common(cluster, node_uid, folder) else node_uid, folder.name
            files = None if place in copied else CopiedFolder(folder, 0 if is_named else MOST_UNNAMED)
            by_node[node_uid].append(replace(owner, folder=files))
            copied.add(place)
    return {
        node_uid: tuple(found) for node_uid, found in by_node.items() if node_uid not in application.absent
    }


def without_absent(
    cluster: ClusterState, application: Application, is_absent: Callable[[NodeRecord], object]
) -> Application:
    """Return an application without the absent nodes that have only data of daemons, unless none is left."""
    owners = owners_by_node(cluster, application)
    absent = frozenset(
        uid
        for uid, on_node in owners.items()
        if is_absent(cluster.nodes[uid])
        and all(one.tree.rpartition("/")[2].startswith(ON_NODE) for one in on_node)
    )
    return application._replace(absent=absent) if absent < owners.keys() else application


def _place_owners(cluster: ClusterState, application: Application) -> Iterator[tuple[str, Owner]]:
    for row, number, owner in list_owners(application):
        if row.spec.mode is Mode.DAEMON:
            for node_uid, replica in _find_daemon_replicas(cluster, row, owner).items():
                tree = owner_of(row.spec, 0, ON_NODE + cluster.nodes[node_uid].name).tree
                yield node_uid, replace(owner, replica=replica, tree=tree)
        elif node := node_of(cluster, row, number):
            yield node.node_uid, owner


def _find_daemon_replicas(cluster: ClusterState, row: WorkloadRecord, owner: Owner) -> dict[str, int]:
    """Return the number under which each node has some data of a daemon, also of a stopped one."""
    if not owner.folder or for_node(row.spec).mode is not None:
        return dict.fromkeys(cluster.homes.last_used(owner.workload, 0), 0)
    # Nodes are not told that this is a daemon, so they go by the numbers of its replicas.
    keys = (key for key in cluster.homes.list_keys(owner.workload) if key[2] == owner.only)
    uses = sorted(
        (copy.used_ms, uid, key[1]) for key in keys for uid, copy in cluster.homes.copies(key).items()
    )
    live = {one.node_uid: one.replica for one in cluster.latest(row.workload_id).values() if is_live(one)}
    return {uid: number for _, uid, number in uses} | live


def volumes_on(node: NodeRecord, replicas: Iterable[Owner]) -> list[Kept]:
    """Return the volumes of some replicas that a node has reported."""
    by_replica = defaultdict[tuple[str, int], list[Owner]](list)
    for owner in replicas:
        by_replica[owner.workload, owner.replica].append(owner)
    volumes = volumes_of(node)
    return [one for one in volumes if any(owner.has(one) for owner in by_replica.get(one.key[:2], ()))]
