"""Request bodies of the admin API, with the limits of single fields (:func:`swarmlet.model.spec.limits`).

``manifests/body.py`` refuses unknown fields (P3). ``manifests/validation.py`` checks the rules that a type
cannot express (a constraint's grammar, a container without an image), with a message for the user.
"""

from __future__ import annotations

import enum
from typing import Annotated

import msgspec
from msgspec import UNSET, UnsetType

from swarmlet.model.fleets import FleetSettings, Selector
from swarmlet.model.membership import Availability
from swarmlet.model.names import LABEL_KEY, LABEL_VALUE
from swarmlet.model.pulls import Finding
from swarmlet.model.spec import Called, Text, User, Variable, limits
from swarmlet.model.volumes import FolderCopy
from swarmlet.model.workload import MOST_REPLICAS
from swarmlet.model.workload_requests import MOST_WORKLOADS, SubmitRequest

_LONG_LIFE_S = 10 * 365 * 86400
#: Most layers that one request asks for.
MOST_LAYERS = 1000
_Digest = Annotated[str, limits(pattern=r"\A[0-9a-f]{64}\Z", takes="a SHA-256 in hex")]
_LIFE = {"flag": "--expires", "takes": "1 to 315360000 seconds (1s to 3650d)"}
_NETWORK = {"takes": "a network such as 10.1.0.0/16, at most 63 characters"}
_PLACE = {"takes": "HOST:PORT, at most 261 characters"}
_KEY = {"takes": "a name of letters, digits and inner . _ / -, at most 63 characters"}
_VALUE = {"takes": "letters, digits and . _ : / @ + -, at most 253 characters"}

#: Most bytes of a secret: a sealed secret has to fit into one message.
MOST_SECRET = 48 * 1024

Name = Annotated[str, limits(max_length=63)]
_LabelKey = Annotated[str, limits(min_length=1, max_length=63, pattern=LABEL_KEY, **_KEY)]
_LabelValue = Annotated[str, limits(max_length=253, pattern=LABEL_VALUE, **_VALUE)]


class MintRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/tokens``. ``public_key`` is base64 of the 32 bytes of the seed's public half.

    ``expires_s`` is the token's life in seconds; past 7 days it needs ``force``. ``endpoints`` replaces the
    addresses the coordinator advertises. In ``allow``, ``docker`` also means ``root`` without ``no-root``.
    The token's nodes get ``labels``. With ``replace``, the whole name or the id of a node, its one device
    gets the name and the labels of that node and what it was allowed, and that node is removed then.
    With ``ephemeral``, ``max_uses`` counts nodes at a time, and a node is removed once it has been down for
    ``remove_after_s`` seconds (300).
    """

    public_key: Annotated[bytes, limits(min_length=32, max_length=32, takes="base64 of 32 bytes")]
    expires_s: Annotated[int, limits(ge=1, le=_LONG_LIFE_S, **_LIFE)] = 3600
    max_uses: Annotated[int, limits(ge=1, le=1_000_000, flag="--uses")] = 1
    node_classes: Annotated[tuple[Name, ...], limits(max_length=8, flag="--node-type")] = ()
    allow: Annotated[tuple[Name, ...], limits(max_length=8, flag="--allow")] = ()
    cidrs: Annotated[
        tuple[Annotated[str, limits(max_length=63, **_NETWORK)], ...], limits(max_length=8, flag="--cidr")
    ] = ()
    name_pattern: Annotated[str, limits(max_length=63, flag="--name")] = ""
    endpoints: Annotated[
        tuple[Annotated[str, limits(max_length=261, **_PLACE)], ...], limits(max_length=4, flag="--endpoint")
    ] = ()
    force: Annotated[bool, limits(flag="--force")] = False
    labels: Annotated[dict[_LabelKey, _LabelValue], limits(max_length=64, flag="--label")] | UnsetType = UNSET
    replace: Annotated[str, limits(min_length=1, max_length=63, flag="--replace")] | UnsetType = UNSET
    ephemeral: Annotated[bool, limits(flag="--ephemeral")] | UnsetType = UNSET
    remove_after_s: Annotated[int, limits(ge=1, le=30 * 86_400, flag="--remove-after")] | UnsetType = UNSET


class ProxyRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/domains/proxy``: as ``stratoswarm domains on``; an option that is left out stays as it is.

    ``program`` is the path of Caddy on the node. ``grant_ports`` gives the node the ``ports`` permission.
    """

    node: Annotated[str, limits(min_length=1, max_length=255)]
    email: (
        Annotated[
            str, limits(max_length=254, pattern=r"\A([^\s@{}]+@[^\s@{}]+)?\Z", takes="an email address")
        ]
        | None
    ) = None
    program: Annotated[str, limits(min_length=1, max_length=1024)] | None = None
    grant_ports: bool = False


class RenameRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/nodes/{ref}/rename``; ``stop_apps`` as in :class:`LabelsRequest`."""

    name: Annotated[str, limits(min_length=1, max_length=63, flag="NEW")]
    stop_apps: bool = False


class RevokeRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/tokens/{jti}/revoke``; ``cascade`` also removes every node born from it (T9)."""

    cascade: Annotated[bool, limits(flag="--cascade")] = False


class PairingRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/cluster/pairing``: whether devices without a token may ask to join."""

    on: bool


class ApproveRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/pairings/{ref}/approve``; ``allow`` lists the capabilities of the node, as in a token."""

    allow: Annotated[tuple[Name, ...], limits(max_length=8, flag="--allow")] = ()


class ReadmitRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/nodes/{ref}/readmit``; ``allow`` lists more capabilities than its token has."""

    allow: Annotated[tuple[Name, ...], limits(max_length=8, flag="--allow")] = ()


class LabelsRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``PATCH /v1/nodes/{ref}/labels``; a value of ``null`` removes the label.

    A change that takes the node out of a fleet is refused, unless ``stop_apps``.
    """

    labels: Annotated[
        dict[_LabelKey, _LabelValue | None],
        limits(min_length=1, max_length=64, flag="KEY=VALUE"),
    ]
    stop_apps: bool = False


class AvailabilityRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/nodes/{ref}/availability``.

    Draining a node that has volumes is refused, unless ``leave_volumes``.
    """

    availability: Availability
    leave_volumes: Annotated[bool, limits(flag="--leave-volumes")] = False


class ImageRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/images``: a name for an image whose manifest is the content ``digest``.

    With ``merge`` the name keeps its images for other platforms.
    """

    name: Annotated[str, limits(min_length=1, max_length=512)]
    digest: _Digest
    merge: bool = False


class LayersRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/layers``: the digests of the unpacked ``layers`` of an image to push as ``name``."""

    name: Annotated[str, limits(min_length=1, max_length=512)]
    layers: Annotated[tuple[_Digest, ...], limits(max_length=MOST_LAYERS)]


class SecretRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``PUT /v1/secrets/{name}``: its ``value``, base64; ``update`` gives it to the workloads that use it.

    With ``dry_run`` nothing changes, and the answer says whether the secret has this value.
    """

    value: Annotated[
        bytes,
        limits(
            min_length=1, max_length=MOST_SECRET, takes=f"base64 of 1 to {MOST_SECRET} bytes", private=True
        ),
    ]
    update: Annotated[bool, limits(flag="--no-update")] = True
    dry_run: bool | UnsetType = UNSET

    def __repr__(self) -> str:
        """Return no part of the secret: tracebacks and logs may hold this."""
        return "SecretRequest(...)"


class Placing(enum.StrEnum):
    """What becomes of the services of a Compose file that no node can run together."""

    FITTING = "fitting"  # they are spread over nodes, with a warning, unless they have a start order
    TOGETHER = "together"  # they are refused


class AppSource(msgspec.Struct, frozen=True, omit_defaults=True):
    """A project's ``folder`` as ``MACHINE:PATH``, and its ``repository`` as ``HOST/PATH``, if any."""

    folder: Annotated[str, limits(min_length=1, max_length=4400)]
    repository: Annotated[str, limits(max_length=4400)] = ""

    def is_same_project(self, other: AppSource) -> bool:
        """Return whether two sources are clones of one project, or else are one folder."""
        if self.repository and other.repository:
            return self.repository == other.repository
        return self.folder == other.folder

    def describe(self) -> str:
        """Return the name by which a person recognizes the project."""
        return self.repository or self.folder


class DeployRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/deployments``: the workloads of an application.

    With ``prune`` all other workloads of the application end; with ``dry_run`` nothing changes. Each workload
    needs a name. ``new_secrets`` are for a dry run: it counts with other values of them.

    With ``pull`` registries are asked what the tags of images mean now, unless ``found`` has the answers of
    ``POST /v1/deployments/images``. ``every`` lets the cluster do that by itself, at times of cron by the
    clock of ``timezone``; an empty text ends it.

    ``app_volumes`` names the volumes that belong to the whole application, as those of a Compose project do:
    they keep their data when the workloads that mount them are renamed or removed. If other workloads have
    volumes of their own with such a name, ``volume_owners`` says which workload's is meant. ``omitted`` has
    the services of the file that are not deployed, so that none of them counts as renamed.

    ``compose`` says that the workloads come from a Compose file. ``unquoted`` names, by workload, the
    variables that the file has as numbers or truth values: new ones get Compose's spelling.

    The workloads that ``idle`` names get no replicas; those that have some already stay as they are.

    Only with ``privileged`` may a workload get access to its host that it does not have yet.

    ``copies`` are made before the workloads change. That may take long, so only a dry run and
    ``POST /v1/deployments/copies`` accept them.

    ``source`` is the project with the files. If the app is only ``named_by_folder``, the request is refused
    while the app of that name comes from another project.

    An app with a backup folder is backed up before a job or a new image touches its data, unless
    ``no_backup``.

    ``confirmed`` has the node that a dry run has shown for each new workload. It starts there, or the request
    is refused.

    With ``fleet`` each matching node runs the whole app. Only those that meet the conditions in ``canary``
    get this deployment, until it is resumed. One that no longer matches stops the app, which needs ``prune``.
    """

    workloads: Annotated[tuple[SubmitRequest, ...], limits(max_length=MOST_WORKLOADS)]
    app: Name = ""
    prune: Annotated[bool, limits(flag="--prune")] = False
    dry_run: Annotated[bool, limits(flag="--dry-run")] = False
    new_secrets: Annotated[tuple[Called, ...], limits(max_length=200)] | UnsetType = UNSET
    pull: Annotated[bool, limits(flag="--pull")] | UnsetType = UNSET
    every: Annotated[str, limits(max_length=256, flag="--every")] | UnsetType = UNSET
    timezone: Annotated[str, limits(min_length=1, max_length=64, flag="--timezone")] | UnsetType = UNSET
    found: Annotated[tuple[Finding, ...], limits(max_length=6400)] | UnsetType = UNSET
    app_volumes: Annotated[tuple[Called, ...], limits(max_length=6400)] | UnsetType = UNSET
    volume_owners: Annotated[dict[Called, Name], limits(max_length=6400)] | UnsetType = UNSET
    omitted: Annotated[tuple[Name, ...], limits(max_length=6400)] | UnsetType = UNSET
    compose: Placing | UnsetType = UNSET
    unquoted: (
        Annotated[
            dict[Name, Annotated[tuple[Variable, ...], limits(max_length=2000)]],
            limits(max_length=MOST_WORKLOADS),
        ]
        | UnsetType
    ) = UNSET
    idle: Annotated[tuple[Name, ...], limits(max_length=MOST_WORKLOADS)] | UnsetType = UNSET
    privileged: Annotated[bool, limits(flag="--privileged")] | UnsetType = UNSET
    copies: Annotated[tuple[FolderCopy, ...], limits(max_length=200)] | UnsetType = UNSET
    source: AppSource | UnsetType = UNSET
    named_by_folder: bool | UnsetType = UNSET
    no_backup: Annotated[bool, limits(flag="--no-backup")] | UnsetType = UNSET
    confirmed: Annotated[dict[Name, Name], limits(max_length=MOST_WORKLOADS)] | UnsetType = UNSET
    fleet: FleetSettings | UnsetType = UNSET
    canary: Selector | UnsetType = UNSET


class ScaleRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/workloads/{ref}/scale``."""

    replicas: Annotated[int, limits(ge=0, le=MOST_REPLICAS, flag="REPLICAS")]


class UpdateAction(enum.StrEnum):
    """An action on a running update."""

    PAUSE = "pause"
    RESUME = "resume"
    REVERT = "revert"


class SteerRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/workloads/{ref}/update``."""

    action: UpdateAction


class MigrateRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/workloads/{ref}/migrate``: move a replica to ``node``; by default the only replica.

    A replica with volumes stays, unless ``leave_volumes``: it begins on the new node with empty volumes.
    """

    node: Annotated[str, limits(min_length=1, max_length=63, flag="--to")]
    replica: Annotated[int, limits(ge=0, le=2 * MOST_REPLICAS, flag="--replica")] | None = None
    leave_volumes: Annotated[bool, limits(flag="--leave-volumes")] = False


TerminalSize = Annotated[
    tuple[Annotated[int, limits(ge=0, le=65535)], ...], limits(min_length=2, max_length=2)
]


class OneOffRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/workloads/{ref}/one-off``: create a task that runs one command like this service.

    Attributes:
        command: The command in place of the service's.
        entrypoint: The program in place of the service's entrypoint and command.
        env: Variables beside those of the service, which they replace.
        user: The user in place of the service's.
        terminal: Whether the command has a terminal instead of pipes.
        no_deps: Whether it starts without waiting for the services that this one depends on.
        detach: Whether it starts without a client, also later if its node is away; its output is then kept.
        replica: The replica on whose node it runs.
    """

    command: Annotated[tuple[Text, ...], limits(max_length=256, flag="-- COMMAND")] = ()
    entrypoint: Annotated[tuple[Text, ...], limits(max_length=256, flag="--entrypoint")] = ()
    env: Annotated[dict[Variable, Text], limits(max_length=2000, flag="--env")] = {}
    user: Annotated[User, limits(flag="--user")] = None
    terminal: bool = False
    no_deps: bool = False
    detach: bool = False
    replica: Annotated[int, limits(ge=0, le=2 * MOST_REPLICAS)] | None = None

    def __repr__(self) -> str:
        """Return no argument and no variable: tracebacks and logs may hold this."""
        return "OneOffRequest(...)"


class AttachRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/workloads/{ref}/attach``: start a one-off task; ``terminal`` has its rows and columns."""

    terminal: TerminalSize | None = None


class ExecRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/workloads/{ref}/exec``: run ``command`` inside a replica, by default the first that runs.

    ``terminal`` has the rows and columns of the command's terminal; without it the command has pipes.
    """

    command: Annotated[tuple[Text, ...], limits(min_length=1, max_length=1024, flag="-- COMMAND")]
    terminal: TerminalSize | None = None
    replica: Annotated[int, limits(ge=0, le=2 * MOST_REPLICAS, flag="--replica")] | None = None


class ShellRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/nodes/{ref}/shell``: run ``command`` as root on a node's host, by default a login shell.

    ``terminal`` has the rows and columns of the command's terminal; without it the command has pipes.
    """

    command: Annotated[tuple[Text, ...], limits(max_length=1024, flag="-- COMMAND")] = ()
    terminal: TerminalSize | None = None


class RebootRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/nodes/{ref}/reboot``: reboot a node's host.

    With ``boot_id``, nothing happens if the node has another one by now, so a repeated request is harmless.
    """

    boot_id: Text | None = None


class FilesRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/workloads/{ref}/files``: copy files to ``path`` inside a replica, or from there."""

    path: Annotated[str, limits(min_length=1, max_length=4096, flag="NAME:PATH")]
    into: bool = False
    replica: Annotated[int, limits(ge=0, le=2 * MOST_REPLICAS, flag="--replica")] | None = None


class OutputsRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/workloads/{ref}/outputs``: copy ``path`` from the outputs of an ended task."""

    path: Annotated[str, limits(min_length=1, max_length=4096, flag="NAME:PATH")]
    replica: Annotated[int, limits(ge=0, le=2 * MOST_REPLICAS, flag="--replica")] | None = None


class EventRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/events``: send ``text`` to every member once, at most 512 bytes of UTF-8."""

    text: Annotated[str, limits(min_length=1, max_length=512, takes="1 to 512 bytes of text")]
