"""Volumes as the admin API shows them."""

from __future__ import annotations

import msgspec

from swarmlet.model.responses import View


class VolumeView(msgspec.Struct, frozen=True, kw_only=True):
    """A volume of the cluster.

    ``used_by`` is the assignment that uses the volume, if there is one; ``limit`` is its most bytes. Where a
    node does not answer, ``size`` is from its last report. ``backed_up_ms`` is the time of its last backup.
    A volume that is ``lost`` is not on its node any more, or that node is no member. ``workload`` is unique
    in the cluster; if it belongs to an application, that is ``app``, and ``service`` its name there.
    The last backup is ``verified`` if it was read back. A ``leftover`` is an old copy: the workload has gone
    on with one on another node. With ``backup_removed``, the node with its last backup was removed;
    with ``backup_offline``, it is down; with ``backup_missing``, its folder no longer has that backup.
    ``backup_name`` is the name of its app in backups, such as ``my-app`` for ``My_App``.
    ``next_step`` says what to do about a lost volume. One with a ``folder`` stands for that host folder: it
    is not measured, and removing it deletes no file. ``shown_workload`` is the name by which commands find
    its workload: ``db``, or ``shop/db`` if another app has a ``db`` too.
    """

    name: str
    workload: str
    replica: int
    node: str
    node_uid: str
    size: int
    used_ms: int
    limit: int | None = None
    used_by: str | None = None
    backed_up_ms: int | None = None
    lost: bool = False
    app: str = ""
    service: str = ""
    verified: bool = False
    leftover: bool = False
    backup_removed: bool = False
    backup_offline: bool = False
    backup_missing: bool = False
    backup_name: str = ""
    next_step: str = ""
    folder: str = ""
    shown_workload: str = ""


class VolumeList(View, frozen=True, kw_only=True):
    """All volumes. ``silent`` has the nodes that did not report current sizes, and why."""

    items: tuple[VolumeView, ...]
    silent: dict[str, str] = msgspec.field(default_factory=dict)
