"""Backups, restores and moves of volumes, as the admin API takes and shows them. Values only."""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import UNSET, UnsetType

from swarmlet.errors import Code
from swarmlet.model.deployment_view import ChangeView
from swarmlet.model.requests import DeployRequest, Name
from swarmlet.model.responses import View
from swarmlet.model.spec import Called, limits
from swarmlet.model.workload import MOST_REPLICAS

#: The tree of a backup that says how its application is deployed, and the files in it.
APPLICATION: Final = "application"
DEPLOYMENT: Final = "deployment.json"
IMAGES: Final = "images.json"
IDENTITIES: Final = "identities.json"
CONTENT: Final = "content"
#: The source of that tree; no node has this name.
COORDINATOR: Final = "the coordinator"
#: The source of the trees of a restore or a move.
VOLUMES: Final = "volumes"
#: Errors after which a transfer goes on: a connection ended, or a node has not yet noticed that.
INTERRUPTED: Final = frozenset({Code.NODE_UNREACHABLE, Code.TRANSFER_INTERRUPTED, Code.COPY_UNDER_WAY})


class BackupPlan(View, frozen=True, kw_only=True):
    """The backup of the application ``name``: who sends its parts, and the time that it is named after.

    ``warnings`` say what it will lack.
    """

    name: str
    sources: tuple[str, ...]
    now_ms: int
    warnings: tuple[str, ...] = ()


class ExportRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/backups/{ref}/export``: the parts of a backup that one ``source`` sends."""

    source: Name


class BackedUpRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/backups/{ref}/done``: the backup that began at ``made_ms`` is whole."""

    made_ms: Annotated[int, limits(ge=0, le=1 << 53)]


class BackupRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/backups/{ref}``: write a backup into a ``folder`` that a node lends.

    ``node`` is needed where several lend it. With ``keep``, only so many backups stay there.
    """

    folder: Annotated[Called, limits(flag="--folder")]
    node: Annotated[Name, limits(flag="--node")] = ""
    keep: Annotated[int, limits(ge=0, le=1000, flag="--keep")] = 0


class FetchRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/backups/{ref}/fetch``: a backup in a lent ``folder``, by its name or its application's."""

    folder: Annotated[Called, limits(flag="--folder")]
    node: Annotated[Name, limits(flag="--node")] = ""


class FolderRestoreRequest(FetchRequest, frozen=True, kw_only=True):
    """``POST /v1/backups/{ref}/restore``: restore a backup of a lent folder, on the node ``to`` if named.

    Data that is there is refused, unless ``replace``.
    """

    to: Annotated[Name, limits(flag="--to")] = ""
    replace: Annotated[bool, limits(flag="--replace")] = False


class BackupView(msgspec.Struct, frozen=True, kw_only=True):
    """A file in a lent folder that has the ``name`` of a backup of the application ``app``."""

    name: str
    app: str
    made_ms: int
    size: int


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
    ``identities`` tells of the workloads that ran by a tag alone which image that was.
    """

    deployment: DeployRequest
    trees: Annotated[tuple[Annotated[str, limits(max_length=255)], ...], limits(max_length=4096)]
    node: Annotated[Name, limits(flag="--to")] = ""
    nodes: Annotated[dict[Annotated[str, limits(max_length=255)], Name], limits(max_length=4096)] = {}
    replace: Annotated[bool, limits(flag="--replace")] = False
    only: Annotated[bool, limits(flag="--only")] = False
    identities: (
        Annotated[dict[Name, Annotated[str, limits(max_length=127)]], limits(max_length=4096)] | UnsetType
    ) = UNSET


class RestorePlan(View, frozen=True, kw_only=True):
    """The name of the node for each tree of a restore, and the name of the transfer to these nodes.

    A tree of a workload that runs on every node is left out if its node is not in this cluster.
    """

    name: str
    nodes: dict[str, str]


class TransferView(msgspec.Struct, frozen=True, kw_only=True):
    """A backup, restore or move that the coordinator carries out; it forgets them when it restarts.

    ``stage`` says what happens now, or what came of it. A failure has a ``code`` of the catalogue and its
    ``fields``. ``changes`` are those that a restore deployed; ``warnings`` say what a copy lacks.
    """

    id: str
    name: str
    stage: str
    ended: bool = False
    code: str = ""
    fields: dict[str, str] = {}
    changes: tuple[ChangeView, ...] = ()
    warnings: tuple[str, ...] = ()


class TransferList(View, frozen=True, kw_only=True):
    """Transfers, the newest last."""

    items: tuple[TransferView, ...]
