"""Decides to which replica and node each volume of a restore goes. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import chain

from msgspec.structs import replace

from swarmlet.coordinator.feasibility.filters import unmet
from swarmlet.coordinator.scheduling.colocation import total_of
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.pending_reasons import last_resort, remedy
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import awaited_among
from swarmlet.coordinator.state.instances import list_members, list_users
from swarmlet.coordinator.state.outdated_agents import why_outdated
from swarmlet.coordinator.state.volume_locations import volumes_of
from swarmlet.coordinator.state.volume_owners import name_volume
from swarmlet.coordinator.transfers.application_lookup import home_for, owner_of, volumes_on
from swarmlet.coordinator.transfers.backups import why_unreachable
from swarmlet.coordinator.transfers.move_plans import choose_node
from swarmlet.coordinator.transfers.steps import Replica
from swarmlet.errors import Code, error, invalid_request
from swarmlet.link.stream_targets import CopiedFolder, Owner
from swarmlet.model.backup_layout import ON_NODE
from swarmlet.model.backups import RestoreRequest
from swarmlet.model.membership import PAST, NodeState
from swarmlet.model.names import few
from swarmlet.model.pins import pin_of, without_pins
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import Mode
from swarmlet.model.volumes import Key, key_of, name_folder_volume, owners
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import WorkloadSpec


def current_workload(cluster: ClusterState, spec: WorkloadSpec) -> WorkloadRecord | None:
    """Return the workload that the cluster has in the place of ``spec``, unless that was stopped."""
    rows = map(cluster.workloads.__getitem__, cluster.names.named(spec.name))
    own = (row for row in rows if row.spec.app == spec.app and not row.stopping)
    return max(own, key=lambda row: row.created_ms, default=None)


def owners_of(
    cluster: ClusterState, backup: DeployRequest, specs: Sequence[WorkloadSpec], trees: Iterable[str]
) -> dict[str, Owner]:
    """Return the replica that gets each tree of a backup; ``specs`` are its workloads in this cluster.

    Raises:
        SwarmletError: ``SWL-608``: a tree belongs to none of the workloads.
    """
    by_name, found = {spec.own_name: spec for spec in specs}, {}
    # A volume may be stored under the name of a service that does not mount it any more.
    users = {(one.of, one.name): user.name for user in backup.workloads for one in user.volumes if one.of}
    for tree in trees:
        _, name, place, volume = (*tree.split("/", 3), "", "", "")[:4]
        if name not in by_name or not (place.startswith(ON_NODE) or (place.isascii() and place.isdecimal())):
            raise invalid_request(
                f"the volume {tree[:80]!r} belongs to no workload", "restore another backup"
            )
        rank, row = int(place[:6]) if place.isdecimal() else 0, current_workload(cluster, by_name[name])
        is_numbered = row is not None and place.isdecimal() and rank < len(row.numbers)
        owner = owner_of(by_name[name], row.numbers[rank] if row and is_numbered else rank, place)
        is_mounted = any(one.name == volume for one in by_name[name].volumes)
        user = by_name[name if is_mounted else users.get((name, volume), name)]
        found[tree] = _narrow(owner, user, volume)
    return found


def _narrow(owner: Owner, spec: WorkloadSpec, volume: str) -> Owner:
    """Return the owner of one volume of a replica: another workload may have it, or it is a host folder."""
    for folder in spec.data_folders:
        if name_folder_volume(folder) == volume:
            return replace(owner, only=volume, folder=CopiedFolder(folder))
    for mount in (
        one for one in spec.volumes if one.name == volume and (one.of or spec.name) != owner.workload
    ):
        return Owner(*key_of(spec, owner.replica, mount)[:2], owner.tree, only=volume)
    return owner


def with_consent(restored: Mapping[str, Owner], request: RestoreRequest) -> dict[str, Owner]:
    """Return the owners of a restore with what it may do to the files in their host folders.

    Raises:
        SwarmletError: ``SWL-608``: it is to clean a folder that it does not restore.
    """
    folders = {tree: owner.folder.folder for tree, owner in restored.items() if owner.folder}
    named = {name.rstrip("/") for name in request.clean or ()}
    if unknown := sorted(named.difference(*({one.name, one.host_path} for one in folders.values()))):
        names = few(sorted({one.host_path or one.name for one in folders.values()}), 5)
        hint = f"specify one of {names}" if names else "omit  --clean"
        raise invalid_request(f"this restore has no host folder {unknown[0][:200]}", hint)
    result = {**restored}
    for tree, folder in folders.items():
        deletes = not named.isdisjoint({folder.name, folder.host_path})
        copied = CopiedFolder(folder, replaces=request.replace or deletes, deletes=deletes)
        result[tree] = replace(restored[tree], folder=copied)
    return result


def list_other_users(specs: Sequence[WorkloadSpec], owner: Owner) -> list[Owner]:
    """Return the further replicas that keep their data in the host folder of a restored one."""
    if owner.folder is None or not any(spec.name == owner.workload and spec.together for spec in specs):
        return []
    users = (spec for spec in specs if owner.only in map(name_folder_volume, spec.data_folders))
    replicas = ((spec, number) for spec in users if spec.together for number in range(spec.replicas))
    others = (one for one in replicas if (one[0].name, one[1]) != (owner.workload, owner.replica))
    return [replace(owner_of(spec, number, number), only=owner.only) for spec, number in others]


def list_keys(restored: Mapping[str, Owner]) -> dict[str, Key]:
    """Return the volume that each tree of a restore replaces."""
    return {tree: (one.workload, one.replica, tree.rpartition("/")[2]) for tree, one in restored.items()}


def list_affected(
    cluster: ClusterState, specs: Sequence[WorkloadSpec], restored: Mapping[str, Owner]
) -> list[WorkloadRecord]:
    """Return the unstopped workloads in the place of those of a backup, and other users of its volumes."""
    users = (row for key in list_keys(restored).values() for row in list_users(cluster, key))
    folders = {owner.only for owner in restored.values() if owner.folder}
    members = list_members(cluster, cluster.apps.find_instance(specs[0].app)) if folders else ()
    writers = (row for row in members if folders.intersection(map(name_folder_volume, row.spec.data_folders)))
    rows = (*filter(None, (current_workload(cluster, spec) for spec in specs)), *users, *writers)
    return [*{row.workload_id: row for row in rows if not row.stopping}.values()]


def refuse_present(
    cluster: ClusterState,
    pool: NodePool,
    specs: Sequence[WorkloadSpec],
    restored: Mapping[str, Owner],
    *,
    only: bool,
) -> None:
    """Refuse a restore for replicas of which a node has data; with ``only``, for the named volumes alone.

    Raises:
        SwarmletError: ``SWL-577``. Its field ``missing`` has the trees that no node has. If all the data is
            on nodes that do not answer, ``away`` says so of one, and ``to`` names a node for its work.
    """
    present = [
        (f"{owner.tree}/{volume.name}", volume, node)
        for node in cluster.list_keepers()
        for owner in dict.fromkeys(restored.values())
        if _may_be_on(owner, node)
        for volume in volumes_on(node, [owner])
        if volume.used_ms and (not only or f"{owner.tree}/{volume.name}" in restored)
    ]
    if not present:
        return
    names = {
        f"{volume.folder or name_volume(cluster, volume.key)} on {node.name}" for _, volume, node in present
    }
    fields = {"missing": " ".join(sorted(restored.keys() - {tree for tree, _, _ in present}))}
    if all(node.state is not NodeState.READY for _, _, node in present):
        _, volume, node = present[0]
        to = _name_of(stand_in(cluster, pool, group_of(specs, volume.key[:2]).values(), node))
        fields |= {"away": f"{node.name} is {node.state}", "to": to}
    raise error(
        Code.RESTORE_OVER_DATA,
        volumes=few(sorted(names), 5),
        hint="to overwrite the data, set  replace",
        **fields,
    )


def stand_in(
    cluster: ClusterState, pool: NodePool, specs: Iterable[WorkloadSpec], away: NodeRecord
) -> NodeRecord | str:
    """Return a node for the work of one that is away, its namesake first; or why none fits."""
    free = [replace(spec, constraints=without_pins(spec.constraints)) for spec in specs]
    for node in sorted(cluster.nodes.values(), key=lambda node: node.name, reverse=True):
        if node.node_uid != away.node_uid and re.fullmatch(rf"{re.escape(away.name)}(-\d+)?", node.name):
            found = choose_node(cluster, pool, free, [f"name=={node.name}"])
            if not isinstance(found, str):
                return found
    return choose_node(cluster, pool, free, [f"id!={away.node_uid}"])


def _name_of(node: NodeRecord | str) -> str:
    return "NODE" if isinstance(node, str) else node.name


def _may_be_on(owner: Owner, node: NodeRecord) -> bool:
    place = owner.tree.rpartition("/")[2]
    return place.isdecimal() or place == ON_NODE + node.name


def nodes_for(
    cluster: ClusterState,
    pool: NodePool,
    specs: Sequence[WorkloadSpec],
    restored: Mapping[str, Owner],
    wanted: NodeRecord | None,
) -> dict[str, NodeRecord]:
    """Return the node for each tree: the wanted one, else that which has the data now, else the best.

    Raises:
        SwarmletError: ``SWL-608``: no node can take a workload; ``SWL-576``: its node cannot be reached.
    """
    members = {ON_NODE + node.name: node for node in cluster.nodes.values() if node.state not in PAST}
    chosen: dict[tuple[str, int], NodeRecord] = {}
    nodes: dict[str, NodeRecord] = {}
    for tree, owner in restored.items():
        place, key = owner.tree.rpartition("/")[2], (owner.workload, owner.replica)
        if not place.isdecimal():
            nodes |= {tree: members[place]} if place in members else {}
            continue
        if key not in chosen:
            group = group_of(specs, key)
            chosen |= dict.fromkeys(list_owning(group), _node_for(cluster, pool, group, wanted))
        nodes[tree] = chosen[key]
    for tree, node in nodes.items():
        if reason := why_unreachable(cluster, node) or why_outdated(cluster, node):
            group = group_of(specs, (restored[tree].workload, restored[tree].replica))
            to = _name_of(stand_in(cluster, pool, group.values(), node))
            raise error(Code.TRANSFER_FAILED, detail=f"{reason};  --to {to}  restores on another node")
    return nodes


def refuse_parting(
    cluster: ClusterState,
    specs: Sequence[WorkloadSpec],
    restored: Mapping[str, Owner],
    nodes: Mapping[str, NodeRecord],
) -> None:
    """Refuse to restore single volumes on another node than that of the volumes that stay with their work.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    keys = {*list_keys(restored).values()}
    names = {key[2] for key in keys}
    for tree, node in nodes.items():
        owner = restored[tree]
        if owner.tree.rpartition("/")[2].startswith(ON_NODE):
            continue
        group = list_owning(group_of(specs, (owner.workload, owner.replica)))
        staying = {
            volume.key: other.name
            for other in sorted(cluster.nodes.values(), key=lambda other: other.node_uid == node.node_uid)
            for volume in volumes_of(other)
            if volume.key[:2] in group
            and volume.key not in keys
            and not (volume.folder and volume.name in names)
        }
        for key, name in staying.items():
            if name != node.name:
                volume_name = name_volume(cluster, key)
                detail = f"{volume_name} would stay on {name}, while its workload would go to {node.name}"
                raise invalid_request(detail, "omit  --to,  or omit  --only  to restore all volumes")


def staying_idle(cluster: ClusterState, specs: Sequence[WorkloadSpec], names: Collection[str]) -> set[str]:
    """Return the workloads, of those without replicas in a backup, that a restore does not start.

    It starts those that have replicas now, and those that a starting workload waits for.
    """
    rows = filter(None, (current_workload(cluster, spec) for spec in specs))
    idle = {spec.own_name for spec in specs} & {*names} - {row.spec.own_name for row in rows if row.wanted}
    while needed := idle & {
        spec.own_name for spec in awaited_among(specs, [one for one in specs if one.own_name not in idle])
    }:
        idle -= needed
    return idle


def idle_warnings(names: Collection[str]) -> Iterator[WarningText]:
    """Yield a warning if a restore does not start some workloads."""
    if names:
        yield Harmless.AS_BEFORE.note(
            f"{few(sorted(names), 5)} had no replicas when the backup was made, and will not be started;"
            " to start a service, run  stratoswarm scale APP/NAME 1"
        )


def warn_of_missing_folders(
    specs: Sequence[WorkloadSpec], restored: Mapping[str, Owner]
) -> Iterator[WarningText]:
    """Yield a warning if an app writes to host folders that its backup lacks, as those of 0.4.0 do."""
    present = {owner.only for owner in restored.values()}
    folders = (one for spec in specs for one in spec.data_folders if name_folder_volume(one) not in present)
    if names := sorted({one.host_path or one.name for one in folders}):
        yield Harmless.KEEPS_MORE.note(
            f"the backup does not contain the host folder {few(names, 5)}, so its files stay as they are"
        )


def describe_reruns(jobs: Iterable[WorkloadSpec]) -> Iterator[str]:
    """Yield a sentence if a restore runs jobs, such as a migration."""
    if names := sorted(job.own_name for job in jobs):
        yield f"{few(names, 5)} will run, because the restored data lacks the result"


def group_of(specs: Sequence[WorkloadSpec], key: tuple[str, int]) -> dict[tuple[str, int], WorkloadSpec]:
    """Return the replica that owns or mounts the volumes under a name, with those that have to be there."""
    replicas = {(spec.name, number): spec for spec in specs for number in range(spec.replicas)}
    users = ((one, spec) for one, spec in replicas.items() if key in owners(spec, one[1]))
    first, own = next(chain(((key, spec) for spec in specs if spec.name == key[0]), users))
    return {first: own} | {
        one: spec
        for one, spec in replicas.items()
        if (own.together and spec.together) or owners(spec, one[1]) & {key, *owners(own, first[1])}
    }


def list_owning(group: Mapping[tuple[str, int], WorkloadSpec]) -> set[tuple[str, int]]:
    """Return some replicas, and all others under whose names their volumes are stored."""
    return {*group}.union(*(owners(spec, number) for (_, number), spec in group.items()))


def _node_for(
    cluster: ClusterState,
    pool: NodePool,
    group: Mapping[tuple[str, int], WorkloadSpec],
    wanted: NodeRecord | None,
) -> NodeRecord:
    home = home_for(cluster, list_owning(group))
    if home is not None and wanted in (None, home):
        return home
    node = choose_node(cluster, pool, group.values(), [] if wanted is None else [f"name=={wanted.name}"])
    if isinstance(node, str):
        names = few(sorted({spec.own_name for spec in group.values()}), 5)
        demand = total_of((spec, 1) for spec in group.values())
        if wanted is not None and (conflict := unmet(demand.constraints, wanted)):
            detail = f"the constraints in the backup do not allow {names} on {wanted.name}: {conflict.reason}"
            pinned = total_of((_pin_to(spec, wanted), 1) for spec in group.values())
            raise invalid_request(detail, remedy(cluster, pinned) or "restore it to a node that meets them")
        if any(pin_of(spec) for spec in group.values()) and wanted is None:
            raise invalid_request(
                f"no node can run {names}: {node}", "to restore on another node, add  --to NODE"
            )
        advice = remedy(cluster, demand) or last_resort(cluster, demand)
        raise invalid_request(f"no node can run {names}: {node}", advice)
    return node


def _pin_to(spec: WorkloadSpec, node: NodeRecord) -> WorkloadSpec:
    return replace(spec, constraints=(*spec.constraints, f"name=={node.name}"))


def followers(rows: Iterable[WorkloadRecord], places: Mapping[str, Iterable[Owner]]) -> dict[Replica, str]:
    """Return the node for each replica that has restored volumes, shares one, or runs together with one."""
    homes = {(owner.workload, owner.replica): uid for uid, on_node in places.items() for owner in on_node}
    movable = [row for row in rows if row.spec.mode is not Mode.DAEMON and not row.is_on_device]
    together = sorted(
        list_owning(
            {(row.spec.name, n): row.spec for row in movable if row.spec.together for n in row.numbers}
        )
    )
    nodes = {}
    for row in movable:
        for number in row.numbers:
            keys = (
                (row.spec.name, number),
                *owners(row.spec, number),
                *(together if row.spec.together else ()),
            )
            if home := next(filter(None, map(homes.get, keys)), None):
                nodes[row.workload_id, number] = home
    return nodes
