"""Backups, restores and moves of volumes, as the admin API takes and shows them. Values only."""

from __future__ import annotations

import enum
import re
from collections.abc import Iterable, Mapping
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, UnsetType

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.backup_layout import NO_ORIGIN, Origin
from swarmlet.model.deployment_view import ChangeView
from swarmlet.model.names import few
from swarmlet.model.requests import DeployRequest, Name
from swarmlet.model.responses import View
from swarmlet.model.spec import Called, limits
from swarmlet.model.warning_classes import WarningText
from swarmlet.model.workload import MOST_REPLICAS

#: The name of a backup: that of its application, and its time.
BACKUP_NAME: Final = re.compile(r"([a-z0-9-]+)-(\d{8}T\d{6}Z)\.tar")
#: The most backups in the list of a folder.
MOST_LISTED: Final = 2000
#: The stage of a transfer that has not reported one yet.
FIRST_STAGE: Final = "begins"
#: Errors after which a transfer goes on: a connection ended, or a node has not yet noticed that.
INTERRUPTED: Final = frozenset({Code.NODE_UNREACHABLE, Code.TRANSFER_INTERRUPTED, Code.COPY_UNDER_WAY})
_Folders = Annotated[
    tuple[Annotated[str, limits(max_length=1024)], ...], limits(max_length=64, flag="--clean")
]


class BackupPlan(View, frozen=True, kw_only=True):
    """The backup of the application ``name``: who sends its parts, and the time that it is named after.

    ``gaps`` say what it will lack. ``backed_up`` has the volumes that had a backup before.
    ``images`` has the image of each workload that writes data. If it ``is_partial``, it lacks what a backup
    command writes, and no earlier backup is deleted for it.
    """

    name: str
    sources: tuple[str, ...]
    now_ms: int
    warnings: tuple[WarningText, ...] = ()
    backed_up: tuple[str, ...] | None = None
    images: dict[str, str] = msgspec.field(default_factory=dict)
    origin: Origin = NO_ORIGIN
    is_partial: bool = False
    gaps: tuple[str, ...] = ()


def describe_gaps(name: str, gaps: Iterable[str]) -> SwarmletError:
    """Return the failure of a backup or restore that lacks something which its user has not accepted."""
    return error(Code.COPY_INCOMPLETE, name=name, detail="; ".join(gaps))


def refuse_updated(before: Mapping[str, str], after: Mapping[str, str]) -> None:
    """Refuse a backup whose ``images`` have changed since it began: they may not be able to read its data.

    Raises:
        SwarmletError: ``SWL-576``.
    """
    if changed := sorted(name for name in before.keys() & after.keys() if before[name] != after[name]):
        raise error(Code.TRANSFER_FAILED, detail=f"the image of {few(changed, 3)} changed during the backup")


class ExportRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/backups/{ref}/export``: the parts of a backup that one ``source`` sends."""

    source: Name


class BackedUpRequest(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """``POST /v1/backups/{ref}/done``: the backup of ``made_ms`` is whole; ``verified`` if read back."""

    made_ms: Annotated[int, limits(ge=0, le=1 << 53)]
    verified: bool = False


class BackupRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/backups/{ref}``: write a backup into a ``folder`` that a node lends.

    ``node`` is needed where several lend it. With ``keep``, only so many backups stay there. One that lacks
    some of the app's data is written, but counts as failed unless it may be ``partial``.
    """

    folder: Annotated[Called, limits(flag="--folder")]
    node: Annotated[Name, limits(flag="--node")] = ""
    keep: Annotated[int, limits(ge=0, le=1000, flag="--keep")] = 0
    partial: Annotated[bool, limits(flag="--partial")] | UnsetType = UNSET


class FetchRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/backups/{ref}/fetch``: a backup in a lent ``folder``, by its name or its application's."""

    folder: Annotated[Called, limits(flag="--folder")]
    node: Annotated[Name, limits(flag="--node")] = ""


class RestoreOptions(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The options of a restore; also ``POST /v1/restores/uploads/{name}``, which restores an uploaded backup.

    Attributes:
        to: The node for the volumes. It wins over constraints that name another node.
        replace: Whether data that is there may be destroyed.
        only: The volumes to restore, as ``NAME`` or ``WORKLOAD/NAME``; the version that runs then stays.
        clean: The host folders in which files that the backup lacks are deleted.
        name: Another name for the application.
        dry_run: Whether to only check the backup, and say what would go where.
        partial: Whether it counts as a success if something cannot be restored.
        privileged: Whether the app may get access to its host that it does not have now.
    """

    to: Annotated[Name, limits(flag="--to")] = ""
    replace: Annotated[bool, limits(flag="--replace")] = False
    only: Annotated[
        tuple[Annotated[str, limits(max_length=255)], ...], limits(max_length=4096, flag="--only")
    ] = ()
    clean: _Folders = ()
    name: Annotated[str | None, limits(max_length=255, flag="--as")] = None
    dry_run: Annotated[bool, limits(flag="--dry-run")] = False
    partial: Annotated[bool, limits(flag="--partial")] = False
    privileged: Annotated[bool, limits(flag="--privileged")] = False


class FolderRestoreRequest(RestoreOptions, frozen=True, kw_only=True):
    """``POST /v1/backups/{ref}/restore``: restore a backup in a ``folder``, which that ``node`` lends."""

    folder: Annotated[Called, limits(flag="--folder")]
    node: Annotated[Name, limits(flag="--node")] = ""


class ConfirmedRecovery(msgspec.Struct, frozen=True, kw_only=True):
    """One row of the dry run of a recovery: its ``app``, the node that it goes ``to``, and its ``backup``."""

    app: Name
    to: Name
    backup: Annotated[str, limits(max_length=255)] = ""


class RecoverRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/nodes/{ref}/recover``: restore the applications of a lost node from their newest backups.

    Attributes:
        to: The node for them; by default the best one for each.
        apps: The applications; by default all that are not stopped.
        folder: One more folder in which to look for backups.
        dry_run: Whether to only check the backups, and say what would happen.
        confirmed: The plan that the user has agreed to. An app that cannot follow it fails unchanged.
    """

    to: Annotated[Name, limits(flag="--to")] = ""
    apps: Annotated[tuple[Name, ...], limits(max_length=1000, flag="--app")] = ()
    folder: Annotated[Name, limits(flag="--folder")] = ""
    dry_run: Annotated[bool, limits(flag="--dry-run")] = False
    confirmed: Annotated[tuple[ConfirmedRecovery, ...], limits(max_length=1000)] | UnsetType = UNSET


class RecoveryState(enum.StrEnum):
    """How far the recovery of one application is."""

    PLANNED = "planned"
    SKIPPED = "skipped"  # it stays as it is; its notes say why
    RECOVERED = "recovered"
    FAILED = "failed"


class RecoveryView(msgspec.Struct, frozen=True, kw_only=True):
    """An application of a lost node: the node that it goes ``to``, and its ``backup`` if it has data."""

    app: str
    state: RecoveryState
    to: str = ""
    backup: str = ""
    made_ms: int | None = None
    notes: tuple[str, ...] = ()


class UploadView(View, frozen=True, kw_only=True):
    """The bytes of an uploaded backup that the coordinator has."""

    held: int


class BackupView(msgspec.Struct, frozen=True, kw_only=True):
    """A file in a lent folder that has the ``name`` of a backup of the application ``app``.

    It is ``verified`` if its node has read it back whole, and has not found it changed or damaged since.
    """

    name: str
    app: str
    made_ms: int
    size: int
    verified: bool = False
    origin: Origin = NO_ORIGIN


class BackupList(View, frozen=True, kw_only=True):
    """The backups in a lent folder, the newest first; at most 2,000."""

    items: tuple[BackupView, ...]


class MoveRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/moves``: move ``workload``, an application or one ``replica``, to ``node`` with its volumes.

    Without ``workload``, all volumes that work has on ``node`` move away, and the node is drained.
    """

    node: Annotated[str, limits(min_length=1, max_length=63, flag="--to")]
    workload: Annotated[str, limits(max_length=127)] = ""
    replica: Annotated[int, limits(ge=0, le=2 * MOST_REPLICAS, flag="--replica")] | None = None


class RestoreRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/restores``: deploy an application with the volumes that were sent to nodes for it.

    ``trees`` names each volume, as ``volumes/WORKLOAD/REPLICA/NAME``. A dry run of the ``deployment`` answers
    with the node for each; the request itself has that answer as ``nodes``. Data that is there is refused,
    unless ``replace``. With ``only``, the other volumes stay, and so does the version that is deployed.
    ``identities`` tells of the workloads that ran by a tag alone which image that was. ``made_ms`` is the
    time of the backup. ``done`` has the jobs that had succeeded on its data, each with a digest of what it
    did; without it all tasks count as done. ``clean`` and ``partial`` are as in ``RestoreOptions``.

    A fleet gets only the volumes, and on one node: by default the ``device`` that the backup is of.
    """

    deployment: DeployRequest
    trees: Annotated[tuple[Annotated[str, limits(max_length=255)], ...], limits(max_length=4096)]
    node: Annotated[Name, limits(flag="--to")] = ""
    nodes: Annotated[dict[Annotated[str, limits(max_length=255)], Name], limits(max_length=4096)] = {}
    replace: Annotated[bool, limits(flag="--replace")] = False
    only: Annotated[bool, limits(flag="--only")] = False
    clean: _Folders | UnsetType = UNSET
    partial: Annotated[bool, limits(flag="--partial")] | UnsetType = UNSET
    identities: (
        Annotated[dict[Name, Annotated[str, limits(max_length=127)]], limits(max_length=4096)] | UnsetType
    ) = UNSET
    made_ms: Annotated[int, limits(ge=0, le=1 << 53)] | UnsetType = UNSET
    device: Name | UnsetType = UNSET
    done: (
        Annotated[dict[Name, Annotated[str, limits(max_length=64)]], limits(max_length=4096)] | UnsetType
    ) = UNSET


class RestorePlan(View, frozen=True, kw_only=True):
    """The name of the node for each tree of a restore, and the name of the transfer to these nodes.

    A tree of a workload that runs on every node is left out if its node is not in this cluster. ``notes`` say
    which constraints change, and ``warnings`` which data the app will lack. One that ``is_device`` restores
    only the data of one device of a fleet.
    """

    name: str
    nodes: dict[str, str]
    notes: tuple[str, ...] = ()
    warnings: tuple[WarningText, ...] = ()
    is_device: bool = False


class TransferView(msgspec.Struct, frozen=True, kw_only=True):
    """A backup, restore, move or removal. It outlasts its client and its coordinator.

    ``stage`` says what happens now, or what came of it. A failure has a ``code`` of the catalogue and its
    ``fields``. ``changes`` are those that a restore deployed; ``gaps`` say what a copy lacks unasked, and
    ``notes`` what a restore has decided. The stage has copied or read ``done`` of ``size`` bytes.
    ``recovery`` has the applications of a lost node, and ``restored`` the name that a restore has deployed.
    ``workloads`` are those whose volumes it copies, and ``nodes`` those that a dry run has chosen.
    """

    id: str
    name: str
    stage: str
    ended: bool = False
    code: str = ""
    fields: dict[str, str] = {}
    changes: tuple[ChangeView, ...] = ()
    warnings: tuple[WarningText, ...] = ()
    notes: tuple[str, ...] = ()
    done: int = 0
    size: int = 0
    can_cancel: bool = False
    restored: str = ""
    recovery: tuple[RecoveryView, ...] = ()
    workloads: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()
    gaps: tuple[str, ...] = ()


class TransferList(View, frozen=True, kw_only=True):
    """Transfers, the newest last."""

    items: tuple[TransferView, ...]
