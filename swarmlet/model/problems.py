"""The problems of a cluster, one for each cause, as the API shows them."""

import enum

import msgspec

from swarmlet.model.causes import NO_CAUSE, Cause
from swarmlet.model.responses import View
from swarmlet.model.views import NodeName


class ProblemKind(enum.StrEnum):
    """The kind of a cause, the worst first."""

    WORK_DOWN = "work-down"  # a service has no replica that runs
    UPDATE_FAILED = "update-failed"
    NODES_DOWN = "nodes-down"
    WORK_FAILED = "work-failed"  # a task has failed, or a scheduled run has failed or is overdue
    BACKUP_MISSED = "backup-missed"  # a scheduled backup has failed, or is overdue
    WORK_UNREACHABLE = "work-unreachable"  # it runs, and a domain, port or Service does not lead to it
    WORK_WAITS = "work-waits"  # a replica has no node, or does not get ready
    WORK_AILING = "work-ailing"  # it runs, but not as it should
    NODES_AILING = "nodes-ailing"
    NODES_LATE = "nodes-late"  # their heartbeats are missing, and their leases still hold
    NOTE = "note"  # one of the notes of the cluster


class AffectedWorkload(msgspec.Struct, frozen=True, gc=False):
    """A workload with a problem; ``running`` of its ``wanted`` replicas run."""

    workload_id: str
    name: str
    running: int
    wanted: int


class ProblemView(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """One cause with all that it affects.

    Attributes:
        problem_id: Its id, for as long as the first thing that it affected is among them.
        kind: A word of :class:`ProblemKind`; later versions may add some.
        rank: Lower for what is worse.
        is_critical: Whether work or a node is down or has failed.
        summary: One sentence.
        detail: The reason, if that is known.
        next_step: What to do; two spaces or a colon stand before a command in it.
        since_ms: Its beginning in Unix milliseconds, if that is known.
        nodes: The affected nodes.
        workloads: The affected workloads.
        dismissed_by: The user who has put it away, if anybody has.
        dismissed_ms: The time of that.
        cause: ``detail`` as data, for the problems of workloads.
        recoverable: The names of those nodes that are down with data of applications.
        note: What a problem of the kind ``note`` is about, as one word such as ``receiver``.
        fleet: The app, if the problem is about the rollout or the devices of a fleet.
    """

    problem_id: str
    kind: str
    rank: int
    is_critical: bool
    summary: str
    detail: str = ""
    next_step: str = ""
    since_ms: int | None = None
    nodes: tuple[NodeName, ...] = ()
    workloads: tuple[AffectedWorkload, ...] = ()
    dismissed_by: str = ""
    dismissed_ms: int | None = None
    cause: Cause = NO_CAUSE
    recoverable: tuple[str, ...] = ()
    note: str = ""
    fleet: str | msgspec.UnsetType = msgspec.UNSET


class ProblemList(View, frozen=True, kw_only=True):
    """The problems, the worst first; dismissed ones come last, and only on request."""

    items: tuple[ProblemView, ...]
