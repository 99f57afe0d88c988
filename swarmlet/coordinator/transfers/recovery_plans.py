"""Decides what the recovery of a lost node does for each of its applications, and words that. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.transfers.application_lookup import node_of, owners_by_node, volumes_on
from swarmlet.coordinator.transfers.move_plans import choose_node
from swarmlet.coordinator.transfers.node_data import OWN_APPS, AppOnNode
from swarmlet.coordinator.transfers.restore_plans import group_of, stand_in
from swarmlet.model.backups import RecoveryState, RecoveryView
from swarmlet.model.in_place import why_not_copied
from swarmlet.model.membership import ONLINE
from swarmlet.model.names import few
from swarmlet.model.offsite import OFFSITE_APP
from swarmlet.model.pins import is_pinned_to, without_pins
from swarmlet.model.records import NodeRecord
from swarmlet.model.spec import Mode
from swarmlet.model.volumes import Key, key_of
from swarmlet.model.workload import WorkloadSpec
from swarmlet.transfer.backup_parts import Summary
from swarmlet.transfer.restore_choices import short_name


def why_left(app: AppOnNode, *, is_named: bool) -> str:
    """Return why an application is not recovered whatever backups it has; empty if it is."""
    name = app.application.name
    if name in OWN_APPS:
        return f"to move this app, run  {OWN_APPS[name]}"
    if app.is_stopped and not is_named:
        return f"the app is stopped; to restore and start it, add  --app {name}"
    return why_not_copied(app.specs)


class Contents(NamedTuple):
    """The workloads of a backup under the names that they would get, and the volume of each of its trees."""

    summary: Summary
    specs: Sequence[WorkloadSpec]
    keys: Mapping[str, Key]


def why_unusable(cluster: ClusterState, app: AppOnNode, backup: Contents) -> str:
    """Return why a whole backup does not bring an application back; empty if it does.

    It may lack the volumes that were added later, because its revision runs without them.
    """
    lacking = {tree: key for tree, key in _list_lacking(app, backup).items() if not app.volumes[tree].folder}
    if not _list_staying(cluster, app):
        then, now = (
            {key_of(spec, 0, one)[::2] for spec in specs for one in spec.volumes}
            for specs in (backup.specs, app.specs)
        )
        names = {spec.name for spec in backup.specs}
        # Only nodes know the volumes that images declare.
        lacking = {
            tree: key
            for tree, key in lacking.items()
            if key[::2] in then or (key[0] in names and key[::2] not in now)
        }
    return f"{backup.summary.file} lacks {few(sorted(map(short_name, lacking)), 3)}" if lacking else ""


def _list_lacking(app: AppOnNode, backup: Contents) -> dict[str, Key]:
    """Return the lost volumes that a backup does not have, by their trees."""
    keys = {*backup.keys.values()}
    names = {key[2] for key in keys}
    return {
        tree: volume.key
        for tree, volume in app.volumes.items()
        if volume.key not in keys and not (volume.folder and volume.name in names)
    }


def _list_staying(cluster: ClusterState, app: AppOnNode) -> list[str]:
    """Return the volumes of an application that are not lost."""
    trees = (
        f"{owner.tree}/{volume.name}"
        for uid, owners in owners_by_node(cluster, app.application).items()
        for owner in owners
        for volume in volumes_on(cluster.nodes[uid], [owner])
    )
    return sorted({short_name(tree) for tree in trees if tree not in app.volumes})


def why_no_backup(cluster: ClusterState, app: AppOnNode) -> str:
    """Return what is known about the backups of an application for which none was found."""
    last = max(app.volumes.values(), key=lambda volume: volume.backed_up_ms)
    if not last.backed_up_ms:
        return "the app has no backup, and stays down"
    place = (
        last.verified
        and last.verified.folder
        and f"{last.verified.folder} on {cluster.called(last.verified.node_uid)}"
    )
    where = (
        f"no usable backup was found; the app's last backup was written to {place}"
        if place
        else "no host folder has a usable backup"
    )
    if any(not cluster.workloads[item].stopping for item in cluster.names.of_app(OFFSITE_APP)):
        where += (
            "; to fetch the off-site copy into a host folder on another node:  stratoswarm offsite on URL"
        )
    return f"{where}; to restore from a file:  stratoswarm volume restore FILE --to NODE --replace"


def _moving(app: AppOnNode, lost: NodeRecord) -> dict[tuple[str, int], WorkloadSpec]:
    """Return the replicas that go to another node: those with lost data or a pin, and their companions."""
    specs = [spec for spec in app.specs if spec.mode is not Mode.DAEMON]
    keys = [volume.key[:2] for volume in app.volumes.values()]
    keys += ((spec.name, 0) for spec in specs if is_pinned_to(spec, lost))
    keys = keys or [(spec.name, 0) for spec in specs]  # it needs a folder, a device or a label of that node
    return {member: spec for key in keys for member, spec in group_of(specs, key).items()}


def target_for(
    cluster: ClusterState, pool: NodePool, app: AppOnNode, lost: NodeRecord, wanted: NodeRecord | None
) -> NodeRecord | str:
    """Return the node to which an application goes, and count it there; or why there is none."""
    moving = _moving(app, lost)
    rows = (row for row in app.application.workloads if row.spec.volumes and (row.spec.name, 0) in moving)
    homes = filter(None, (node_of(cluster, row, number) for row in rows for number in row.numbers))
    if not app.volumes and (home := next((node for node in homes if node.state in ONLINE), None)):
        return home  # an interrupted recovery has restored its data already
    if wanted is None:
        found = stand_in(cluster, pool, moving.values(), lost)
    else:
        free = (replace(spec, constraints=without_pins(spec.constraints)) for spec in moving.values())
        found = choose_node(cluster, pool, free, [f"id=={wanted.node_uid}"])
    return f"no node can run the app: {found}" if isinstance(found, str) else found


def pins_for(app: AppOnNode, lost: NodeRecord, target: NodeRecord) -> dict[str, NodeRecord]:
    """Return the new node of each workload, by its own name, that is pinned to the lost one."""
    moving = _moving(app, lost).values()
    return {
        spec.own_name: target
        for spec in moving
        if is_pinned_to(spec, lost) and not is_pinned_to(spec, target)
    }


def extent(
    cluster: ClusterState, app: AppOnNode, backup: Contents, folder: str
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the volumes to restore, none for the whole backup, and notes on what that means."""
    if staying := _list_staying(cluster, app):
        lost = {volume.key for volume in app.volumes.values()}
        note = (
            f"{few(staying, 3)} is newer than the restored data, and is kept; to restore the whole app"
            f" afterwards:  stratoswarm volume restore {backup.summary.file} --folder {folder} --replace"
        )
        return tuple(tree.partition("/")[2] for tree, key in backup.keys.items() if key in lost), (note,)
    if app.application.place:  # a device keeps its revision
        return (), ()
    images = {spec.name: spec.image for spec in app.specs}
    earlier = (spec for spec in backup.specs if images.get(spec.name, spec.image) != spec.image)
    notes = [f"{spec.own_name} rolls back to the image {spec.image}" for spec in earlier]
    names = {spec.own_name for spec in backup.specs} ^ {spec.own_name for spec in app.specs}
    if names and not notes:
        notes.append(
            f"the app gets the services that it had in this backup, which differ in {few(sorted(names), 3)}"
        )
    if lacking := sorted(map(short_name, _list_lacking(app, backup))):
        notes.append(f"{few(lacking, 3)} is not in this backup, and is not recovered")
    return (), tuple(notes)


def outcome(lost: NodeRecord, views: Sequence[RecoveryView]) -> str:
    """Return the result of a recovery in one sentence."""
    words = {
        RecoveryState.PLANNED: "can recover",
        RecoveryState.RECOVERED: "recovered",
        RecoveryState.FAILED: "failed to recover",
        RecoveryState.SKIPPED: "skipped",
    }
    names = {word: [view.app for view in views if view.state is state] for state, word in words.items()}
    return (
        "; ".join(f"{word} {few(apps, 5)}" for word, apps in names.items() if apps)
        or f"no app is waiting for {lost.name}"
    )
