"""Volumes as nodes report them. Values only.

A volume belongs to one replica, and others of its application may use it too: its node finds it by the names
of the workload and of the volume and by the replica's number. So a later workload with the same name finds
the data of the earlier one.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final, NoReturn

import msgspec
from msgspec import UNSET, UnsetType

from swarmlet.errors import Code, invalid_request
from swarmlet.model.names import is_node_name
from swarmlet.model.spec import Called, Folder, Mode, PathFromRoot, Volume
from swarmlet.model.workload import WorkloadSpec

#: The most volumes in a node's report: the last used ones.
MOST: Final = 256
_NAME: Final = r"[a-z0-9]([a-z0-9._-]{0,61}[a-z0-9])?"
#: The beginning of the reason of a replica that waits for a lost volume.
LOST: Final = Code.VOLUME_LOST
#: The key of a volume on its node: workload, replica and its own name.
Key = tuple[str, int, str]


class Verified(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A backup was read back; it is in a ``folder`` of the node with this uid, or on a user's machine."""

    node_uid: str = ""
    folder: str = ""


class FolderCopy(msgspec.Struct, frozen=True, gc=False):
    """A volume that an app got for a path that nobody shared, and the folder that is shared there now.

    ``workload`` is the unique name of the volume's owner, and ``folder`` the name of the shared folder.
    """

    workload: Called
    volume: Called
    folder: Called
    host_path: PathFromRoot

    @property
    def key(self) -> Key:
        """The key of the volume."""
        return self.workload, 0, self.volume


class Kept(msgspec.Struct, frozen=True, gc=False):
    """A volume on a node.

    Attributes:
        workload: The name of the workload that uses it, or did.
        replica: The number of its replica; 0 on each node for a workload that runs on every one.
        name: The name of the volume itself.
        used_ms: The last start of a replica with the volume, in Unix milliseconds.
        size: Bytes in the volume at the node's last count.
        backed_up_ms: The time of its last backup, in Unix milliseconds; 0 without any.
        lost: Whether the volume is not on the node any more; the other fields are the last known ones.
        verified: Where its last backup is, if that was read back after it was written.
        folder: The path of the host folder that it stands for; no file in that is ever deleted with it.
    """

    workload: str
    replica: int
    name: str
    used_ms: int = 0
    size: int = 0
    backed_up_ms: int = 0
    lost: bool = False
    verified: Verified | UnsetType = UNSET
    folder: str | UnsetType = UNSET

    @property
    def key(self) -> Key:
        """The key of the volume on its node."""
        return self.workload, self.replica, self.name


def latest(volumes: Iterable[Kept]) -> tuple[Kept, ...]:
    """Return the volumes for a node's report."""
    return tuple(sorted(volumes, key=lambda volume: (-volume.used_ms, volume.key))[:MOST])


def plain(volumes: Iterable[Kept], now_ms: int) -> tuple[Kept, ...]:
    """Return the valid volumes of a node's report; ``now_ms`` (Unix milliseconds) bounds their times."""
    return latest(
        Kept(
            *volume.key,
            min(volume.used_ms, now_ms),
            volume.size,
            min(volume.backed_up_ms, now_ms),
            volume.lost,
            volume.verified and Verified(volume.verified.node_uid[:64], volume.verified.folder[:64]),
            volume.folder and volume.folder[:1024],
        )
        for volume in volumes
        if is_node_name(volume.workload) and volume.replica >= 0 and re.fullmatch(_NAME, volume.name)
    )


def key_of(spec: WorkloadSpec, replica: int, volume: Volume) -> Key:
    """Return the key of a replica's volume; a daemon has one replica on each node.

    A volume of another workload is that of its first replica, unless it is ``per_replica``. A one-off task
    has those of its service.
    """
    if volume.of and volume.of != spec.name:
        return volume.of, replica if volume.per_replica else 0, volume.name
    if spec.one_off:
        return spec.one_off.of, 0, volume.name
    return spec.name, 0 if spec.mode is Mode.DAEMON else replica, volume.name


def name_folder_volume(folder: Folder) -> str:
    """Return the name of the volume that stands for a host folder with data."""
    return f"host-folder.{folder.name}"[:63].rstrip("-._")


def refuse_unnamed_folder(folder: Folder, why: str) -> NoReturn:
    """Refuse a backup, because the settings of its app do not say whether it has a host folder.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    name = folder.host_path or folder.name
    raise invalid_request(
        f"the app writes to the host folder {name}, which {why}",
        f"add  include: [{name}]  or  exclude: [{name}]  to  x-backup  in the app's file (backup  in a deploy"
        " file), and deploy it again",
    )


def describe_other_kind(spec: WorkloadSpec, volume: str) -> tuple[str, str]:
    """Return why a workload cannot have a volume of the other kind of workload, and the way on."""
    was, becomes = ("process", "container") if spec.kind.needs_engine else ("container", "process")
    return (
        f"the volume {volume} holds the data of a {was}, and {spec.own_name} would not see it as a {becomes}",
        f"keep the workload a {was}; or, to start with an empty volume, give the volume another name",
    )


def owners(spec: WorkloadSpec, replica: int) -> frozenset[tuple[str, int]]:
    """Return the workloads and replicas that own the volumes of a replica."""
    return frozenset(key_of(spec, replica, volume)[:2] for volume in spec.volumes)


class NodeVolumes(msgspec.Struct, frozen=True, omit_defaults=True):
    """All volumes of a node; ``used`` has those in use, each with the id of an assignment that uses it."""

    items: tuple[Kept, ...]
    used: tuple[tuple[Key, str], ...] = ()
