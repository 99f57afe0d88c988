"""The changes of a deployment, as users see them."""

from __future__ import annotations

import enum

import msgspec

from swarmlet.model.pulls import Finding
from swarmlet.model.responses import View
from swarmlet.model.warning_classes import WarningText


class Change(enum.StrEnum):
    """The change of one workload in a deployment."""

    CREATE = "create"
    UPDATE = "update"
    SCALE = "scale"
    ADJUST = "adjust"  # the changes do not concern its nodes: nothing is restarted
    REPLACE = "replace"  # a workload that runs to its end is not updated: it is stopped, and starts anew
    UNCHANGED = "unchanged"
    GONE = "gone"  # the workload is not in the file any more, and continues
    REMOVE = "remove"


#: The changes after which a workload's replicas keep running with their version.
KEEPS_VERSION = frozenset({Change.UNCHANGED, Change.ADJUST, Change.SCALE})


class ExposureKind(enum.StrEnum):
    """What a workload opens to others, or is granted."""

    PORT = "port"
    DOMAIN = "domain"
    FOLDER = "folder"
    DEVICE = "device"
    PRIVILEGE = "privilege"


class Exposure(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """One thing that a workload opens or is granted on one machine.

    ``public`` says whether a port listens on a globally routable address; it is ``None`` if that is not
    known, and for all but ports and domains. ``machine`` and ``address`` are empty if they are not known, or
    are hidden from the user. ``is_new`` is false if the workload has the same there already. ``admits``
    has the clients of a port or a domain, as in a ``from`` list.
    """

    kind: ExposureKind
    what: str
    machine: str = ""
    address: str = ""
    public: bool | None = None
    is_new: bool = True
    note: str = ""
    admits: tuple[str, ...] = ()


class ChangeView(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """One workload of a deployment: its changes, and the nodes of its replicas.

    ``detail`` names the differences. ``order`` says what goes first: a copy, or a job. ``nodes`` counts new
    replicas by node, as far as they have one; ``reason`` says why others wait. In a dry run ``unserved`` has
    the published ports that the coordinator could not open now, with the reasons, and ``domains`` has the
    addresses of the workload's domains, each with why the proxy would not serve it now. ``left_volumes``
    are those that it no longer mounts; they keep their data. ``remedy`` is the advice if no node takes it.
    ``privileges`` lists the access that it gets to its host. In a dry run ``exposes`` has all that it
    would open or be granted, unless it is gone from the file. ``fleet`` names its app if all devices of a
    fleet get the change.
    """

    name: str
    change: Change
    detail: str = ""
    workload_id: str = ""
    version: int = 0
    order: str = ""
    nodes: dict[str, int] = msgspec.field(default_factory=dict)
    reason: str = ""
    unserved: dict[int, str] = msgspec.field(default_factory=dict)
    domains: dict[str, str] = msgspec.field(default_factory=dict)
    left_volumes: tuple[str, ...] = ()
    remedy: str = ""
    privileges: tuple[str, ...] = ()
    exposes: tuple[Exposure, ...] | msgspec.UnsetType = msgspec.UNSET
    fleet: str | msgspec.UnsetType = msgspec.UNSET


class DeploymentView(View, frozen=True, kw_only=True):
    """The changes that a deployment made, or would make (``dry_run``), and what will not work in it.

    With ``transfer``, the app is backed up first, and the changes are only planned. The transfer with that id
    makes them, and has them when it ends.

    Only a fleet has ``devices``: the number of nodes that match it. They follow in a rollout.
    """

    app: str
    items: tuple[ChangeView, ...]
    dry_run: bool = False
    warnings: tuple[WarningText, ...] = ()
    transfer: str | msgspec.UnsetType = msgspec.UNSET
    devices: int | msgspec.UnsetType = msgspec.UNSET


class Arriving(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """An image that a node is fetching, with the bytes that have arrived and those that are known so far."""

    image: str
    node: str
    done: int = 0
    total: int = 0


class Download(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Nodes that each receive the same bytes of images for a deployment.

    Attributes:
        nodes: Their names.
        size: The bytes for each of them.
        whole: What those would be without deltas.
        space: About the free disk space that each needs for them.
        lacking: The nodes that have less.
    """

    nodes: tuple[str, ...]
    size: int
    whole: int
    space: int
    lacking: tuple[str, ...] = ()


class FetchLine(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """One line of ``POST /v1/deployments/images``; the last one has ``found``.

    ``missing`` has the workloads that will wait for their images, because no registry answers. One line
    has the ``downloads`` of a fleet's devices and of low-data nodes, without the images in ``unpriced``.
    Until then, lines say what the coordinator is ``doing`` to find that out.
    """

    arriving: tuple[Arriving, ...] = ()
    warnings: tuple[WarningText, ...] = ()
    found: tuple[Finding, ...] | None = None
    missing: tuple[str, ...] = ()
    doing: str = ""
    downloads: tuple[Download, ...] = ()
    unpriced: dict[str, str] = {}
