"""Records, requests and views of the update that gives nodes the cluster's agent. Values only."""

from __future__ import annotations

import enum
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from swarmlet.model.releases import Release
from swarmlet.model.responses import View
from swarmlet.model.updates import SETTLE_S, TRIAL_S

#: Nodes that download at the same time, unless the request names another number.
DOWNLOADS: Final = 8

_Text = Annotated[str, Meta(max_length=400, extra={"takes": "a string of at most 400 characters"})]
_Texts = Annotated[tuple[_Text, ...], Meta(max_length=1000, extra={"takes": "at most 1000 strings"})]


class NodeUpdateRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """``POST /v1/agents/update``: which nodes get the cluster's agent, when, and how many at a time.

    Attributes:
        nodes: Names or ids; none means all. The record has their ids.
        where: Constraints that the nodes meet, as ``room==lab``.
        window: The hours in which nodes may restart (``model/window.py``); empty for any time.
        timezone: The clock of the window.
        wave: The most nodes that restart together; by default a quarter of the nodes.
        downloads: The most nodes that download at the same time.
        trial_s: Seconds in which the new version has to connect, or its node goes back.
        dry_run: Whether only to say what would happen.
    """

    nodes: _Texts = ()
    where: _Texts = ()
    window: _Text = ""
    timezone: _Text = "UTC"
    wave: Annotated[int, Meta(ge=1, le=10_000)] | None = None
    downloads: Annotated[int, Meta(ge=1, le=1000)] = DOWNLOADS
    trial_s: Annotated[int, Meta(ge=2 * SETTLE_S, le=3600)] = TRIAL_S
    dry_run: bool = False


class NodeUpdateRecord(msgspec.Struct, frozen=True):
    """The newest update of nodes. It is for the nodes that had joined when it was created.

    Attributes:
        update_id: Its id.
        version: The version that nodes get.
        releases: The files of that version, one for each processor.
        request: What the administrator asked for.
        created_ms: When, in Unix milliseconds.
        resumed_ms: When it began, or was last tried again: waves grow from a canary since then.
        stopped: Whether an administrator stopped it.
    """

    update_id: str
    version: str
    releases: tuple[Release, ...]
    request: NodeUpdateRequest
    created_ms: int
    resumed_ms: int
    stopped: bool = False


class Stage(enum.StrEnum):
    """The last recorded step of a node in an update."""

    SWITCHING = "switching"  # it is asked to start the new version, which is not kept yet
    UPDATED = "updated"
    AGAIN = "again"  # its trial was interrupted, or an administrator wants another one
    FAILED = "failed"  # it went back or stayed silent, which halts the update
    REFUSED = "refused"


class Step(msgspec.Struct, frozen=True, gc=False):
    """What became of one node in an update; a node that was not asked yet has no step.

    Attributes:
        node_uid: The node.
        stage: The step.
        since_ms: Its time, in Unix milliseconds.
        wave: The last wave that the node was in, from 1; 0 for none.
        interruptions: How many attempts broke off, before or during the trial of the new version.
        reason: Why it failed, was refused or is tried again, as a sentence about the node.
    """

    node_uid: str
    stage: Stage
    since_ms: int
    wave: int = 0
    interruptions: int = 0
    reason: str = ""


class Progress(enum.StrEnum):
    """How far a node is, for people."""

    QUEUED = "queued"
    DOWNLOADING = "downloading"
    READY = "ready"  # it has the version, and waits for its wave
    RESTARTING = "restarting"
    UPDATED = "updated"
    CURRENT = "current"  # it had this version or a higher one
    AWAY = "away"
    CANNOT = "cannot"
    FAILED = "failed"


class UpdateState(enum.StrEnum):
    """How far an update is."""

    NONE = "none"  # there never was one
    PLANNED = "planned"  # a dry run
    RUNNING = "running"
    WAITING = "waiting"  # for its window
    HALTED = "halted"
    STOPPED = "stopped"
    DONE = "done"  # nodes that are away still take it when they return


class NodeProgressView(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """One node in an update; ``version`` is the one that it runs, ``wave`` is ``None`` before its first."""

    node_uid: str
    name: str
    version: str
    progress: Progress
    wave: int | None
    reason: str


class NodeUpdateView(View, frozen=True, kw_only=True):
    """The update of nodes; ``counts`` has their number by :class:`Progress`, ``reason`` explains a wait."""

    state: UpdateState
    update_id: str = ""
    version: str = ""
    reason: str = ""
    created_ms: int | None = None
    request: NodeUpdateRequest | None = None
    counts: dict[str, int] = msgspec.field(default_factory=dict)
    nodes: tuple[NodeProgressView, ...] = ()
    notes: tuple[str, ...] = ()
