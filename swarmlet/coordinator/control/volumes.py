"""Lists and removes volumes, and refuses to leave data behind without the user's consent."""

from __future__ import annotations

import asyncio
import contextlib
import enum
from collections.abc import Awaitable, Callable, Collection, Iterable

import msgspec
from msgspec.structs import replace

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.scheduling.volume_affinity import at_home
from swarmlet.coordinator.state.backup_folders import backup_node_state, find_last_backup
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.lost_volumes import Loss, error_of, losses, outdated_with
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.state.old_copies import is_leftover
from swarmlet.coordinator.state.volume_locations import known_on, volumes_of
from swarmlet.coordinator.state.volume_owners import find_user, name_backed_up, name_user, name_volume
from swarmlet.coordinator.store.work_commands import EnterReplica, Steer, SteerWorkload
from swarmlet.coordinator.transfers import missing_backups
from swarmlet.coordinator.transfers.application_lookup import backup_name_of
from swarmlet.coordinator.views.fleet_data import make_fleet_finder
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.link.node_stream import read_answer
from swarmlet.link.stream_targets import VolumesTarget
from swarmlet.model.causes import names_error
from swarmlet.model.membership import PAST, NodeState, start_or_remove
from swarmlet.model.names import few
from swarmlet.model.offsite import is_offsite
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.volume_list import VolumeList, VolumeView
from swarmlet.model.volumes import LOST, Kept, Key, NodeVolumes, key_of, name_folder_volume
from swarmlet.model.workload import WorkloadSpec

#: Seconds for a node to measure its volumes, or to remove one.
_ANSWER_S = 60.0
#: Seconds in which the scheduler reacts to a lost volume, or to its removal.
_PLANNED_S = 10.0


class Fleets(enum.Enum):
    """How a list has the volumes of fleets, whose devices may be too many to ask."""

    MEASURED = enum.auto()
    REPORTED = enum.auto()
    LEFT_OUT = enum.auto()


async def listing(context: Context, node: str = "", fleets: Fleets = Fleets.MEASURED) -> VolumeList:
    """List all volumes, or a node's, with current sizes, and say whether their last backups still exist."""
    check = missing_backups.check_folders(context.services.transfers.steps)
    return await ask_nodes(context, check, only=node, fleets=fleets)


async def ask_nodes(
    context: Context, *meanwhile: Awaitable[None], only: str = "", fleets: Fleets = Fleets.MEASURED
) -> VolumeList:
    """List all volumes, with current sizes from the nodes that answer; some checks can run ``meanwhile``."""
    cluster = context.services.cluster
    # A node reports a new volume within seconds; a workload that runs there shows the volume at once.
    running_on = {
        record.node_uid
        for row in cluster.listed.values()
        if row.spec.keeps_volumes
        for record in cluster.latest(row.workload_id).values()
    }
    members = (node for node in cluster.nodes.values() if node.state not in PAST and only in {"", node.name})
    nodes = [node for node in members if known_on(node) or node.node_uid in running_on]
    silent: dict[str, str] = {}
    find_fleet = make_fleet_finder(cluster)

    def is_listed(volume: Kept) -> bool:
        return fleets is not Fleets.LEFT_OUT or not find_fleet(volume.key)

    async def kept_on(node: NodeRecord) -> NodeVolumes:
        is_needed = fleets is Fleets.MEASURED or node.node_uid in running_on
        if not is_needed and all(find_fleet(one.key) for one in known_on(node)):
            return NodeVolumes(volumes_of(node))
        try:
            return await _request(context, node, VolumesTarget())
        except SwarmletError as failure:
            silent[node.name] = str(failure.fields.get("detail") or failure)
            return NodeVolumes(volumes_of(node))

    answers, _ = await asyncio.gather(asyncio.gather(*map(kept_on, nodes)), asyncio.gather(*meanwhile))
    items = [
        _view(cluster, node, volume, [user for key, user in answer.used if key == volume.key])
        for node, answer in zip(nodes, answers, strict=True)
        for volume in filter(is_listed, answer.items)
    ]
    listed = {(view.node_uid, (view.workload, view.replica, view.name)) for view in items}
    items += [
        _view(cluster, cluster.nodes[loss.node_uid], loss.volume)
        for loss in losses(cluster)
        if (loss.node_uid, loss.volume.key) not in listed
        and is_listed(loss.volume)
        and only in {"", cluster.nodes[loss.node_uid].name}
    ]
    items.sort(key=lambda view: (view.workload, view.name, view.replica, view.node))
    return VolumeList(items=tuple(items), silent=silent)


async def remove(context: Context, ref: str, key: Key) -> VolumeList:
    """Remove a volume that nothing uses from a node.

    Removing a lost volume is the decision to begin without it; its node may be away or removed.
    """
    node, cluster = await lookup.node(context, ref), context.services.cluster
    workload, replica, name = key
    volume = cluster.homes.copies(key).get(node.node_uid, Kept(*key))
    if not volume.lost:
        await lookup.member(context, ref)
    else:  # the replica that has just noticed the loss is about to be withdrawn
        await _await_change(context, lambda: _view(cluster, node, volume).used_by is None)
    view = _view(cluster, node, volume)
    if view.used_by is not None:
        raise error(Code.VOLUME_IN_USE, name=name, workload=name_user(cluster, key), replica=str(replica))
    _refuse_older_copy(cluster, node, volume)
    record = EnterReplica(
        at_ms=context.services.clock.wall_ms(),
        actor=context.actor,
        workload_id="",
        name=workload,
        replica=replica,
        node=node.name,
        program=f"volume rm {name}",
    )
    if node.state not in PAST:
        await context.writer.apply(record)
        try:
            await _request(context, node, VolumesTarget(key))
        except SwarmletError as failure:
            if not volume.lost and node.state is NodeState.DOWN:
                step = start_or_remove(node.name)
                raise error(failure.code, **{**failure.fields, "instead": step}) from None
            if not volume.lost or failure.code not in {Code.NODE_UNREACHABLE, Code.VOLUME_NOT_FOUND}:
                raise
    forget = tuple(dict.fromkeys((node.node_uid, *outdated_with(cluster, node, volume))))
    now_ms = context.services.clock.wall_ms()
    await context.writer.apply(replace(record, at_ms=now_ms, volume=name, forget=forget))
    if volume.lost:
        await _await_replanning(context, workload)
    return VolumeList(items=(view,))


async def _await_replanning(context: Context, name: str) -> None:
    """Wait until a workload no longer waits for a volume that was given up; a command would report that."""
    cluster = context.services.cluster

    def is_current() -> bool:
        rows = (cluster.workloads[key] for key in cluster.names.named(name))
        return name in cluster.homes.lost() or not any(names_error(row.pending_reason, LOST) for row in rows)

    await _await_change(context, is_current)


async def _await_change(context: Context, condition: Callable[[], bool]) -> None:
    """Wait until the scheduler has made a condition true, or has had its time for that."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_PLANNED_S):
            await context.services.until(condition)


def _refuse_older_copy(cluster: ClusterState, node: NodeRecord, volume: Kept) -> None:
    """Refuse to forget a lost volume while an older copy would take its place."""
    for loss in losses(cluster) if volume.lost else ():
        if (loss.node_uid, loss.volume.key) != (node.node_uid, volume.key) or not loss.older_uid:
            continue
        if cluster.homes.copies(volume.key)[loss.older_uid].used_ms < volume.used_ms:
            older, name = cluster.called(loss.older_uid), name_volume(cluster, volume.key)
            replica = f" --replica {volume.replica}" if volume.replica else ""
            raise invalid_request(
                f"{older} has an older copy of {name}, and the replica might start with that copy",
                f"to delete that copy, run  stratoswarm volume rm {name} --node {older}{replica}  or, to use"
                f" it, run  stratoswarm migrate {name_user(cluster, volume.key)} --to {older}{replica}"
                " --leave-volumes",
            )


async def _request(context: Context, node: NodeRecord, target: VolumesTarget) -> NodeVolumes:
    """Send a request about volumes to a node, and return the volumes that it has afterwards."""
    try:
        async with (
            asyncio.timeout(_ANSWER_S),
            context.services.members.open_stream(node.node_uid, target) as node_stream,
        ):
            return msgspec.msgpack.decode(await read_answer(node_stream), type=NodeVolumes)
    except (TimeoutError, msgspec.MsgspecError, UnicodeDecodeError) as failure:
        detail = (
            "the node does not respond"
            if isinstance(failure, TimeoutError)
            else "the node sent an invalid response"
        )
        raise error(Code.NODE_UNREACHABLE, node=node.name, detail=detail) from None


def _view(cluster: ClusterState, node: NodeRecord, kept: Kept, users: Collection[str] = ()) -> VolumeView:
    """Return the view of a volume; ``users`` are the assignments that its node has given it to."""
    used_by, limit, known = None, None, cluster.homes.copies(kept.key).get(node.node_uid)
    for record in cluster.live_on(node.node_uid):
        spec = cluster.version(record.workload_id, record.version).spec
        if used_by is None and record.assignment_id in users:  # only the node knows what images declare
            used_by = record.assignment_id
        for volume in spec.volumes:
            if key_of(spec, record.replica, volume) == kept.key:
                used_by, limit = record.assignment_id, volume.size_mb
    owner = find_user(cluster, kept.key)
    app, service = (owner.app, owner.own_name) if owner and owner.app else ("", "")
    backup_node = backup_node_state(cluster, kept)
    is_removed = backup_node in PAST
    backup_name = backup_name_of(name_backed_up(cluster, node, kept.key))
    backup = find_last_backup(backup_name, kept)
    is_missing = backup in cluster.missing_backups
    return VolumeView(
        name=kept.name,
        workload=kept.workload,
        replica=kept.replica,
        node=node.name,
        node_uid=node.node_uid,
        size=kept.size or (known.size if kept.lost and known else 0),
        used_ms=_last_use_ms(cluster, node, kept),
        limit=None if limit is None else limit * 1_000_000,
        used_by=used_by,
        backed_up_ms=kept.backed_up_ms or None,
        lost=kept.lost,
        app=app,
        service=service,
        verified=bool(backup) and not (is_removed or is_missing or backup in cluster.damaged_backups),
        backup_missing=is_missing,
        backup_removed=is_removed,
        backup_offline=backup_node is NodeState.DOWN,
        backup_name=backup_name,
        next_step=error_of(cluster, Loss(node.node_uid, kept)).next if kept.lost else "",
        folder=kept.folder or "",
        shown_workload=shown_name(cluster, owner) if owner else kept.workload,
        leftover=used_by is None and not kept.lost and is_leftover(cluster, node.node_uid, kept.key),
    )


# ---- volumes that are left behind


async def leave(context: Context, node: NodeRecord, hint: str, *, agreed: bool) -> None:
    """Let the replicas whose volumes are on a node start elsewhere, with empty volumes.

    Args:
        context: The sender who moves the replicas away.
        node: The node.
        hint: A way to move them without a loss.
        agreed: Whether the user agreed to leave the volumes behind.

    Raises:
        SwarmletError: ``SWL-593``: there are such volumes, and the user did not agree.
    """
    cluster = context.services.cluster
    replicas_here, declared = list(at_home(cluster, node.node_uid)), _declared(cluster, node)
    with_data = [one for one in replicas_here if not is_offsite(one[0].spec)]  # that has only a cache
    if (with_data or declared) and not agreed:
        raise left_behind(cluster, node, with_data, hint, declared)
    replicas: dict[str, list[int]] = {}
    for workload, replica in replicas_here:
        replicas.setdefault(workload.workload_id, []).append(replica)
    for workload_id, numbers in replicas.items():
        row = cluster.workloads[workload_id]
        rollout = replace(row.rollout, left=left(cluster, row, numbers), revision=row.rollout.revision + 1)
        await context.writer.apply(
            SteerWorkload(
                at_ms=context.services.clock.wall_ms(),
                actor=context.actor,
                steer=Steer(workload_id, row.version, rollout),
            )
        )


def left(cluster: ClusterState, workload: WorkloadRecord, replicas: Iterable[int]) -> dict[int, int]:
    """Return the volumes that a workload leaves behind, with those of ``replicas`` added."""
    latest = cluster.latest(workload.workload_id)
    return workload.rollout.left | {
        replica: latest[replica].epoch if replica in latest else 0 for replica in replicas
    }


def _declared(cluster: ClusterState, node: NodeRecord) -> list[Key]:
    """Return the volumes of the replicas on a node that may have more than they list."""
    specs = (
        (cluster.version(record.workload_id, record.version).spec, record.replica)
        for record in cluster.live_on(node.node_uid)
        if not cluster.workloads[record.workload_id].is_on_device
    )
    owners = {
        (spec.name, replica)
        for spec, replica in specs
        if spec.may_have_unlisted_volumes and spec.mode is not Mode.DAEMON
    }
    return [volume.key for volume in volumes_of(node) if volume.key[:2] in owners]


def left_behind(
    cluster: ClusterState,
    node: NodeRecord,
    replicas: Collection[tuple[WorkloadRecord, int]],
    hint: str,
    declared: Iterable[Key] = (),
) -> SwarmletError:
    """Return the refusal to leave the volumes of these replicas, and ``declared`` ones, on a node."""
    sizes = {volume.key: volume.size for volume in volumes_of(node)}
    keys = [key_of(row.spec, replica, volume) for row, replica in replicas for volume in row.spec.volumes]
    keys += (
        (row.spec.name, replica, name_folder_volume(folder))
        for row, replica in replicas
        for folder in row.spec.data_folders
    )
    names = [
        f"{key[2]} of {name_user(cluster, key)}, replica {key[1]}{_size_text(sizes.get(key, 0))}"
        for key in dict.fromkeys((*keys, *declared))
    ]
    return error(Code.VOLUME_LEFT_BEHIND, node=node.name, volumes=few(names, 5), hint=hint)


def _size_text(size: int) -> str:
    """Return the size of a volume as text, if the size is known."""
    return f" ({size / 1e6:.3g} MB)" if size else ""


def _last_use_ms(cluster: ClusterState, node: NodeRecord, kept: Kept) -> int:
    """Return when the last replica with a volume has ended; its node knows only when that one started."""
    records = (record for key in cluster.names.named(kept.workload) for record in cluster.of_workload(key))
    ends_ms = (
        record.state_since_ms
        for record in records
        if record.node_uid == node.node_uid
        and (record.exit_code is not None or record.state is AssignmentState.LOST)
        and _mounts(cluster.version(record.workload_id, record.version).spec, record.replica, kept)
    )
    return max(kept.used_ms, *ends_ms, 0) if kept.used_ms else 0


def _mounts(spec: WorkloadSpec, replica: int, kept: Kept) -> bool:
    """Return whether a replica may have had a volume; only nodes know those that an image declares."""
    if kept.replica != (0 if spec.mode is Mode.DAEMON else replica):
        return False
    return spec.may_have_unlisted_volumes or any(volume.name == kept.name for volume in spec.volumes)
