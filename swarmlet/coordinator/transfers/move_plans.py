"""Decides which replicas move together with their volumes, and to which node. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.feasibility.filters import unmet
from swarmlet.coordinator.scheduling.candidates import Candidates
from swarmlet.coordinator.scheduling.colocation import list_resting, members_of, total_of
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.shared_volumes import Member, groups_of, rows_of, why_split
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.state.outdated_agents import why_outdated
from swarmlet.coordinator.state.volume_locations import volumes_of
from swarmlet.coordinator.state.volume_owners import name_user, name_volume
from swarmlet.coordinator.transfers.application_lookup import home_for, node_of, owner_of, volumes_on
from swarmlet.coordinator.transfers.backups import why_incomplete, why_unreachable
from swarmlet.coordinator.transfers.steps import Replica
from swarmlet.errors import Code, error
from swarmlet.link.stream_targets import Owner
from swarmlet.model.backup_layout import VOLUMES
from swarmlet.model.folders import share_command
from swarmlet.model.in_place import why_not_copied
from swarmlet.model.membership import Availability, NodeState, start_or_recover
from swarmlet.model.names import few
from swarmlet.model.records import InstanceId, NodeRecord, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.volumes import name_folder_volume, owners
from swarmlet.model.workload import WorkloadSpec


class Unit(NamedTuple):
    """Replicas that can only move together, from the node ``source``; ``name`` is what users call them.

    ``resting`` has the stopped and removed replicas of their app whose volumes go with them.
    """

    name: str
    members: tuple[tuple[WorkloadRecord, int], ...]
    source: NodeRecord
    resting: tuple[tuple[str, int], ...] = ()

    @property
    def replicas(self) -> tuple[Replica, ...]:
        """The replicas, by their workloads' ids."""
        return tuple(sorted((row.workload_id, number) for row, number in self.members))

    @property
    def owners(self) -> tuple[Owner, ...]:
        """The replicas and the other owners of their volumes, as transfers name them."""
        own = {(row.spec.name, number): owner_of(row.spec, number, number) for row, number in self.members}
        others = {*self.resting}.union(
            *(owners(row.spec, number) for row, number in self.members)
        ) - own.keys()
        return (*own.values(), *(Owner(*one, f"{VOLUMES}/{one[0]}/kept-{one[1]}") for one in sorted(others)))


def unit_of(cluster: ClusterState, workload: WorkloadRecord, replica: int) -> Unit | None:
    """Return a replica with all that runs together with it or shares its volumes, if it has a node."""
    spec = workload.spec
    if spec.mode is Mode.DAEMON or not spec.keeps_volumes or workload.stopping:
        return None
    members = _members(cluster, workload, replica)
    nodes = (
        node_of(cluster, row, number)
        for row, number in sorted(members, key=lambda it: not it[0].spec.volumes)
    )
    source = next(filter(None, nodes), None)
    if source is None:
        return None
    if not any(row.spec.together for row, _ in members):
        return Unit(shown_name(cluster, spec), tuple(members), source)
    return Unit(spec.app, tuple(members), source, _list_resting(cluster, workload.instance, source))


def _list_resting(
    cluster: ClusterState, instance_id: InstanceId, source: NodeRecord
) -> tuple[tuple[str, int], ...]:
    """Return the stopped replicas of an app whose newest data is on its node; they may run with it again."""
    names = {row.spec.name for row in list_resting(cluster, instance_id) if row.spec.mode is not Mode.DAEMON}
    stored = {volume.key[:2] for volume in volumes_of(source) if volume.workload in names}
    return tuple(sorted(one for one in stored if home_for(cluster, [one]) is source))


def _together(cluster: ClusterState, instance_id: InstanceId) -> list[tuple[WorkloadRecord, int]]:
    """Return the replicas that run together; an earlier run of a task does not stand in for a stopped one."""
    rows = (row for row in members_of(cluster, instance_id) if row.spec.mode is not Mode.DAEMON)
    return [(row, number) for row in rows for number in row.numbers]


def _members(cluster: ClusterState, workload: WorkloadRecord, replica: int) -> list[Member]:
    """Return a replica, and those that run together with it or reach its volumes, also by way of others."""
    instance, own = workload.instance, (workload.workload_id, replica)
    groups = groups_of(rows_of(cluster, instance) if instance else [workload])
    sharing = next((group for group in groups if any((row.workload_id, at) == own for row, at in group)), [])
    if not (workload.spec.together or any(row.spec.together for row, _ in sharing)):
        return sharing or [(workload, replica)]
    beside = (member for group in groups if any(row.spec.together for row, _ in group) for member in group)
    return [*_together(cluster, instance), *(member for member in beside if not member[0].spec.together)]


def units_on(cluster: ClusterState, node: NodeRecord) -> list[Unit]:
    """Return the units that have volumes on a node."""
    found: dict[Replica, Unit] = {}
    for row in cluster.listed.values():
        for number in row.numbers if row.spec.keeps_volumes else ():
            is_new = (row.workload_id, number) not in found and node_of(cluster, row, number) is node
            if is_new and (unit := unit_of(cluster, row, number)):
                found |= dict.fromkeys(unit.replicas, unit)
    units = {unit.replicas: unit for unit in found.values()}.values()
    return [unit for unit in units if _volume_names(cluster, unit)]


def choose_node(
    cluster: ClusterState, pool: NodePool, specs: Iterable[WorkloadSpec], constraints: Sequence[str]
) -> NodeRecord | str:
    """Return the best node for one replica of each workload, and count them there; else why there is none."""
    narrowed = ((replace(spec, constraints=(*spec.constraints, *constraints)), 1) for spec in specs)
    candidates = Candidates(total_of(narrowed), pool, {})
    pick = candidates.place_best(table=0)
    candidates.settle()
    return candidates.refused.summary() if pick is None else cluster.nodes[pick.node_uid]


def target_for(cluster: ClusterState, pool: NodePool, unit: Unit, wanted: NodeRecord | None) -> NodeRecord:
    """Return the node to which a unit moves: the wanted one, or the best other one.

    Raises:
        SwarmletError: ``SWL-593``: it cannot move with its volumes now.
    """
    specs = [row.spec for row, _ in unit.members]
    if wanted is None:
        target = choose_node(cluster, pool, specs, [f"name!={unit.source.name}"])
        reason = f"no other node can run {unit.name}: {target}"
    else:
        demand = total_of((spec, 1) for spec in specs)
        refusal = Candidates(demand, pool, {}).refusal(wanted.node_uid)
        target = wanted if refusal is None else ""
        reason = f"{wanted.name} cannot run {unit.name}: {refusal and refusal.reason}"
        if wanted.availability is not Availability.ACTIVE:
            reason += f"; first run  stratoswarm nodes uncordon {wanted.name}"
        elif unmet(demand.constraints, wanted):
            reason += "; remove that constraint from the file and deploy it again"
    if fixed := why_not_copied(specs):
        target, reason = (
            "",
            f"{fixed}; run  stratoswarm stop --app {specs[0].app}  and deploy the app without --in-place",
        )
    if folders := _list_folders(unit):
        to = target.name if isinstance(target, NodeRecord) else "NODE"
        target, reason = "", _describe_folder_move(specs[0].app or unit.name, to, folders[0])
    if isinstance(target, NodeRecord) and not (reason := _obstacle(cluster, unit, target)):
        return target
    volumes = few(_volume_names(cluster, unit), 5) or f"the data of {unit.name}"
    hint = f"to move the workload with its data, first fix this: {reason}"
    if unit.source.state is NodeState.DOWN:
        hint = f"{unit.source.name} is down: {start_or_recover(unit.source.name)}"
    raise error(Code.VOLUME_LEFT_BEHIND, node=unit.source.name, volumes=volumes, hint=hint)


def _describe_folder_move(app: str, node: str, path: str) -> str:
    """Return the ways to another node for an app that keeps data in a host folder."""
    return (
        f"host folders do not move. Run  stratoswarm stop --app {app},  stratoswarm backup {app} {app}.tar"
        f"  and  stratoswarm restore {app}.tar --to {node} --replace;  if both nodes mount the same storage,"
        f" run  {share_command(f'{path}:common')}  on each, and restart the app"
    )


def _list_folders(unit: Unit) -> list[str]:
    """Return the paths of the host folders in which the replicas of a unit keep data."""
    keys = {
        (row.spec.name, number, name_folder_volume(folder))
        for row, number in unit.members
        for folder in row.spec.data_folders
    }
    return sorted(
        {volume.folder for volume in volumes_of(unit.source) if volume.folder and volume.key in keys}
    )


def _obstacle(cluster: ClusterState, unit: Unit, target: NodeRecord) -> str:
    if changing := next((row for row, _ in unit.members if row.changing), None):
        return (
            f"an update of {shown_name(cluster, changing.spec)} is in progress; to follow it, run"
            "  stratoswarm update status"
        )
    apps, names = {row.spec.app for row, _ in unit.members} - {""}, {row.spec.name for row, _ in unit.members}
    for record in cluster.live_on(unit.source.node_uid):
        spec = cluster.workloads[record.workload_id].spec
        if spec.one_off and (spec.one_off.app in apps or spec.one_off.of in names):
            return (
                "a one-off command is still using the volumes; wait until it exits, or run  stratoswarm stop"
                f" {spec.name}"
            )
    rows = {row.workload_id: row for row, _ in unit.members}.values()
    # A move that fails could not go back to an outdated agent.
    if reason := why_split(cluster, rows) or why_outdated(cluster, unit.source):
        return reason
    # Before any advice to remove earlier data: it may be the only copy that is left.
    if reason := why_incomplete(cluster, unit.members) or why_unreachable(cluster, unit.source):
        return reason
    # A copy that was never used is what an interrupted move left.
    if any(volume.used_ms for volume in volumes_on(target, unit.owners)):
        return (
            f"{target.name} has an unused copy of the data, which the move would overwrite. After a restore"
            " or recovery, it may have writes that the backup lacked. To delete it, run"
            f"  {removal(cluster, unit, target)}"
        )
    return why_unreachable(cluster, target)


def removal(cluster: ClusterState, unit: Unit, node: NodeRecord) -> str:
    """Return the commands that remove the volumes of a unit from a node."""
    names = dict.fromkeys(name_volume(cluster, volume.key) for volume in volumes_on(node, unit.owners))
    return " && ".join(f"stratoswarm volume rm {name} --node {node.name}" for name in names)


def _volume_names(cluster: ClusterState, unit: Unit) -> list[str]:
    named = [
        (row.spec.name, number, volume.name)
        for row, number in unit.members
        for volume in row.spec.volumes
        if not volume.of
    ]
    keys = dict.fromkeys((*named, *(volume.key for volume in volumes_on(unit.source, unit.owners))))
    return [f"{key[2]} of {name_user(cluster, key)}, replica {key[1]}" for key in keys] + _list_folders(unit)
